package middleware

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/internal/sleep"
	"github.com/stint-limiter/stint/transport/internal/work"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
)

// ErrPlaceLost is the cause (see [context.Cause]) with which a request's context is canceled when
// its concurrency slot expires, or an operator frees it. Another request may now hold the slot.
var ErrPlaceLost = errors.New("the request's concurrency slot expired: no node renewed it in time")

// run calls the handler for a request that holds a reservation, and ends the request.
func (l *limiter) run(next http.Handler, w http.ResponseWriter, r *http.Request, c *admission.Call) {
	// A shadow rule takes what it can get from the response as it is.
	needs, enforced := c.Work.Needs()
	if front, ok := w.(unsentReporter); ok && enforced.Size {
		front.LimitUnsent()
	}
	own := r
	if enforced.Tokens {
		var stop func()
		own, stop = outliveClient(own, frontendOf(w))
		defer stop()
	}
	received := &countedBody{ReadCloser: r.Body}
	if (needs.Received || r.ContentLength > policy.SmallBody) && r.Body != nil && r.Body != http.NoBody {
		own = own.WithContext(own.Context()) // a copy
		own.Body = received
	}
	own, stopRenewing := l.keepPermits(own, c.Work)
	if enforced.Body {
		own = withoutCompression(own)
	}
	a := &responseWriter{ResponseWriter: w, call: c, handlerContext: own.Context(), readsBody: needs.Body, drains: enforced.Tokens}
	returned := false
	defer func() {
		if isComplete := returned && a.status != 0 && !a.awaitsCode; !isComplete {
			a.noteInterruption()
		}
		if !returned {
			c.Interrupt(lifetime.Cut)
		}
		a.endBody(!returned || (needs.Tokens && own.Context().Err() != nil))
		status := a.finalStatus(r, returned)
		if returned && a.status == 0 { // the server sends the headers only now
			a.status = status
			a.respond(false)
		}
		stopRenewing() // it cancels the handler's context
		c.Work.Body().Received = received.bytes.Load()
		received.noteBreak(r, c)
		if needs.Size && status != http.StatusSwitchingProtocols {
			c.Work.Body().Sent = a.deliveredBytes(r)
		}
		c.End(a.outcome(status, returned && a.status != 0), a.values)
	}()
	next.ServeHTTP(a, own)
	// The server needs MultipartForm to remove temporary files, and outer middleware reads Pattern.
	r.MultipartForm, r.Pattern = own.MultipartForm, own.Pattern
	returned = true
}

// interruptionOf returns how a request ends whose context is done.
func interruptionOf(ctx context.Context) lifetime.Ending {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, ErrBlocked):
		return lifetime.Blocked
	case errors.Is(cause, context.Canceled): // net/http gives no cause when the client leaves
		return lifetime.Abandoned
	case errors.Is(cause, context.DeadlineExceeded):
		return lifetime.Cut
	}
	return lifetime.Stopped
}

// keepPermits renews a request's concurrency permits until end is called. The handler gets the
// request own, whose context is canceled if a permit is lost.
func (l *limiter) keepPermits(r *http.Request, work *work.Work) (own *http.Request, end func()) {
	every := work.RenewEvery()
	if every == 0 {
		return r, func() {}
	}
	ctx, lose := context.WithCancelCause(r.Context())
	// Renewal must outlast a client disconnect, because the handler may keep running.
	running, ended := context.WithCancel(context.WithoutCancel(ctx))
	var renewer sync.WaitGroup
	renewer.Go(func() { l.renew(running, lose, work, every) })
	return r.WithContext(ctx), func() {
		ended()
		lose(nil)
		renewer.Wait() // a renewal that arrived after the release would acquire the permit again
	}
}

// renew renews a request's permits until running is done. If one is lost, it cancels the request's
// context but keeps renewing the others, because the handler may keep running.
func (l *limiter) renew(running context.Context, lose context.CancelCauseFunc, work *work.Work, every time.Duration) {
	for pause := every; sleep.For(running, pause) == nil; {
		r := transport.Request{Checks: work.Renewals(), Deadline: time.Now().Add(transport.DefaultTimeout)}
		l.Checker.Check(&r)
		pause = every
		for i := range r.Decisions {
			switch d := &r.Decisions[i]; {
			case d.Via == transport.ViaUnavailable:
				pause = min(every, admission.RetryAfter)
			case !d.Allowed:
				lose(ErrPlaceLost)
			}
		}
	}
}
