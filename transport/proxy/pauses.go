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

// A pause is the time that the proxy waits for a client, or for a backend to take more of an
// upload. nil: it may take any time.
type pause struct {
	most  time.Duration
	timer *time.Timer
	waits atomic.Bool

	mu   sync.Mutex // protects stop
	stop func()
}

// newPause returns a pause that has not begun. If it takes too long, and nothing excuses it, stop
// ends what waits.
func newPause(most time.Duration, stop func(), excused func() bool) *pause {
	p := &pause{most: most, stop: stop}
	p.timer = time.AfterFunc(most, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch {
		case p.stop == nil || !p.waits.Load():
		case excused():
			p.timer.Reset(most)
		default:
			p.stop()
		}
	})
	p.timer.Stop()
	return p
}

func (p *pause) begin() {
	if p != nil {
		p.waits.Store(true)
		p.timer.Reset(p.most)
	}
}

func (p *pause) end() {
	if p != nil {
		p.waits.Store(false)
		p.timer.Stop()
	}
}

// forget ends a pause for ever: package http allows no deadline for a request whose handler has
// returned.
func (p *pause) forget() {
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
	*pause
	from      *conn
	hasLength bool
	left      int64       // how much is still to be read, if the length is known
	over      atomic.Bool // nothing more is read for the backend
	whole     atomic.Bool // all of it was read
	free      atomic.Bool // the client may pause for as long as it likes
	late      atomic.Bool // the client has paused for too long

	shares  *uploadShares
	abort   func()      // makes the upload late
	evicted atomic.Bool // it is late because another request needed its budget
}

func newUpload(r *http.Request, from *conn, most time.Duration, client *http.ResponseController) *upload {
	u := &upload{ReadCloser: r.Body, from: from, hasLength: r.ContentLength >= 0, left: r.ContentLength}
	u.free.Store(isGRPC(r)) // its streams may be silent on both sides
	from.heldBack.Add(1)
	u.abort = func() {
		u.late.Store(true)
		if r.ProtoMajor > 1 {
			_ = client.SetReadDeadline(longAgo)
			return
		}
		from.late.Store(true)
		_ = from.SetReadDeadline(longAgo) // also after the handler has returned
	}
	u.pause = newPause(most, u.abort, func() bool {
		// HTTP/2 lets a client send only so much that was not read, for all streams together. One
		// that its backend holds back stops the others.
		return from.heldBack.Load() > 0
	})
	return u
}

func (u *upload) Read(b []byte) (int, error) {
	if !u.free.Load() {
		u.begin()
		u.shares.await()
	}
	u.from.heldBack.Add(-1)
	n, err := u.ReadCloser.Read(b)
	u.shares.received(n)
	u.from.heldBack.Add(1)
	u.end()
	u.left -= int64(n)
	if err != nil || (u.hasLength && u.left == 0) {
		u.whole.Store(err == nil || err == io.EOF)
		u.finish()
	}
	return n, err
}

// finish notes that the backend gets no more of the upload.
func (u *upload) finish() (first bool) {
	if u.over.Swap(true) {
		return false
	}
	u.from.heldBack.Add(-1)
	return true
}

// answered notes that a backend has begun to answer. A body without a length may then be one half
// of a conversation, in which either side may be silent for long.
func (u *upload) answered() {
	if !u.hasLength {
		u.free.Store(true)
		u.end()
		u.shares.received(0)
	}
}

// rest gives the client time for the rest of an upload that has its answer. The server reads that.
func (u *upload) rest() {
	if u.finish() {
		u.begin()
	}
}

// shortRest is how much of an upload the proxy still reads when a policy has denied it. The server
// of HTTP/1 reads as much.
const shortRest = 256 << 10

// connKey is the key of a request's *conn in its context.
type connKey struct{}

// follow ends a request whose client pauses for too long, until unfollow. It returns the request
// for the handlers.
func (a *answer) follow(r *http.Request, held *uploadShares) *http.Request {
	hasBody := r.Body != nil && r.Body != http.NoBody
	from, _ := r.Context().Value(connKey{}).(*conn)
	a.client = from
	// there is no server, as in a test, or nothing to wait for but the connection
	if from == nil || (r.ProtoMajor == 1 && !hasBody) {
		return r
	}
	client := http.NewResponseController(a.ResponseWriter)
	if r.ProtoMajor > 1 { // on a slow link the streams wait for each other's bytes to leave
		a.taking = newPause(a.proxy.patience, func() { _ = client.SetWriteDeadline(longAgo) }, from.writing.Load)
	}
	if hasBody {
		a.upload = newUpload(r, from, a.proxy.patience, client)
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

// restIsOver is called when a connection is idle or closed: the server has read the rest of an upload.
func (c *conn) restIsOver() {
	if u := c.upload.Swap(nil); u != nil {
		u.end()
	}
}

// unfollow is called when the handlers have returned. The server still has to send the last part of
// the answer. That holds no connection to a backend, only the client's own, which may also be idle
// for idleTime.
func (a *answer) unfollow(r *http.Request) {
	if u := a.upload; u != nil && a.taking == nil {
		u.rest()
		if !a.passed && !u.whole.Load() {
			u.from.discarding()
		}
	} else if u != nil {
		// Over HTTP/2 the server would reset the stream after the answer, and clients such as curl
		// 7 may then lose the answer.
		// a client that expects a status has not begun
		if !a.passed && u.hasLength && u.left <= shortRest && r.Header["Expect"] == nil {
			_, _ = io.Copy(io.Discard, u)
		}
		u.finish()
		u.forget()
	}
	a.taking.forget()
	if a.taking != nil && r.Context().Err() == nil {
		_ = http.NewResponseController(a.ResponseWriter).SetWriteDeadline(time.Now().Add(idleTime))
	}
}
