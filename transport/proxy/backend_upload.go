package proxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"

	"golang.org/x/net/http/httpguts"
)

// A backend may stop reading in the middle of an upload. That is not the client's fault, so
// Config.ClientTimeout does not apply. The upload fails instead if the backend neither reads nor
// responds for Config.AnswerTimeout.
//
// http.Transport's ResponseHeaderTimeout cannot do this. It starts only after the whole request is
// written, so it never fires for such an upload. And at that point, a slow backend may still have
// megabytes of buffered data to read.

// errUploadStalled counts as a response timeout.
var errUploadStalled = fmt.Errorf("the backend stopped reading the request body and did not respond: %w", os.ErrDeadlineExceeded)

// uploadOverHTTP2 sends a request with a long body. Flow control is per stream, so the progress of the
// connection says nothing about one upload.
func (b *balancer) uploadOverHTTP2(t *http.Transport, r *http.Request, body *trackedBody) (*http.Response, error) {
	// ctx is not canceled on return, because the response body needs it. It ends with the request's.
	ctx, giveUp := context.WithCancel(r.Context())
	late := false
	body.stall = newStallTimer(b.responseTimeout, func() { late = true; giveUp() }, func() bool { return false })
	resp, err := t.RoundTrip(r.WithContext(ctx))
	body.stall.disarm()
	if !late {
		return cancelOnClose(resp, giveUp), err
	}
	if err == nil { // the response raced with the timeout, and its body is no longer readable
		_ = resp.Body.Close()
	}
	return nil, errUploadStalled
}

const (
	// continueTimeout is how long a body waits for 100 Continue. Not all servers send it.
	continueTimeout = time.Second
	// lastWriteTimeout is how long a connection waits for its uploader, which has read the whole body,
	// after the response has ended.
	lastWriteTimeout = 50 * time.Millisecond
)

var errUploadEnded = errors.New("the backend does not want the rest of the request body")

// An uploader writes a request with a long body to a backendConn, while the request's goroutine reads
// the response. The backend may respond at any time.
type uploader struct {
	to     *backendConn
	body   *trackedBody
	length int64 // -1 if it is not known
	isLate bool  // body.stall has fired; it may be read after disarm

	// These belong to the uploader's goroutine until done is closed.
	out     *bufio.Writer
	scanner bodyScanner
	read    int64
	err     error
	done    chan struct{}

	continued chan struct{} // receives when the body need not wait any longer; nil without Expect

	mu        sync.Mutex // protects the following fields
	isRead    bool       // all of the body has been read from the client
	isEarly   bool       // the response has started before that
	isEnded   bool       // no more may be read
	clientErr error
}

func (l *backendConn) startUpload(r *http.Request, body *trackedBody, wait time.Duration) *uploader {
	if r.ContentLength < 0 || r.ContentLength > bufferedByBackend {
		l.detectDeadHost(false)
	}
	u := &uploader{to: l, body: body, length: r.ContentLength, done: make(chan struct{})}
	if httpguts.HeaderValuesContainsToken(r.Header["Expect"], "100-continue") {
		u.continued = make(chan struct{}, 1)
	}
	tcp, _ := l.raw.(*net.TCPConn)
	unsent := 0
	body.stall = newStallTimer(wait, func() { u.isLate = true; l.interrupt() }, func() bool {
		before := unsent
		unsent = unsentBytes(tcp) // a single write may take long, because the buffers are large
		return unsent != before
	})
	own := *r
	own.Body = io.NopCloser(u)
	go u.write(&own)
	return u
}

func (u *uploader) write(r *http.Request) {
	defer close(u.done)
	u.out = requestWriters.Get().(*bufio.Writer)
	defer requestWriters.Put(u.out)
	u.out.Reset(u.to.Conn)
	defer u.out.Reset(nil)
	u.err = r.Write(plainWriter{u.out})
	if u.err == nil {
		u.err = u.out.Flush()
	}
}

// A plainWriter hides the ReadFrom of a bufio.Writer, which would copy in the small pieces of its buffer.
type plainWriter struct{ bufferedWriter }

type bufferedWriter interface {
	io.Writer
	io.ByteWriter
	io.StringWriter
}

// Read gives net/http the next part of the body. The backend first gets all that precedes it, because the
// client may be waiting for a response to that.
func (u *uploader) Read(p []byte) (int, error) {
	if err := u.out.Flush(); err != nil {
		return 0, err
	}
	if u.continued != nil && !u.body.begun.Load() {
		select {
		case <-u.continued:
		case <-time.After(continueTimeout):
		}
	}
	if !u.mayRead() {
		return 0, errUploadEnded
	}
	n, err := u.body.Read(p)
	u.scanner.scan(p[:n])
	u.read += int64(n)
	u.mu.Lock()
	defer u.mu.Unlock()
	u.isRead = err == io.EOF || u.read == u.length
	if err != nil && err != io.EOF {
		u.clientErr = err
		_ = u.to.raw.Close() // the backend must not wait for the rest
	}
	return n, err
}

// mayRead reports whether the body still belongs to this attempt. If so, no other attempt can get it.
func (u *uploader) mayRead() bool {
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.isEnded {
		u.body.begun.Store(true)
	}
	return !u.isEnded
}

// proceed ends the wait for 100 Continue.
func (u *uploader) proceed() {
	select {
	case u.continued <- struct{}{}:
	default:
	}
}

// responded is called with the result of reading the response's headers. It returns the request's error.
func (u *uploader) responded(resp *http.Response, err error) error {
	u.body.stall.disarm()
	defer u.proceed()
	u.mu.Lock()
	defer u.mu.Unlock()
	u.isEarly = !u.isRead
	switch {
	case u.isLate:
		err = errUploadStalled
	case err != nil && u.clientErr != nil:
		err = u.clientErr
	}
	// A backend that responds instead of 100 Continue and keeps the connection must still get the body.
	u.isEnded = err != nil || (resp.Close && u.continued != nil && !u.body.begun.Load())
	return err
}

// finish is called when the response has ended. It reports whether the backend had got the whole request.
func (u *uploader) finish() (isSent bool) {
	if !u.isEarly && u.awaitLastWrite() {
		u.to.last.looksLikeRequest = u.scanner.looksLikeRequest()
		return u.err == nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.isEnded = true
	return false
}

func (u *uploader) awaitLastWrite() (isDone bool) {
	select {
	case <-u.done:
		return true
	default:
	}
	select {
	case <-u.done:
		return true
	case <-time.After(lastWriteTimeout):
		return false
	}
}
