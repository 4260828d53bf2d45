package middleware

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"

	"github.com/stint-limiter/stint/transport/internal/grpcstatus"
	"github.com/stint-limiter/stint/transport/policy"
)

// An responseWriter passes on what a handler writes, and settles what its status decides. It keeps nothing
// back. Through Unwrap, http.ResponseController finds all that the server's own writer can do.
type responseWriter struct {
	http.ResponseWriter
	limiter   *limiter
	work      *policy.Work
	readsBody bool  // a cost may be in the body
	status    int   // 0: nothing was written yet
	sent      int64 // bytes of the body

	awaitsCode   bool          // it is a gRPC response, whose status comes in its trailers
	drains       bool          // the handler is not told that the client has disconnected (drain.go)
	failed       bool          // the handler was told of a failed write, so it may have stopped early
	decompressor *decompressor // nil: the body is read as it is
}

func (a *responseWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

func (a *responseWriter) WriteHeader(status int) {
	a.ResponseWriter.WriteHeader(status)                          // panics if there is no such status
	if status >= 200 || status == http.StatusSwitchingProtocols { // others are followed by another status
		a.begin(status)
	}
}

// begin notes the status, if it is the first. The client gets the answer after that, so its next
// request does not meet what this one has reserved.
func (a *responseWriter) begin(status int) {
	if a.status == 0 {
		a.status = status
		codes := a.Header()[grpcstatus.Header]
		a.awaitsCode = status == http.StatusOK && len(codes) == 0 && grpcstatus.HasTrailers(a.Header().Get("Content-Type"))
		if !a.awaitsCode {
			a.status = grpcstatus.HTTPStatus(status, codes)
			a.limiter.settle(a.work, a.work.Answered(a.status))
		}
		if a.readsBody {
			a.decompressor = newDecompressor(a.Header().Get("Content-Encoding"), a.work)
		}
	}
}

// finalStatus returns the status by which the request counts, once its handler has ended. returned
// is false if it panics.
func (a *responseWriter) finalStatus(r *http.Request, returned bool) int {
	codes := a.values(grpcstatus.Header)
	switch {
	case a.status == 0 && returned:
		return grpcstatus.HTTPStatus(http.StatusOK, codes)
	case a.status == 0: // net/http ends the connection
		return http.StatusInternalServerError
	case !a.awaitsCode || len(codes) > 0:
		return grpcstatus.HTTPStatus(a.status, codes)
	case r.Context().Err() != nil:
		return grpcstatus.ClientClosed
	}
	return http.StatusInternalServerError // as a gRPC client sees a response without a status
}

func (a *responseWriter) Write(b []byte) (int, error) {
	a.begin(http.StatusOK)
	if a.decompressor != nil {
		a.decompressor.write(b)
	} else if a.readsBody {
		a.work.Read(b)
	}
	n, err := a.ResponseWriter.Write(b)
	a.sent += int64(n)
	if a.drains && hideDisconnect(err) == nil {
		return len(b), nil
	}
	a.failed = a.failed || err != nil
	return n, err
}

// endBody completes the reading of the body. interrupted reports that the handler did not finish.
func (a *responseWriter) endBody(interrupted bool) {
	if a.decompressor != nil && a.decompressor.finish() != nil {
		interrupted = true
	}
	if interrupted || a.failed {
		a.work.Interrupted()
	}
}

// ReadFrom lets the server send a file without copying it, if no cost can be in it.
func (a *responseWriter) ReadFrom(src io.Reader) (n int64, err error) {
	if a.readsBody {
		return io.Copy(struct{ io.Writer }{a}, src)
	}
	if a.status == 0 {
		// The first part begins the answer. If src is empty, the handler may still choose the status.
		n, err = io.CopyN(struct{ io.Writer }{a}, src, sniffLen)
		if err == io.EOF {
			return n, nil
		} else if err != nil {
			return n, err
		}
	}
	rest, err := io.Copy(a.ResponseWriter, src)
	a.sent += rest
	return n + rest, err
}

// sniffLen is how much package http must see at once to find out the type of the answer.
const sniffLen = 512

// Flush and Hijack are for handlers that look for http.Flusher and http.Hijacker.
func (a *responseWriter) Flush() { a.FlushError() }

func (a *responseWriter) FlushError() error {
	err := http.NewResponseController(a.ResponseWriter).Flush()
	if !errors.Is(err, http.ErrNotSupported) {
		a.begin(http.StatusOK)
	}
	if a.drains {
		return hideDisconnect(err)
	}
	return err
}

func (a *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(a.ResponseWriter).Hijack()
	if err == nil {
		a.begin(http.StatusSwitchingProtocols)
	}
	return conn, rw, err
}

// values returns all values of a header. If the answer has a trailer of that name, its values
// count, whether the handler has announced the trailer or not.
func (a *responseWriter) values(name string) []string {
	if late := a.Header()[http.TrailerPrefix+name]; len(late) > 0 {
		return late
	}
	return a.Header().Values(name)
}

// A unsentReporter is a writer that knows what the client has not taken yet. The system may have megabytes
// of that.
type unsentReporter interface {
	LimitUnsent()
	Unsent() int64
}

// deliveredBytes returns how many bytes of the body the client got. What a client that has gone did not
// take, it did not get.
func (a *responseWriter) deliveredBytes(r *http.Request) int64 {
	if r.Method == http.MethodHead {
		return 0
	}
	if w, ok := a.ResponseWriter.(unsentReporter); ok && r.Context().Err() != nil {
		return max(a.sent-w.Unsent(), 0)
	}
	return a.sent
}
