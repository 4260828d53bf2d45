package proxy

import (
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// The proxy waits for its clients: for the next part of an upload, and until a client takes more of
// its answer. Such a request holds a connection to a backend, too. So it ends if its client pauses
// for longer than Config.ClientTimeout.
//
// A deadline ends what waits. It is set when the pause has been too long, and not before each read
// or write, because over HTTP/2 that would also end a request that waits for its backend. The
// system itself ends a connection whose client takes nothing (giveUpAfter).

// longAgo is a deadline that ends what waits.
var longAgo = time.Unix(1, 0)

// A stallTimer is the time that the proxy waits for a client, or for a backend to take more of an
// upload. nil: it may take any time.
type stallTimer struct {
	timeout time.Duration
	timer   *time.Timer
	waits   atomic.Bool

	mu   sync.Mutex // protects stop
	stop func()
}

// newStallTimer returns a pause that has not begun. If it takes too long, and nothing excuses it, stop
// ends what waits.
func newStallTimer(timeout time.Duration, stop func(), excused func() bool) *stallTimer {
	p := &stallTimer{timeout: timeout, stop: stop}
	p.timer = time.AfterFunc(timeout, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch {
		case p.stop == nil || !p.waits.Load():
		case excused():
			p.timer.Reset(timeout)
		default:
			p.stop()
		}
	})
	p.timer.Stop()
	return p
}

func (p *stallTimer) begin() {
	if p != nil {
		p.waits.Store(true)
		p.timer.Reset(p.timeout)
	}
}

func (p *stallTimer) end() {
	if p != nil {
		p.waits.Store(false)
		p.timer.Stop()
	}
}

// disarm ends a pause for ever: package http allows no deadline for a request whose handler has
// returned.
func (p *stallTimer) disarm() {
	if p != nil {
		p.end()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.stop = nil
	}
}

// An upload is the body of a request.
type upload struct {
	io.ReadCloser
	*stallTimer
	from      *conn
	hasLength bool
	left      int64       // how much is still to be read, if the length is known
	finished  atomic.Bool // nothing more is read for the backend
	complete  atomic.Bool // all of it was read
	mayStall  atomic.Bool // the client may pause for as long as it likes
	timedOut  atomic.Bool // the client has paused for too long

	shares  *uploadShares
	abort   func()      // makes the upload late
	evicted atomic.Bool // it is late because another request needed its budget
}

func newUpload(r *http.Request, from *conn, timeout time.Duration, client *http.ResponseController) *upload {
	u := &upload{ReadCloser: r.Body, from: from, hasLength: r.ContentLength >= 0, left: r.ContentLength}
	u.mayStall.Store(isGRPC(r)) // its streams may be silent on both sides
	from.blockedUploads.Add(1)
	u.abort = func() {
		u.timedOut.Store(true)
		if r.ProtoMajor > 1 {
			_ = client.SetReadDeadline(longAgo)
			return
		}
		from.uploadTimedOut.Store(true)
		_ = from.SetReadDeadline(longAgo) // also after the handler has returned
	}
	u.stallTimer = newStallTimer(timeout, u.abort, func() bool {
		// HTTP/2 lets a client send only so much that was not read, for all streams together. One
		// that its backend holds back stops the others.
		return from.blockedUploads.Load() > 0
	})
	return u
}

func (u *upload) Read(b []byte) (int, error) {
	if !u.mayStall.Load() {
		u.begin()
		u.shares.await()
	}
	u.from.blockedUploads.Add(-1)
	n, err := u.ReadCloser.Read(b)
	u.shares.received(n)
	u.from.blockedUploads.Add(1)
	u.end()
	u.left -= int64(n)
	if err != nil || (u.hasLength && u.left == 0) {
		u.complete.Store(err == nil || err == io.EOF)
		u.finish()
	}
	return n, err
}

// finish notes that the backend gets no more of the upload.
func (u *upload) finish() (first bool) {
	if u.finished.Swap(true) {
		return false
	}
	u.from.blockedUploads.Add(-1)
	return true
}

// responseStarted notes that a backend has begun to answer. A body without a length may then be one half
// of a conversation, in which either side may be silent for long.
func (u *upload) responseStarted() {
	if !u.hasLength {
		u.mayStall.Store(true)
		u.end()
		u.shares.received(0)
	}
}

// awaitRemainder gives the client time for the rest of an upload that has its answer. The server reads that.
func (u *upload) awaitRemainder() {
	if u.finish() {
		u.begin()
	}
}

// maxDiscardedUpload is how much of an upload the proxy still reads when a policy has denied it. The server
// of HTTP/1 reads as much.
const maxDiscardedUpload = 256 << 10

// connKey is the key of a request's *conn in its context.
type connKey struct{}

// watchStalls ends a request whose client pauses for too long, until unfollow. It returns the request
// for the handlers.
func (a *responseWriter) watchStalls(r *http.Request, held *uploadShares) *http.Request {
	hasBody := r.Body != nil && r.Body != http.NoBody
	from, _ := r.Context().Value(connKey{}).(*conn)
	a.client = from
	// there is no server, as in a test, or nothing to wait for but the connection
	if from == nil || (r.ProtoMajor == 1 && !hasBody) {
		return r
	}
	client := http.NewResponseController(a.ResponseWriter)
	if r.ProtoMajor > 1 { // on a slow link the streams wait for each other's bytes to leave
		a.writeStall = newStallTimer(a.proxy.clientTimeout, func() { _ = client.SetWriteDeadline(longAgo) }, from.writing.Load)
	}
	if hasBody {
		a.upload = newUpload(r, from, a.proxy.clientTimeout, client)
		if held != nil {
			a.upload.shares, held.upload = held, a.upload
		}
		from.upload.Store(a.upload)
		// the server looks at the body in its own request, to see whether the connection can have
		// another one
		own := *r
		own.Body = a.upload
		r = &own
	}
	return r
}

// endUploadTimer is called when a connection is idle or closed: the server has read the rest of an upload.
func (c *conn) endUploadTimer() {
	if u := c.upload.Swap(nil); u != nil {
		u.end()
	}
}

// stopWatchingStalls is called when the handlers have returned. The server still has to send the last part of
// the answer. That holds no connection to a backend, only the client's own, which may also be idle
// for idleTime.
func (a *responseWriter) stopWatchingStalls(r *http.Request) {
	if u := a.upload; u != nil && a.writeStall == nil {
		u.awaitRemainder()
		if !a.forwarded && !u.complete.Load() {
			u.from.discarding()
		}
	} else if u != nil {
		// Over HTTP/2 the server would reset the stream after the answer, and clients such as curl
		// 7 may then lose the answer.
		// a client that expects a status has not begun
		if !a.forwarded && u.hasLength && u.left <= maxDiscardedUpload && r.Header["Expect"] == nil {
			_, _ = io.Copy(io.Discard, u)
		}
		u.finish()
		u.disarm()
	}
	a.writeStall.disarm()
	if a.writeStall != nil && r.Context().Err() == nil {
		_ = http.NewResponseController(a.ResponseWriter).SetWriteDeadline(time.Now().Add(clientIdleTimeout))
	}
}
