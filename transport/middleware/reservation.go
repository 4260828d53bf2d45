package middleware

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/middleware/frontend"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// ErrPlaceLost is the cause (see [context.Cause]) with which a request's context is canceled when
// its concurrency slot expires, or an operator frees it. Another request may now hold the slot.
var ErrPlaceLost = errors.New("the request's concurrency slot expired: no node renewed it in time")

// run calls the handler for a request that holds a reservation, and ends the request.
func (l *limiter) run(next http.Handler, w http.ResponseWriter, r *http.Request, c *admission.Call) {
	// A shadow rule takes what it can get from the response as it is.
	needs, enforced := c.Work.Needs()
	if front := frontend.Of(w); front != nil && enforced.Size {
		front.LimitUnsent()
	}
	own := r
	if enforced.Tokens {
		var stop func()
		own, stop = outliveClient(own, frontend.Of(w))
		defer stop()
	}
	a := &responseWriter{ResponseWriter: w, call: c, request: r, drains: enforced.Tokens, length: unknownLength}
	a.follower = c.Follow(a.values)
	a.received.ReadCloser = r.Body
	if c.Work.BoundsUpload() {
		a.received.bound, a.received.began = c.Work, time.Now()
	}
	if (needs.Received || r.ContentLength > request.SmallBody) && r.Body != nil && r.Body != http.NoBody {
		own = own.WithContext(own.Context()) // a copy
		own.Body = &a.received
	}
	if c.Work.RenewEvery() > 0 {
		ctx, cancel := context.WithCancelCause(own.Context())
		defer cancel(nil)
		own = own.WithContext(ctx)
		a.follower.KeepSlots(func() { cancel(ErrPlaceLost) })
	}
	if enforced.Body {
		own = withoutCompression(own)
	}
	a.handlerContext = own.Context()
	returned := false
	defer func() { a.end(returned, needs) }()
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
