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

// A backendConn is an HTTP/1.1 connection to a backend. It carries one short request at a time, on
// that request's goroutine. http.Transport needs two more goroutines per connection and more CPU:
// compare `reverseproxy` with `stint-proxy`, which also applies limits, in `go run ./bench doors`.
//
// These are the only HTTP/1.1 connections that the proxy reuses, because it can check them for
// leftover data. A backend may send a body where HTTP allows none, send extra bytes, or leave a
// request body unread. The next request would then get a wrong response, possibly another client's.
// So after an exchange in which this can happen, the connection is pinned to its client connection.
// It is also quarantined before another client gets it, and after a response without a body, so
// that any stray bytes arrive first.
type backendConn struct {
	net.Conn
	raw  net.Conn // below TLS
	from *connPool
	in   *bufio.Reader

	waiting []byte        // what await reads into; nil until then
	early   []byte        // the part of waiting that in has not got yet
	carrier *bufio.Reader // takes the buffer of in to responseReaders, so that await does not allocate

	head         *responseHead // of the response whose headers are awaited, or nil
	headerBudget int           // the header bytes still allowed; -1 while the body is read
	began        bool          // the response to the current request has started
	client       *conn         // the client that used it last
	pinned       bool          // only that client may use it
	empty        bool          // its last response had no body
	since        time.Time     // when it became idle; zero for a new connection
}

// A connPool holds the idle connections to one backend.
type connPool struct {
	dial  func(context.Context) (net.Conn, error)
	alive func() bool // reports whether the backend was seen just now

	mu     sync.Mutex     // protects the following fields
	idle   []*backendConn // the most recently used is last
	closed bool
}

const (
	// shortBody is the largest body that is sent over a backendConn.
	shortBody = 8 << 10
	// quarantineTime is how long a connection stays idle before another client may use it.
	quarantineTime = 250 * time.Millisecond
	// maxIdleForUnsafe is the longest idle time of a connection that is reused for a non-idempotent
	// request.
	maxIdleForUnsafe = time.Second
)

var errHeaderTooLarge = errors.New("the response headers are too large")

// isShort reports whether a request can use a backendConn, which writes the whole request before it
// reads the response.
func isShort(r *http.Request) bool {
	smallBody := r.ContentLength >= 0 && r.ContentLength <= shortBody && (r.ContentLength > 0) == (r.Body != nil)
	return smallBody && len(r.Trailer) == 0 && r.Header["Upgrade"] == nil && r.Header["Expect"] == nil
}

// roundTrip sends a short request. wait is the timeout for the response headers.
func (s *connPool) roundTrip(r *http.Request, head *responseHead, wait time.Duration) (*http.Response, error) {
	l, err := s.get(r)
	if err != nil {
		return nil, err
	}
	l.head = head
	resp, err := l.roundTrip(r, wait)
	l.head = nil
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
	sent := l.write(r)
	resp, err := l.read(r) // even after a write error: the backend may have responded early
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
	// A backend that rejects a request may not have read its body.
	last := sent != nil || resp.Close || resp.StatusCode < 200 || (r.Body != nil && resp.StatusCode >= 400)
	resp.Body = &pooledBody{
		ReadCloser: resp.Body, backendConn: l, stop: stop, last: last,
		isOpenEnded: resp.ContentLength < 0, ended: resp.Body == http.NoBody,
	}
	return resp, nil
}

// requestWriters has the buffers for requests, which a connection needs only for a moment.
var requestWriters = sync.Pool{New: func() any { return bufio.NewWriter(nil) }}

func (l *backendConn) write(r *http.Request) error {
	out := requestWriters.Get().(*bufio.Writer)
	defer requestWriters.Put(out)
	out.Reset(l.Conn)
	defer out.Reset(nil)
	if err := r.Write(out); err != nil {
		return err
	}
	return out.Flush()
}

// read reads the final response's headers, and forwards any 1xx responses before it.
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

// responseReaders has the buffers that silent streams have given up.
var responseReaders = sync.Pool{New: func() any { return bufio.NewReader(nil) }}

// usualEventSize is enough for most events of a stream.
const usualEventSize = 512

// await waits for data without the buffer of l.in, which must be empty. The body of the response keeps
// a pointer to l.in, so its content is exchanged.
func (l *backendConn) await() error {
	if l.waiting == nil {
		l.waiting, l.carrier = make([]byte, usualEventSize), new(bufio.Reader)
	}
	*l.carrier, *l.in = *l.in, bufio.Reader{}
	l.carrier.Reset(nil)
	responseReaders.Put(l.carrier)
	l.carrier = nil
	n, err := l.Conn.Read(l.waiting)
	l.early = l.waiting[:n]
	l.carrier = responseReaders.Get().(*bufio.Reader)
	*l.in, *l.carrier = *l.carrier, bufio.Reader{}
	l.in.Reset(l)
	_, _ = l.in.Peek(n) // it takes l.early, and cannot fail
	return err
}

// Read is called by l.in.
func (l *backendConn) Read(b []byte) (int, error) {
	if len(l.early) > 0 {
		n := copy(b, l.early)
		l.early = l.early[n:]
		return n, nil
	}
	if l.headerBudget == 0 {
		return 0, errHeaderTooLarge
	}
	if l.head != nil && !l.head.mayContinue() {
		return 0, errNoHeadMemory
	}
	n, err := l.Conn.Read(b)
	l.began = l.began || n > 0
	if l.head != nil {
		l.head.received(b[:n])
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
	_, err := secure.Read(make([]byte, 1)) // the TLS layer may have buffered data
	return socket.IsTimeout(err)
}

// A pooledBody is a response body that returns its connection to the pool when it is closed, if
// that is safe.
type pooledBody struct {
	io.ReadCloser
	backendConn *backendConn
	stop        func() bool // stops watching the context; false if the request was canceled
	last        bool        // the connection must not be reused
	isOpenEnded bool        // it has no length
	isFlowing   bool        // the last read filled its buffer, which suggests that more has arrived
	ended       bool
	done        bool
}

// Read waits for data if p is empty and the body may be a stream; see relay.
func (b *pooledBody) Read(p []byte) (int, error) {
	if len(p) == 0 && b.isOpenEnded && !b.ended && !b.isFlowing && b.backendConn.in.Buffered() == 0 {
		// Only the next read knows whether the end of the connection is that of the body.
		if err := b.backendConn.await(); err != nil && err != io.EOF {
			return 0, err
		}
	}
	n, err := b.ReadCloser.Read(p)
	b.ended = b.ended || err == io.EOF
	if len(p) > 0 {
		b.isFlowing = n == len(p) || n == usualEventSize
	}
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

// get returns an idle connection without leftover data, or dials a new one.
func (s *connPool) get(r *http.Request) (*backendConn, error) {
	client, _ := r.Context().Value(connKey{}).(*conn)
	maxIdle := maxIdleTime
	if !isIdempotent(r.Method) {
		maxIdle = maxIdleForUnsafe
		if !s.alive() {
			maxIdle = 0 // a successful dial proves that the backend is alive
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
	l.in = responseReaders.Get().(*bufio.Reader)
	l.in.Reset(l)
	return l, nil
}

// take removes the most recently used connection that the client may use. LIFO order lets surplus
// connections expire.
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

// put returns a connection to the pool.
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

// closeIdle closes the connections that have been idle for at least long, before the backend does.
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
