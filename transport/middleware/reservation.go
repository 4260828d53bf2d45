package middleware

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/sleep"
	"github.com/stint-limiter/stint/transport/policy"
)

// ErrPlaceLost is the cause (see [context.Cause]) with which a request's context is canceled when
// its concurrency slot expires. Another request may now hold the slot.
var ErrPlaceLost = errors.New("the request's concurrency slot expired: no node renewed it in time")

// retryAfter is how long the middleware waits if no node could decide.
const retryAfter = time.Second

// run calls the handler for a request that holds a reservation, and settles it afterward.
func (l *limiter) run(next http.Handler, w http.ResponseWriter, r *http.Request, work *policy.Work) {
	a := &responseWriter{ResponseWriter: w, limiter: l, work: work, readsBody: work.ReadsBody(), drains: work.CountsTokens()}
	sizes := work.CountsSize()
	if c, ok := w.(unsentReporter); ok && sizes {
		c.LimitUnsent()
	}
	own := r
	var received *countedBody
	if a.drains {
		var stop func()
		own, stop = outliveClient(r)
		defer stop()
		received = &countedBody{ReadCloser: r.Body}
		if r.Body != nil && r.Body != http.NoBody {
			own.Body = received
		}
	}
	own, end := l.keepPermits(own, work)
	if a.readsBody {
		own = withoutCompression(own)
	}
	returned := false
	defer func() {
		a.endBody(!returned || (a.drains && own.Context().Err() != nil))
		if a.drains {
			work.Received(received.bytes.Load())
		}
		end()
		a.status = a.finalStatus(r, returned)
		if sizes && a.status != http.StatusSwitchingProtocols {
			work.Sent(a.deliveredBytes(r))
		}
		l.settle(work, work.Settle(a.status, a.values))
	}()
	next.ServeHTTP(a, own)
	// The server needs MultipartForm to remove temporary files, and outer middleware reads Pattern.
	r.MultipartForm, r.Pattern = own.MultipartForm, own.Pattern
	returned = true
}

// keepPermits renews a request's concurrency permits until end is called. The handler gets the
// request own, whose context is canceled if a permit is lost.
func (l *limiter) keepPermits(r *http.Request, work *policy.Work) (own *http.Request, end func()) {
	every := work.RenewEvery()
	if every == 0 {
		return r, func() {}
	}
	ctx, lose := context.WithCancelCause(r.Context())
	// Renewal must outlast a client disconnect, because the handler may keep running.
	running, ended := context.WithCancel(context.WithoutCancel(ctx))
	go l.renew(running, lose, work, every)
	return r.WithContext(ctx), func() { ended(); lose(nil) }
}

// renew renews a request's permits until running is done. If one is lost, it cancels the request's
// context but keeps renewing the others, because the handler may keep running.
func (l *limiter) renew(running context.Context, lose context.CancelCauseFunc, work *policy.Work, every time.Duration) {
	for pause := every; sleep.For(running, pause) == nil; {
		r := transport.Request{Checks: work.Renewals(), Deadline: time.Now().Add(transport.DefaultTimeout)}
		l.Checker.Check(&r)
		pause = every
		for i := range r.Decisions {
			switch d := &r.Decisions[i]; {
			case d.Via == transport.ViaUnavailable:
				pause = min(every, retryAfter)
			case !d.Allowed:
				lose(ErrPlaceLost)
			}
		}
	}
}

// settle sends settlements synchronously, before the response starts or ends. A client that sends
// requests sequentially therefore never runs into its own previous reservation.
func (l *limiter) settle(work *policy.Work, checks []transport.Check) {
	if len(checks) == 0 {
		return
	}
	if work.Decided() {
		checks = l.settler.send(checks)
	}
	if left := l.settler.add(checks); left > 0 {
		l.Log.Warn("settlement queue is full; dropping settlements", "checks", left,
			"hint", "no node is reachable; reserved hits stay spent and concurrency slots expire on their own")
	}
}
