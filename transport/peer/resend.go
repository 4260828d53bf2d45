package peer

import (
	"bytes"
	"context"
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
)

// TCP waits 200 ms before it retransmits a lost packet that no other packet follows. So when a
// response is late, a requester sends the same bytes over another connection, and takes the first
// response that arrives. The server recognizes the repeat (recent.go).
//
//	connection 1  ──request──✕                       ···TCP retransmits···▶ becomes a spare
//	connection 2               ──same bytes──▶ ◀──response──  is the lane's connection from now on
//
// The first connection is not given up, because the member may only be slow.

const (
	// maxResends bounds the repeats of one request. The pause between two of them doubles.
	maxResends = 4
	// maxSpares is how many idle connections a pipe keeps for repeats.
	maxSpares = 2
	// loserTime is how long a connection that lost a race may take to become usable again.
	loserTime = time.Second
)

// A hedge is one request on several connections. Each attempt has a goroutine.
type hedge struct {
	client  *Client
	request []byte // a copy: losers still use it when the lane has made its next request
	until   time.Time
	results chan attempt // has room for all attempts

	ctx   context.Context // ends when the attempts must give up
	abort context.CancelFunc

	mu      sync.Mutex
	over    bool // no attempt may send or report any more
	sent    int  // attempts that may have reached the member
	running int
}

// An attempt is the result of sending a request once.
type attempt struct {
	first bool        // it is not a repeat
	conn  *clientConn // that can be used again; nil: there is none
	body  []byte
	took  time.Duration // from the request to the response, without the time to connect
	err   error
}

// hedge sends the request again each time a pause has passed without a response. k is the connection
// that has carried the request since sentAt, or nil if it has not been sent. The caller must call end.
func (client *Client) hedge(request []byte, k *clientConn, sentAt time.Time, pause time.Duration, until time.Time) (*hedge, attempt) {
	r := &hedge{client: client, request: bytes.Clone(request), until: until, results: make(chan attempt, 1+maxResends)}
	r.ctx, r.abort = context.WithCancel(client.ctx)
	next := time.NewTimer(time.Until(sentAt.Add(pause)))
	defer next.Stop()
	if k != nil {
		r.sent = 1
		r.start(func() attempt { return r.await(k, sentAt, true) })
	} else {
		r.start(func() attempt { return r.send(true) })
	}
	var failed attempt
	for pending, resends := 1, 0; pending > 0; {
		select {
		case a := <-r.results:
			if a.err == nil {
				return r, a
			}
			pending--
			if a.first {
				failed = a
			}
		case <-next.C:
			if !time.Now().Before(until) {
				continue
			}
			client.stats.Resends.Add(1)
			r.start(func() attempt { return r.send(false) })
			pending++
			resends++
			if resends < maxResends {
				next.Reset(pause + client.networkDelay(true))
				pause *= 2
			}
		}
	}
	return r, failed
}

// start runs an attempt.
func (r *hedge) start(try func() attempt) {
	r.mu.Lock()
	r.running++
	r.mu.Unlock()
	r.client.running.Go(func() {
		a := try()
		r.mu.Lock()
		defer r.mu.Unlock()
		r.running--
		if !r.over {
			r.results <- a
			return
		}
		r.client.spareConns.put(a.conn)
		if r.running == 0 {
			r.abort()
		}
	})
}

// send sends the request over a spare connection or a new one.
func (r *hedge) send(first bool) attempt {
	k := r.client.spareConns.take()
	if k == nil {
		var err error
		k, err = r.client.dial(r.ctx, r.until)
		if err != nil {
			return attempt{first: first, err: err}
		}
	}
	if !r.countSends(1) {
		k.close() // the server would close it soon, because it has carried no request
		return attempt{first: first, err: ErrClosed}
	}
	sentAt := time.Now()
	stop := context.AfterFunc(r.ctx, k.close)
	body, keepAlive, sent, err := k.send(r.request, maxResponseBody, r.until, r.until)
	stop()
	if !sent {
		r.countSends(-1)
	} else if socket.IsTimeout(err) {
		return r.await(k, sentAt, first)
	}
	return r.result(k, sentAt, first, body, keepAlive, err)
}

// await waits for the response on a connection that has carried the request.
func (r *hedge) await(k *clientConn, sentAt time.Time, first bool) attempt {
	defer context.AfterFunc(r.ctx, k.close)()
	body, keepAlive, err := k.await(maxResponseBody, r.until)
	if socket.IsTimeout(err) && r.isOver() {
		body, keepAlive, err = k.await(maxResponseBody, time.Now().Add(loserTime))
	}
	return r.result(k, sentAt, first, body, keepAlive, err)
}

func (r *hedge) result(k *clientConn, sentAt time.Time, first bool, body []byte, keepAlive bool, err error) attempt {
	if !keepAlive || r.ctx.Err() != nil {
		k.close()
		k = nil
	}
	return attempt{first: first, conn: k, body: body, took: time.Since(sentAt), err: wrapBroken(err)}
}

// countSends adds n to the attempts that may have reached the member, unless the race is over.
func (r *hedge) countSends(n int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.over {
		r.sent += n
	}
	return !r.over
}

func (r *hedge) isOver() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.over
}

// end ends the race, and returns how many attempts may have reached the member. If the member has
// handled the request, a repeat is harmless whenever it arrives, so the losers go on. Otherwise they
// are aborted: see link.close.
func (r *hedge) end(handled bool) (sent int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.over = true
	for len(r.results) > 0 {
		r.client.spareConns.put((<-r.results).conn)
	}
	if !handled || r.running == 0 {
		r.abort()
	}
	return r.sent
}

// spareConns are the idle connections of a pipe.
type spareConns struct {
	mu    sync.Mutex
	conns []*clientConn
}

// put keeps a connection, or closes it if there are enough. k may be nil.
func (s *spareConns) put(k *clientConn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k != nil && len(s.conns) < maxSpares {
		s.conns = append(s.conns, k)
	} else {
		k.close()
	}
}

// take returns nil if there is no spare connection.
func (s *spareConns) take() *clientConn {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.conns) == 0 {
		return nil
	}
	k := s.conns[len(s.conns)-1]
	s.conns = s.conns[:len(s.conns)-1]
	return k
}

func (s *spareConns) closeAll() {
	for k := s.take(); k != nil; k = s.take() {
		k.close()
	}
}
