package middleware

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/internal/grpcstatus"
	"github.com/stint-limiter/stint/transport/internal/work"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
)

// A responseWriter observes a handler's response without buffering it, and settles whatever depends
// on the status. Unwrap gives http.ResponseController access to the underlying writer.
type responseWriter struct {
	http.ResponseWriter
	call           *admission.Call
	handlerContext context.Context

	readsBody bool  // a cost may be in the body
	status    int   // 0: nothing was written yet
	sent      int64 // body bytes written
	// isProxyError means that the proxy responds in place of the API. Its body is no cost.
	isProxyError bool

	hasResponded bool               // the call knows the status
	awaitsCode   bool               // it is a gRPC response, whose status comes in its trailers
	drains       bool               // the handler is not told that the client has disconnected (drain.go)
	failed       bool               // the handler was told of a failed write, so it may have stopped early
	decompressor *work.Decompressor // nil: the body is read as it is
}

func (a *responseWriter) Unwrap() http.ResponseWriter { return a.ResponseWriter }

func (a *responseWriter) WriteHeader(status int) {
	isFinal := status >= 200 || status == http.StatusSwitchingProtocols // other 1xx statuses are interim
	if isFinal && status <= maxStatus {
		a.begin(status)
	}
	a.ResponseWriter.WriteHeader(status)
}

// maxStatus is the highest status that net/http writes. It panics for others.
const maxStatus = 999

// begin records the first final status and settles what depends on it. That happens before the
// client sees the response, so its next request does not run into this one's reservation.
func (a *responseWriter) begin(status int) {
	if a.status != 0 {
		return
	}
	a.status = status
	if frontendOf(a.ResponseWriter) != nil && a.call.Ending() != lifetime.Answered {
		a.isProxyError, a.readsBody = true, false
	}
	codes := a.Header()[grpcstatus.Header]
	a.awaitsCode = status == http.StatusOK && len(codes) == 0 && grpcstatus.HasTrailers(a.Header().Get("Content-Type"))
	if !a.awaitsCode {
		a.status = grpcstatus.HTTPStatus(status, codes)
		a.respond(true)
	}
	if a.readsBody {
		a.decompressor = work.NewDecompressor(a.Header().Get("Content-Encoding"), a.call.Work)
	}
}

// respond reports the status, and updates the rate limit headers if the response has a cost.
// isWritten is false if the handler has left the status to the server.
func (a *responseWriter) respond(isWritten bool) {
	a.noteInterruption()
	a.status = a.outcome(a.status, isWritten)
	a.hasResponded = true
	if front := frontendOf(a.ResponseWriter); front != nil {
		if a.call.Respond(a.status, a.values) {
			front.HeadersRevised()
		}
		return
	}
	// The handler may have replaced some.
	isOurs := func(h policy.Header) bool { return a.Header().Get(h.Name) == h.Value }
	ours := slices.DeleteFunc(slices.Clone(a.call.Headers), func(h policy.Header) bool { return !isOurs(h) })
	if !a.call.Respond(a.status, a.values) {
		return
	}
	for _, h := range a.call.Headers {
		if slices.ContainsFunc(ours, func(o policy.Header) bool { return o.Name == h.Name }) {
			a.Header().Set(h.Name, h.Value)
		}
	}
}

// outcome returns the status by which the request counts. That of an abandoned request mostly says
// only that it was canceled. But a client that closes just its sending side still reads what a
// handler of the same program writes, so a status that could be such an answer stands.
func (a *responseWriter) outcome(status int, isWritten bool) int {
	if a.hasResponded || a.call.Ending().Price() != lifetime.AtLeastReserved {
		return status
	}
	if isWritten && status < http.StatusInternalServerError && frontendOf(a.ResponseWriter) == nil {
		return status
	}
	return grpcstatus.ClientClosed
}

// frontendOf returns the proxy's writer, or nil.
func frontendOf(w http.ResponseWriter) frontend {
	front, _ := w.(frontend)
	return front
}

// noteInterruption tells the call if its handler was canceled.
func (a *responseWriter) noteInterruption() {
	if a.handlerContext.Err() != nil {
		a.call.Interrupt(interruptionOf(a.handlerContext))
	}
}

// finalStatus returns the status by which the request counts, once its handler has ended. returned
// is false if the handler panicked.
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
		a.decompressor.Write(b)
	} else if a.readsBody {
		a.call.Work.Read(b)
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
	if a.decompressor != nil && a.decompressor.Finish() != nil {
		interrupted = true
	}
	if interrupted || a.failed {
		a.call.Work.Body().Interrupted = true
	}
}

// ReadFrom lets the server use sendfile, unless the cost may be in the body.
func (a *responseWriter) ReadFrom(src io.Reader) (n int64, err error) {
	if a.readsBody {
		return io.Copy(struct{ io.Writer }{a}, src)
	}
	if a.status == 0 {
		// The first bytes commit the status. If src is empty, the handler may still choose one.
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

// sniffLen is how many bytes net/http needs in one write to detect the content type.
const sniffLen = 512

// Flush implements http.Flusher.
func (a *responseWriter) Flush() { _ = a.FlushError() }

func (a *responseWriter) FlushError() error {
	if canFlush(a.ResponseWriter) {
		a.begin(http.StatusOK)
	}
	err := http.NewResponseController(a.ResponseWriter).Flush()
	if a.drains {
		return hideDisconnect(err)
	}
	return err
}

// canFlush reports whether http.ResponseController can flush w, which commits the status.
func canFlush(w http.ResponseWriter) bool {
	for {
		switch inner := w.(type) {
		case upgrader:
			w = inner.ResponseWriter
		case http.Flusher, interface{ FlushError() error }:
			return true
		case interface{ Unwrap() http.ResponseWriter }:
			w = inner.Unwrap()
		default:
			return false
		}
	}
}

func (a *responseWriter) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	conn, rw, err := http.NewResponseController(a.ResponseWriter).Hijack()
	if err == nil {
		a.begin(http.StatusSwitchingProtocols)
	}
	return conn, rw, err
}

// values returns all values of a header. A trailer of that name takes precedence, whether or not
// the handler announced it.
func (a *responseWriter) values(name string) []string {
	if late := a.Header()[http.TrailerPrefix+name]; len(late) > 0 {
		return late
	}
	return a.Header().Values(name)
}

// An unsentReporter is a writer that knows how many written bytes the client has not acknowledged.
// The kernel may buffer megabytes.
type unsentReporter interface {
	LimitUnsent()
	Unsent() int64
}

// deliveredBytes returns how many body bytes the client received. If it has disconnected,
// unacknowledged bytes do not count.
func (a *responseWriter) deliveredBytes(r *http.Request) int64 {
	if r.Method == http.MethodHead || a.isProxyError {
		return 0
	}
	if w, ok := a.ResponseWriter.(unsentReporter); ok && r.Context().Err() != nil {
		return max(a.sent-w.Unsent(), 0)
	}
	return a.sent
}
