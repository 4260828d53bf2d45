package middleware

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codelimit"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
)

// Limit returns a middleware that limits each client address, and needs no policy:
//
//	mux.Handle("POST /login", middleware.Limit(nodes, "login", "5/1m")(login))
//
// It sends the headers and the denial that a policy has by default. Handlers whose limits have the same name
// count together, in all programs. Operators see the name as a rule of the policy "code". While no node can
// decide, a client enforces its share of the limits, unless its OnError is transport.Deny. A client waits
// for a decision for up to its Config.Timeout. Outages and likely mistakes go to the default logger of log/slog.
//
// Limit panics if a limit is not a rate, or if the name is not 1 to 64 ASCII characters without quotes and
// backslashes.
func Limit(checker transport.Checker, name string, limits ...string) func(http.Handler) http.Handler {
	return LimitBy(checker, name, nil, limits...)
}

// LimitBy is like [Limit], but counts by the result of key, such as the ID of the user. If that is "", the
// request counts by its address.
func LimitBy(checker transport.Checker, name string, key func(*http.Request) string, limits ...string) func(http.Handler) http.Handler {
	return LimitWith(checker, LimitConfig{Name: name, Limits: limits, Key: key})
}

// A LimitConfig describes a limit in code. Name and Limits are required.
type LimitConfig struct {
	// Name identifies the counters and the overrides of the limit.
	Name string
	// Limits has 1 to 16 rates, such as "5/1m".
	Limits []string
	// Key returns who is counted. If it is nil or returns "", the request counts by its address.
	Key func(*http.Request) string
	// Secret says whether nodes get only a hash of the key, as with new(true). If it is nil, they do if the key
	// is a credential of the request.
	Secret *bool
	// Skip exempts a request by returning true. No node sees such a request, and it gets no rate limit headers.
	Skip func(*http.Request) bool
	// LimitsFor returns the request's rates, such as those of its user's plan. If it returns none, Limits apply.
	// If it returns an invalid one, the request gets a 500.
	LimitsFor func(*http.Request) []string
	// Cost returns the hits that a request spends. Anything below 1 costs 1.
	Cost func(*http.Request) int
	// CountIf refunds a request by returning false for the status of its response. A request spends before its
	// handler runs, so that guesses in parallel cannot exceed the limit. A panic is refunded if CountIf counts a
	// 200 and no 500. The request stays counted if its context ends before the response.
	CountIf func(status int) bool
	// ResetIf clears the caller's hits and lockouts by returning true for the status of a response.
	ResetIf func(status int) bool
	// OnDenied writes the status and the body for a denied request. The rate limit headers and Retry-After
	// are already set. If it writes nothing, the response has only the status. By default
	// the response is that of a policy.
	OnDenied func(http.ResponseWriter, *http.Request, Denial)
}

// A Denial says why a request may not proceed.
type Denial struct {
	// Status is 429, or 503 if no node could decide and the client fails closed.
	Status int
	// Retry is the time until the limit allows the request, or 0 if that is unknown.
	Retry time.Duration
}

// LimitWith is like [Limit], with all options.
func LimitWith(checker transport.Checker, config LimitConfig) func(http.Handler) http.Handler {
	if checker == nil {
		panic("middleware: the Checker is nil")
	}
	rule, err := codelimit.NewRule(config.Name, config.Limits)
	if err != nil {
		panic(fmt.Sprintf("middleware: limit %q: %v", config.Name, err))
	}
	nested := warnings.declared(config.Name, rule, config.Key != nil)
	l := &codeLimiter{
		LimitConfig: config,
		checker:     checker,
		rule:        rule,
		ofOneLimit:  defaultRenderer(config.Name, false),
		ofSeveral:   defaultRenderer(config.Name, true),
		clock:       transport.NewClock().Wall(),
	}
	return func(next http.Handler) http.Handler {
		nested.handlers.Add(1)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if l.Skip != nil && l.Skip(r) {
				next.ServeHTTP(w, r)
				return
			}
			ofRequest, err := l.ruleFor(r)
			if err != nil {
				slog.Error("stint: LimitsFor has returned an invalid limit", "name", l.Name, "err", err)
				http.Error(w, "internal server error", http.StatusInternalServerError)
				return
			}
			described := requestOf(r)
			callerKey, plainKey := l.callerOf(r, &described)
			if nested.watches(r) {
				entered := nested.enter(w, r, callerKey, ofRequest)
				defer nested.leave(entered, ofRequest)
			}
			check := ofRequest.Check(callerKey)
			check.PlainKey = plainKey
			if l.Cost != nil {
				check.Hits = min(max(int64(l.Cost(r)), 1), transport.MaxHits)
			}
			decided := decide(checker, check)
			headers, isAllowed := l.admit(w, r, &described, decided)
			needsStatus := l.CountIf != nil || l.ResetIf != nil
			switch {
			case !isAllowed:
			case !needsStatus && !mayBeCached(r):
				next.ServeHTTP(w, r)
			default:
				watched := &statusWatcher{ResponseWriter: w, onStatus: func(status int) {
					removeIfShared(w.Header(), r, headers)
					// A handler that is canceled may just return, which would look like a success.
					if needsStatus && r.Context().Err() == nil {
						l.correct(ofRequest, callerKey, decided, status)
					}
				}}
				defer func() {
					if hasPanicked := !watched.hasStatus; hasPanicked {
						removeIfShared(w.Header(), r, headers)
						l.correctPanic(r, decided)
					}
				}()
				next.ServeHTTP(watched, r)
				watched.note(http.StatusOK)
			}
		})
	}
}

// A codeLimiter holds what all requests of one call of LimitWith share.
type codeLimiter struct {
	LimitConfig
	checker  transport.Checker
	rule     *codelimit.Rule
	clock    *transport.Clock
	emptyKey sync.Once // logs the warning

	ofOneLimit, ofSeveral *response.Renderer
}

func (l *codeLimiter) ruleFor(r *http.Request) (*codelimit.Rule, error) {
	if l.LimitsFor != nil {
		if texts := l.LimitsFor(r); len(texts) > 0 {
			return l.rule.With(texts)
		}
	}
	return l.rule, nil
}

// decide returns a request with one check and its decision.
func decide(checker transport.Checker, check transport.Check) *transport.Request {
	r := &transport.Request{Checks: []transport.Check{check}, Deadline: time.Now().Add(transport.DefaultTimeout)}
	checker.Check(r)
	return r
}

// admit sets the response headers of an allowed request. Otherwise it writes the whole response.
func (l *codeLimiter) admit(
	w http.ResponseWriter, r *http.Request, described *request.Request, request *transport.Request,
) (set []response.Header, isAllowed bool) {
	check, decision := &request.Checks[0], &request.Decisions[0]
	if decision.Via == transport.ViaUnavailable || decision.Via == transport.ViaLocal {
		warnings.undecided(l.Name, decision.Via)
	} else if !decision.Allowed && mayBeSilentProxy(described, check.Key[check.Caller:]) {
		warnings.deniedPrivateAddress()
	}

	decided := response.Decided{Checks: request.Checks, Decisions: request.Decisions, Now: l.clock.Now()}
	if l.OnDenied == nil {
		decided.Protocol = response.ProtocolOf(described)
	}
	var answer response.Answer
	renderer := l.ofOneLimit
	if len(check.Limits) > 1 {
		renderer = l.ofSeveral
	}
	renderer.Render(&decided, &answer)
	if answer.Allowed && reportsTighterLimit(w.Header(), &answer) {
		return nil, true
	}
	for _, h := range answer.Headers {
		if l.OnDenied == nil || !strings.EqualFold(h.Name, "Content-Type") {
			w.Header().Set(h.Name, h.Value)
		}
	}
	switch {
	case answer.Allowed:
	case l.OnDenied != nil:
		watched := &statusWatcher{ResponseWriter: w, onStatus: func(int) {}}
		l.OnDenied(watched, r, Denial{Status: answer.Status, Retry: decision.Retry})
		if !watched.hasStatus { // the server would respond with 200
			w.WriteHeader(answer.Status)
		}
	default:
		w.WriteHeader(answer.Status)
		_, _ = w.Write(answer.Body)
	}
	return answer.Headers, answer.Allowed
}

// reportsTighterLimit reports whether earlier middleware has set the headers of a limit with no more hits left.
func reportsTighterLimit(header http.Header, answer *response.Answer) bool {
	const name = "X-Ratelimit-Remaining"
	text := header.Get(name)
	for _, h := range answer.Headers {
		if text != "" && strings.EqualFold(h.Name, name) {
			earlier, err := strconv.ParseUint(text, 10, 64)
			own, _ := strconv.ParseUint(h.Value, 10, 64)
			return err == nil && earlier <= own
		}
	}
	return false
}

// callerOf returns the key of the caller, and transport.Check.PlainKey.
func (l *codeLimiter) callerOf(r *http.Request, described *request.Request) (key []byte, plainKey string) {
	if l.Key != nil {
		if value, isSecret := l.keyOf(r); value != "" && isSecret {
			return codelimit.SecretKey(value), l.plainKeyOf(value)
		} else if value != "" {
			return codelimit.ValueKey(value), ""
		}
		if r.Header.Get("Authorization") != "" {
			l.emptyKey.Do(func() { warnOfEmptyKey(l.Name) })
		}
	}
	if supplied := caller.ParseAddr(described.Attributes["ip"]); supplied.IsValid() {
		return codelimit.AddressKey(supplied), ""
	}
	if hasProxyAsPeer(described) {
		warnings.hiddenAddress()
	}
	return codelimit.AddressKey(described.Peer), ""
}

var proxyHeaders = [...]string{"X-Forwarded-For", "X-Real-Ip", "Forwarded"}

// mayBeSilentProxy reports whether a request counts by an address that a proxy could have. By default nginx adds
// no header that reveals it.
func mayBeSilentProxy(r *request.Request, callerKey []byte) bool {
	peer := caller.PlainAddr(r.Peer)
	hasHeader := slices.ContainsFunc(proxyHeaders[:], func(name string) bool { return len(r.Header(name)) > 0 })
	return (peer.IsLoopback() || peer.IsPrivate()) && !hasHeader && bytes.Equal(callerKey, codelimit.AddressKey(peer))
}

// hasProxyAsPeer reports whether a request has a proxy's headers, and its address is not from those.
func hasProxyAsPeer(r *request.Request) bool {
	isSeparator := func(c rune) bool { return strings.ContainsRune(`,;=" `, c) }
	isForwarded := false
	for _, name := range proxyHeaders {
		for _, line := range r.Header(name) {
			for entry := range strings.FieldsFuncSeq(line, isSeparator) {
				if caller.ParseAddr(entry) == caller.PlainAddr(r.Peer) {
					return false
				}
				isForwarded = true
			}
		}
	}
	return isForwarded
}

// defaultRenderer renders the responses of a policy that has one rule, and neither `headers` nor `denied`.
func defaultRenderer(rule string, hasSeveralLimits bool) *response.Renderer {
	headers := response.DefaultHeaders()
	denied := response.DefaultDenied()
	denied.Sent = response.MergeHeaders(headers, denied.Headers)
	denied.SentType = denied.ContentType
	denied.DeriveVariants()
	return &response.Renderer{
		Headers: headers,
		Rules: map[string]response.RuleResponse{
			rule:             {Denied: &denied, HasSeveralLimits: hasSeveralLimits},
			transport.Inline: {Denied: &denied}, // a block can have this name
		},
	}
}
