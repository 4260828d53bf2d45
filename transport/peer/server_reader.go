package peer

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
	"github.com/stint-limiter/stint/transport/peer/internal/httpmsg"
	"github.com/stint-limiter/stint/transport/peer/internal/seal"
)

// A pipe has a few connections, and sends one request after the other over each. So the server
// reads all requests itself, and answers the three kinds in the same way. Mostly a request is one
// read, it is handled where it lies, and its answer is one write.
//
// Any HTTP client may use the port. What is no request of a member gets a status that says why, and
// its connection ends.

const (
	readTimeout  = 5 * time.Second // for the rest of a request that has begun: peers are near
	writeTimeout = 5 * time.Second
	idleTimeout  = 5 * time.Minute // pipes connect again when they need to
	// renewIdle and renewWrite make deadlines later than they need to be, so that they are not set
	// for each request.
	renewIdle  = time.Minute
	renewWrite = time.Second
	// trustedBufferSize is the size of a member's buffer. A stranger has one for a head.
	trustedBufferSize = 16 << 10
)

// A httpRequest is a request that has arrived whole.
type httpRequest struct {
	domain    seal.Domain // batchRequest, queryRequest or mailRequest
	sealed    bool
	body      []byte // good until release
	keepAlive bool   // the connection goes on
	stale     bool   // it may be from before a pause of this node; see Server.WasPaused
}

// A requestReader reads the requests of one connection.
type requestReader struct {
	s     *Server
	c     *serverConn
	buf   []byte // buf[:used] belongs to the request that next returned, buf[used:to] has come after it
	used  int
	to    int
	full  bool      // the last read filled buf, so more may have come
	large *[]byte   // the memory of a body that has no room in buf; nil: there is none
	now   time.Time // when the last request had come

	readUntil, writeUntil time.Time // the deadlines of the connection
	onWritten             func()    // is called once an answer is written
}

// serveConn answers the requests of a connection. Errors of connections are not logged: the pipe at
// the other end logs those that matter.
func (s *Server) serveConn(c *serverConn) {
	s.stats.Conns.Add(1)
	q := requestReader{s: s, c: c, buf: make([]byte, httpmsg.MaxHead), now: time.Now(), onWritten: c.markIdle}
	for q.serve() {
	}
	c.Close()
	s.removeControlConn(c)
	s.stats.Conns.Add(-1)
	s.freeMemory(c)
	s.conns.Remove(c)
}

// serve answers the next request. It returns false when the connection is to end.
func (q *requestReader) serve() bool {
	r, status, err := q.next()
	if err != nil {
		q.c.cleanClose = errors.Is(err, io.EOF)
		return false
	}
	x := q.s.scratch.Get().(*scratch)
	defer q.s.scratch.Put(x)
	if status == http.StatusOK {
		status = q.s.handle(x, q.c, &r, q.now)
	}
	q.release()
	if status != http.StatusOK {
		q.reject(status)
		return false
	}
	err = q.writeResponse(x.out, r.keepAlive && q.c.trusted.Swap(true))
	q.c.cleanClose = errors.Is(err, io.EOF) // it has waited for the next request
	return err == nil && r.keepAlive
}

// next reads the next request. A status that is not 200 says why it must be refused. An error means
// that the connection ended between two requests.
func (q *requestReader) next() (r httpRequest, status int, err error) {
	q.to = copy(q.buf, q.buf[q.used:q.to])
	q.used = 0
	if q.to == 0 {
		if err := q.setIdleDeadline(); err != nil {
			return r, 0, err
		}
		q.c.markIdle()
	}
	at, begun := -1, false
	for {
		at = bytes.Index(q.buf[:min(q.to, httpmsg.MaxHead)], []byte(httpmsg.HeadEnd))
		if at >= 0 {
			break
		}
		if q.to >= httpmsg.MaxHead {
			return r, http.StatusRequestHeaderFieldsTooLarge, nil
		}
		if q.to > 0 && !begun {
			begun = true
			q.startRequest()
		}
		if err := q.fill(); err != nil && q.to == 0 {
			return r, 0, err
		} else if err != nil {
			return r, http.StatusBadRequest, nil
		}
	}
	h, err := httpmsg.ParseHead(q.buf[:at])
	if err != nil {
		return r, http.StatusBadRequest, nil
	}
	status = q.s.route(&r, &h)
	q.used = at + len(httpmsg.HeadEnd)
	if !begun && q.to-q.used < h.Length {
		q.startRequest()
	}
	if status == http.StatusOK {
		r.body, status = q.body(h.Length)
	}
	if status != http.StatusOK {
		q.release()
		// The client reads no answer before it has sent everything.
		_, _ = io.CopyN(io.Discard, q, int64(h.Length-len(r.body)))
		return r, status, nil
	}
	q.c.busy.Store(true)
	q.now = time.Now()
	r.stale = q.c.mayBeStale.Load() && q.c.mayBeStale.Swap(false)
	q.c.retryRequested = r.stale
	if q.s.stopping.Load() || (r.stale && r.domain == seal.QueryRequest) { // also if the body has taken long
		status = http.StatusServiceUnavailable
	}
	return r, status, nil
}

// body reads a body of n bytes: where it lies if the buffer has room for it, else into memory of
// its own.
func (q *requestReader) body(n int) (body []byte, status int) {
	if q.used+n > len(q.buf) {
		return q.largeBody(n)
	}
	for q.to-q.used < n {
		if q.fill() != nil {
			return nil, http.StatusBadRequest
		}
	}
	q.used += n
	return q.buf[q.used-n : q.used], http.StatusOK
}

// route fills in what the head of a request says. It returns the status with which to refuse it, or 200.
func (s *Server) route(r *httpRequest, h *httpmsg.Head) (status int) {
	method, rest, _ := bytes.Cut(h.FirstLine, []byte(" "))
	path, version, _ := bytes.Cut(rest, []byte(" "))
	r.sealed = s.cfg.Auth != nil && bytes.HasPrefix(path, []byte(httpmsg.SealedPrefix))
	r.keepAlive = h.KeepAlive
	maxSize := 0
	if r.sealed || bytes.HasPrefix(path, []byte(httpmsg.ClearPrefix)) {
		switch string(path[len(httpmsg.ClearPrefix):]) { // sealedPaths is as long
		case BatchPath[len(httpmsg.ClearPrefix):]:
			r.domain, maxSize = seal.BatchRequest, frame.MaxBatch+seal.Overhead
		case QueryPath[len(httpmsg.ClearPrefix):]:
			r.domain, maxSize = seal.QueryRequest, MaxQuery
		case ControlPath[len(httpmsg.ClearPrefix):]:
			r.domain, maxSize = seal.ControlRequest, maxControlFrame
		}
	}
	switch {
	case !bytes.HasPrefix(version, []byte("HTTP/1.")):
		return http.StatusBadRequest
	case string(method) != http.MethodPost:
		return http.StatusMethodNotAllowed
	case maxSize == 0:
		return http.StatusNotFound
	case h.Length < 0:
		return http.StatusLengthRequired
	case h.Length > maxSize:
		return http.StatusRequestEntityTooLarge
	}
	return http.StatusOK
}

// fill reads more bytes into the buffer.
func (q *requestReader) fill() error {
	n, err := q.c.Read(q.buf[q.to:])
	q.to += n
	q.full = q.to == len(q.buf)
	if n > 0 {
		return nil
	}
	return err
}

// Read reads the rest of a body that has no room in the buffer.
func (q *requestReader) Read(b []byte) (int, error) {
	if q.used < q.to {
		n := copy(b, q.buf[q.used:q.to])
		q.used += n
		return n, nil
	}
	return q.c.Read(b)
}

// startRequest notes that a request has begun, and must end soon.
func (q *requestReader) startRequest() {
	q.c.busy.Store(true)
	_ = q.setReadDeadline(time.Now().Add(readTimeout)) // if the connection is closed, the next read says so
}

// setIdleDeadline sets the deadline by which the next request must begin. A stranger has little time for its
// first one.
func (q *requestReader) setIdleDeadline() error {
	if !q.c.trusted.Load() {
		return q.setReadDeadline(q.now.Add(readTimeout))
	}
	if q.readUntil.Sub(q.now) >= idleTimeout {
		return nil
	}
	return q.setReadDeadline(q.now.Add(idleTimeout + renewIdle))
}

// setReadDeadline sets the deadline for reading.
func (q *requestReader) setReadDeadline(until time.Time) error {
	q.readUntil = until
	return q.c.SetReadDeadline(until)
}

// writeResponse writes an answer. If wait is set and no more bytes have come, it also reads the next
// request: a pipe sends none before the last one has its answer.
//
// The first answer of a connection is written without waiting. A client may send a request and
// close its half of the connection with it, which a pipe never does. The poller tells of both
// together, so the server would see the end only after idleTimeout.
func (q *requestReader) writeResponse(b []byte, wait bool) error {
	if q.writeUntil.Sub(q.now) < writeTimeout {
		q.writeUntil = q.now.Add(writeTimeout + renewWrite)
		if err := q.c.SetWriteDeadline(q.writeUntil); err != nil {
			return err
		}
	}
	if q.to > q.used || q.full || !wait {
		_, err := q.c.Write(b)
		return err
	}
	if len(q.buf) < trustedBufferSize {
		q.buf = make([]byte, trustedBufferSize)
	}
	// Shutdown sets a deadline in the past. It ends the read, once the answer is written.
	if err := q.setIdleDeadline(); err != nil {
		return err
	}
	n, _, err := socket.Exchange(q.c.Conn, b, q.buf, q.onWritten)
	q.used = 0
	q.to = n
	q.full = n == len(q.buf)
	if n > 0 {
		return nil
	}
	return err
}

// reject answers a request that no member sends, or for which there is no time or room.
func (q *requestReader) reject(status int) {
	switch status {
	case http.StatusServiceUnavailable:
	case http.StatusForbidden:
		q.s.stats.Unauthenticated.Add(1)
	default:
		q.s.stats.Bad.Add(1)
	}
	_ = q.c.SetWriteDeadline(time.Now().Add(writeTimeout))
	fmt.Fprintf(q.c, "HTTP/1.1 %d %s\r\nContent-Length: 0\r\nConnection: close\r\n\r\n", status, http.StatusText(status))
}
