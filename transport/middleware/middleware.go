package middleware

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/middleware/frontend"
	"github.com/stint-limiter/stint/transport/policy"
)

// Config configures the middleware. Only Checker and Policies are required.
type Config = door.Config

const (
	// defaultBodies is the memory budget for bodies unless Config.Bodies is set.
	defaultBodies = 256 << 20
	// maxDiscardedBody is the longest unread body that is discarded to keep its connection open.
	maxDiscardedBody = 64 << 10
)

// New returns a middleware that enforces the given policies. A request must pass all of them. New
// panics if there are no policies or one is nil, because nothing would be limited.
func New(checker transport.Checker, policies ...*policy.Policy) func(http.Handler) http.Handler {
	if len(policies) == 0 {
		panic("middleware: no policy given, so nothing would be limited")
	}
	for i, p := range policies {
		if p == nil {
			panic(fmt.Sprintf("middleware: policy %d is nil: check the errors from policy.Parse", i+1))
		}
	}
	return With(Config{Checker: checker, Policies: func() []*policy.Policy { return policies }})
}

// With is like [New], but takes a Config, which allows policies to be reloaded while the server
// runs. With an embedded node, set Policies to the node's Policies method.
func With(c Config) func(http.Handler) http.Handler {
	c.Log = cmp.Or(c.Log, slog.Default())
	if client, ok := c.Checker.(interface{ HasKeyPrefix() bool }); ok && client.HasKeyPrefix() {
		c.Log.Warn("stint: key_prefix does not apply to policies, so applications that use the same policy share its counters",
			"hint", "give each a policy with a name of its own")
	}
	c = withRemoteBlocks(c.Filled())
	if c.Bodies == nil {
		c.Bodies = budget.NewShare("api", "messages", max(defaultBodies, c.MaxBody+1), c.Log)
	}
	if len(c.Policies()) == 0 {
		c.Log.Warn("no policy is loaded: requests are not limited")
	}
	l := &limiter{Gate: gate.NewSettling(c, bucket.RenewedByNode)}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if l.serveQuotaPage(w, r) {
				return
			}
			body := l.bodyOf(w, r)
			c := admission.NewCall()
			defer c.Release()
			if body != nil {
				defer body.release()
			}
			front := frontend.Of(w)
			isProxy := front != nil
			c.Integration = setupcheck.Middleware
			if isProxy {
				c.Integration, c.Listener = setupcheck.Proxy, front
			}
			l.begin(w, r, body, c)
			if body.isRead() {
				r.Body = body
			}
			if !c.Allowed {
				return
			}
			if isProxy {
				c.Run()
			} else {
				c.RunHere()
			}
			var watched *statusWatcher
			if !isProxy && len(c.Headers) > 0 && mayBeCached(r) {
				header, asked := w.Header(), r
				watched = &statusWatcher{ResponseWriter: w, onStatus: func(int) { removeIfShared(header, asked, c.Headers) }}
				w = watched
			}
			if l.BlockWatcher() != nil {
				l.serveStream(next, w, r, c)
			} else {
				l.serve(next, w, r, c)
			}
			if watched != nil {
				watched.note(http.StatusOK)
			}
		})
	}
}

// serve calls the handler for an allowed request, and ends the request.
func (l *limiter) serve(next http.Handler, w http.ResponseWriter, r *http.Request, c *admission.Call) {
	if c.Work != nil {
		l.run(next, w, r, c)
		return
	}
	returned := false
	defer func() {
		if !returned && r.Context().Err() != nil {
			c.Interrupt(interruptionOf(r.Context()))
		} else if !returned {
			c.Interrupt(lifetime.Cut)
		}
		c.End(0, nil)
	}()
	next.ServeHTTP(w, r)
	returned = true
}

// A limiter holds the state that all requests of a middleware share.
type limiter struct {
	*gate.Gate
}

// begin applies the policies to a request. If it is allowed, begin sets the policies' response
// headers. Otherwise it writes the whole response.
func (l *limiter) begin(w http.ResponseWriter, r *http.Request, body *body, c *admission.Call) {
	policies := l.Policies()
	l.describe(w, r, body, c, policies)
	l.Begin(c, policies...)
	delete(r.Header, admission.WouldDenyHeader)
	if len(c.WouldDeny) > 0 {
		r.Header.Set(admission.WouldDenyHeader, strings.Join(c.WouldDeny, ", "))
	}
	if frontend.Of(w) == nil {
		for _, h := range c.Headers {
			w.Header().Set(h.Name, h.Value)
		}
	}
	respondUnlessAllowed(w, r, body, c)
}

// describe fills in the call of a request. It and respondUnlessAllowed keep their large values out of the
// frame of begin, which lies below the deepest calls of a request. An open stream keeps the stack that
// those have needed.
func (l *limiter) describe(w http.ResponseWriter, r *http.Request, body *body, c *admission.Call, policies []*policy.Policy) {
	c.Request = requestOf(r)
	c.Request.UntrustedPeer = hasUntrustedPeer(w)
	if body != nil {
		c.Request.Stream = body
		c.Request.BodyLimit = body.limit
		c.Unread = body
		body.request = &c.Request
	}
	if gate.LongestWait(policies) > 0 {
		c.OnWait = func(what admission.Wait) <-chan struct{} { return prepareToWait(what, r, body) }
	}
	if l.Tracer != nil {
		c.Span = gate.StartSpan(r.Context(), r.Header.Get)
	}
}

func respondUnlessAllowed(w http.ResponseWriter, r *http.Request, body *body, c *admission.Call) {
	switch {
	case c.Problem != nil:
		if body.isRead() && body.err != nil && r.ProtoMajor == 1 {
			w.Header().Set("Connection", "close") // the rest may still come
		}
		c.Problem.Respond(w)
	case !c.Allowed:
		if c.BodyUnread && r.ProtoMajor == 1 && (body.length < 0 || body.length > maxDiscardedBody) {
			w.Header().Set("Connection", "close") // otherwise the server waits for the body before it responds
		}
		w.WriteHeader(c.Status)
		_, _ = w.Write(c.Body)
	}
}
