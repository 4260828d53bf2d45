package middleware

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/internal/admission"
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
	c = withRemoteBlocks(c.Filled())
	if c.Bodies == nil {
		c.Bodies = budget.NewShare("api", "messages", max(defaultBodies, c.MaxBody+1), c.Log)
	}
	if len(c.Policies()) == 0 {
		c.Log.Warn("no policy is loaded: requests are not limited")
	}
	l := &limiter{Gate: admission.Gate{Config: c, Settles: true}}
	l.settler.checker = c.Checker
	_, seesBlocks := c.Checker.(transport.BlockWatcher)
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
			l.decide(w, r, body, c)
			if body.isRead() {
				r.Body = body
			}
			switch {
			case !c.Allowed:
			case seesBlocks:
				l.serveStream(next, w, r, c)
			default:
				l.serve(next, w, r, c.Work)
			}
		})
	}
}

// serve calls the handler for an allowed request. work may be nil.
func (l *limiter) serve(next http.Handler, w http.ResponseWriter, r *http.Request, work *policy.Work) {
	if work == nil {
		next.ServeHTTP(w, r)
		return
	}
	l.run(next, w, r, work)
}

// WouldDeny is the request header that tells the handler which shadow (dry run) rules would have
// denied the request. Any value sent by the client is removed.
const WouldDeny = "Stint-Would-Deny"

// A limiter holds the state that all requests of a middleware share.
type limiter struct {
	admission.Gate
	settler settler
}

// decide applies the policies to a request. If it is allowed, decide sets the policies' response
// headers, and c.Work is what must be settled at its end. Otherwise decide writes the whole
// response.
func (l *limiter) decide(w http.ResponseWriter, r *http.Request, body *body, c *admission.Call) {
	c.Request = requestOf(r)
	c.Request.UntrustedPeer = hasUntrustedPeer(w)
	if body != nil {
		c.Request.Stream = body
		c.Request.BodyLimit = body.limit
		c.Unread = body
		body.request = &c.Request
	}
	policies := l.Policies()
	if slices.ContainsFunc(policies, (*policy.Policy).Delays) {
		c.OnWait = func() <-chan struct{} { return prepareToQueue(r, body) }
	}
	start := l.SpanStart()
	l.Decide(c, policies...)
	if l.Tracer != nil {
		l.TraceCall(r.Context(), r.Header.Get, start, c)
	}
	delete(r.Header, WouldDeny)
	if len(c.WouldDeny) > 0 {
		r.Header.Set(WouldDeny, strings.Join(c.WouldDeny, ", "))
	}
	if own, ok := w.(policyHeaders); ok {
		own.SetPolicyHeaders(c.Headers, c.Unplanned)
		own.SetWaited(int(c.Waited))
		own.LogDecision(c)
	} else {
		for _, h := range c.Headers {
			w.Header().Set(h.Name, h.Value)
		}
	}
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

// policyHeaders is implemented by a writer that sets the policy's headers itself. The proxy must
// keep them separate from the backend's.
type policyHeaders interface {
	// SetPolicyHeaders is called once per request. A header replaces an earlier one of the same
	// name, and is valid only during the call. unplanned reports that a policy could not be applied
	// in full.
	SetPolicyHeaders(headers []policy.Header, unplanned bool)
	// SetWaited reports the outcome of a queued request as an index of WaitedWords. It is 0 if the
	// request was not queued.
	SetWaited(how int)
	// SetQuotaPage reports that the response is the policy's quota_page.
	SetQuotaPage()
	// LogDecision reports a decided call, which is valid only until LogDecision returns.
	LogDecision(c *admission.Call)
}
