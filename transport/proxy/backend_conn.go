package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/textproto"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
)

// A backendConn is a connection to a backend over HTTP/1.1 that carries one short request at a time, on
// the goroutine of that request. http.Transport has two more goroutines for each connection, and
// takes more processor time: compare `reverseproxy` with `stint-proxy` in `go run ./bench doors`,
// which also limits.
//
// Links are what the proxy keeps over HTTP/1.1, because it can see whether they are clean. A
// backend may send a body where HTTP has none, or more than its answer, or leave a request's body
// unread. Then the next request gets a wrong answer, perhaps that for another client. So after each
// exchange in which this may happen, a link is only for the client connection that has had it
// before. And it rests a moment before others get it, or after an answer without a body, so that
// all that a backend sends has come.
type backendConn struct {
	net.Conn
	raw  net.Conn // below TLS
	from *connPool
	in   *bufio.Reader
	out  *bufio.Writer

	headerBudget int       // how many bytes of an answer's head may still come
	began        bool      // the answer to the present request has begun
	client       *conn     // which has had it last
	pinned       bool      // it is only for that client
	empty        bool      // its last answer had no body
	since        time.Time // when it became idle; zero: it has had no request before
}

// connPool are the idle links to one backend.
type connPool struct {
	dial  func(context.Context) (net.Conn, error)
	alive func() bool // the backend has answered just now, over any link

	mu     sync.Mutex     // protects the following fields
	idle   []*backendConn // the one that was used last is at the end
	closed bool
}

const (
	// shortBody is the largest body that a link sends.
	shortBody = 8 << 10
	// quarantineTime is how long a link rests between two clients.
	quarantineTime = 250 * time.Millisecond
	// maxIdleForUnsafe is how long a link may be idle that a request gets which must not be sent twice.
	maxIdleForUnsafe = time.Second
)

var errHeaderTooLarge = errors.New("the response headers are too large")

// isShort reports whether a link can send a request. It is sent whole before an answer can come.
func isShort(r *http.Request) bool {
	return r.ContentLength >= 0 && r.ContentLength <= shortBody && (r.ContentLength > 0) == (r.Body != nil) && len(r.Trailer) == 0 && r.Header["Upgrade"] == nil && r.Header["Expect"] == nil
}

// roundTrip sends a short request. wait is how long the answer may take to begin.
func (s *connPool) roundTrip(r *http.Request, wait time.Duration) (*http.Response, error) {
	l, err := s.get(r)
	if err != nil {
		return nil, err
	}
	resp, err := l.roundTrip(r, wait)
	if err == nil {
		return resp, nil
	}
	_ = l.Close()
	if !l.since.IsZero() && !l.began && r.Context().Err() == nil && !isResponseTimeout(err) {
		s.closeIdle(0) // the others may be dead, too
		return nil, lostError{err}
	}
	return nil, err
}

func (l *backendConn) roundTrip(r *http.Request, wait time.Duration) (*http.Response, error) {
	ctx := r.Context()
	l.headerBudget, l.began = maxResponseHeader, false
	if err := l.SetDeadline(time.Now().Add(wait)); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = l.SetDeadline(longAgo) })
	sent := r.Write(l.out)
	if sent == nil {
		sent = l.out.Flush()
	}
	resp, err := l.read(r) // also if the backend has closed the connection before it had the whole request
	if err != nil {
		stop()
		return nil, errors.Join(err, sent)
	}
	whole := resp.ContentLength >= 0 && resp.ContentLength <= int64(l.in.Buffered())
	if !whole { // the rest may take any time
		_ = l.SetDeadline(time.Time{})
		if ctx.Err() != nil {
			_ = l.SetDeadline(longAgo)
		}
	}
	l.empty = r.Method == http.MethodHead || resp.StatusCode == http.StatusNoContent || resp.StatusCode == http.StatusNotModified
	l.pinned = l.pinned || l.empty || r.Body != nil
	// a backend that refuses a request may not have read it
	last := sent != nil || resp.Close || resp.StatusCode < 200 || (r.Body != nil && resp.StatusCode >= 400)
	resp.Body = &pooledBody{ReadCloser: resp.Body, backendConn: l, stop: stop, last: last, ended: resp.Body == http.NoBody}
	return resp, nil
}

// read reads the head of the answer, and passes on those of status 1xx before it.
func (l *backendConn) read(r *http.Request) (*http.Response, error) {
	for {
		resp, err := http.ReadResponse(l.in, r)
		switch {
		case err != nil:
			return nil, err
		case resp.StatusCode < 100 || resp.StatusCode >= 200 || resp.StatusCode == http.StatusSwitchingProtocols:
			l.headerBudget = -1
			return resp, nil
		}
		if t := httptrace.ContextClientTrace(r.Context()); t != nil && t.Got1xxResponse != nil {
			if err := t.Got1xxResponse(resp.StatusCode, textproto.MIMEHeader(resp.Header)); err != nil {
				return nil, err
			}
			l.headerBudget = maxResponseHeader
		}
	}
}

// Read is called by l.in.
func (l *backendConn) Read(b []byte) (int, error) {
	if l.headerBudget == 0 {
		return 0, errHeaderTooLarge
	}
	n, err := l.Conn.Read(b)
	l.began = l.began || n > 0
	if l.headerBudget > 0 {
		l.headerBudget = max(l.headerBudget-n, 0)
	}
	return n, err
}

// isQuiet reports whether the connection is open, and has nothing to read.
func (l *backendConn) isQuiet() bool {
	if !socket.Quiet(l.raw) {
		return false
	}
	secure, ok := l.Conn.(*tls.Conn)
	if !ok {
		return true
	}
	_ = secure.SetReadDeadline(longAgo)
	_, err := secure.Read(make([]byte, 1)) // it may have read more than it has given out
	return socket.IsTimeout(err)
}

// A pooledBody is the body of an answer. At its end the link may be kept.
type pooledBody struct {
	io.ReadCloser
	backendConn *backendConn
	stop        func() bool // of the context; false: the link was interrupted
	last        bool        // the link is not kept
	ended       bool
	done        bool
}

func (b *pooledBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.ended = b.ended || err == io.EOF
	return n, err
}

func (b *pooledBody) Close() error {
	if b.done {
		return nil
	}
	b.done = true
	if b.stop() && b.ended && !b.last && b.backendConn.in.Buffered() == 0 {
		b.backendConn.from.put(b.backendConn)
		return nil
	}
	return b.backendConn.Close()
}

// get returns a link for a request: an idle one that is clean, or a new one.
func (s *connPool) get(r *http.Request) (*backendConn, error) {
	client, _ := r.Context().Value(connKey{}).(*conn)
	maxIdle := maxIdleTime
	if !isIdempotent(r.Method) {
		maxIdle = maxIdleForUnsafe
		if !s.alive() {
			maxIdle = 0 // a new link shows that the backend is there
		}
	}
	for l := s.take(client, maxIdle); l != nil; l = s.take(client, maxIdle) {
		if l.isQuiet() {
			return l, nil
		}
		_ = l.Close()
	}
	c, err := s.dial(r.Context())
	if err != nil {
		return nil, err
	}
	l := &backendConn{Conn: socket.Direct(c), raw: c, from: s, client: client}
	if secure, ok := c.(*tls.Conn); ok {
		l.raw = secure.NetConn()
	}
	l.in, l.out = bufio.NewReader(l), bufio.NewWriter(l.Conn)
	return l, nil
}

// take returns the link that was used last, of those that a client may have. The others can then end.
func (s *connPool) take(client *conn, maxIdle time.Duration) *backendConn {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := len(s.idle) - 1; i >= 0; i-- {
		l := s.idle[i]
		idle, same := now.Sub(l.since), l.client == client
		if idle >= maxIdle {
			break
		}
		if (same || !l.pinned) && ((same && !l.empty) || idle >= quarantineTime) {
			s.idle = slices.Delete(s.idle, i, i+1)
			l.client = client
			return l
		}
	}
	return nil
}

// put keeps a link for another request.
func (s *connPool) put(l *backendConn) {
	if tcp, ok := l.raw.(*net.TCPConn); ok && l.since.IsZero() {
		giveUpAfter(tcp, deadConnTimeout)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	useless := false
	if l.pinned && l.client != nil {
		l.client.hasPinnedConns.Store(true)
		useless = l.client.closed.Load()
	}
	if s.closed || useless || len(s.idle) >= maxIdleConns {
		_ = l.Close()
		return
	}
	l.since = time.Now()
	s.idle = append(s.idle, l)
}

// closeIdle closes the links that were idle for so long. A backend may close them soon.
func (s *connPool) closeIdle(long time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	old := 0
	for ; old < len(s.idle) && time.Since(s.idle[old].since) >= long; old++ {
		_ = s.idle[old].Close()
	}
	s.idle = slices.Delete(s.idle, 0, old)
}

func (s *connPool) close() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.closeIdle(0)
}
