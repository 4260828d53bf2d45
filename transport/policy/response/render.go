package response

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// A Renderer turns the decisions for a request into the response that its policy defines.
type Renderer struct {
	Headers        []HeaderTemplate // sent with every response to a request that a rule matched
	NeedsAllLimits bool             // a template uses a value that needs the state of every limit
	Cors           bool             // a denial may echo the request's origin
	Rules          map[string]RuleResponse
}

// A RuleResponse holds what a Renderer needs to know about one rule.
type RuleResponse struct {
	Denied           *Denied
	HasSeveralLimits bool
	CostProblem      string // the detail of a refusal; see transport.UnreadableCost
}

// Decided is the input of Render: the checks of a request and their decisions.
type Decided struct {
	Checks    []transport.Check
	Decisions []transport.Decision
	IsPeek    bool   // nothing was spent
	Origin    string // the request's Origin header, if a denial may echo it
	Protocol  Protocol
	Shown     Shown
	Now       bucket.Instant
	renderer  *Renderer
}

// Render writes the response for d to a, and reuses a's buffers.
func (p *Renderer) Render(d *Decided, a *Answer) {
	d.renderer = p
	*a = Answer{Allowed: true, Status: http.StatusOK, Headers: a.Headers[:0], text: a.text[:0], ends: a.ends[:0], body: a.body[:0]}
	s := SelectDecisions(d.Checks, d.Decisions)
	switch {
	case s.Denied >= 0:
		n := p.setDeciding(a, d, s.Denied)
		denied := p.Rules[a.By.Rule].Denied.forProtocol(d.Protocol)
		if a.By.Text == transport.UnreadableCost && !a.Decision.Blocked {
			a.renderUnreadableCost(d, denied, &n, p.Rules[a.By.Rule].CostProblem)
			return
		}
		a.Status = denied.Status
		replaced := n.never && denied.Body.Uses(retryValues...)
		for i := range denied.Sent {
			if h := &denied.Sent[i]; !replaced || pattern.CanonicalHeader(h.Name) != "Content-Type" {
				a.addTemplateHeader(h, &n)
			}
		}
		if isRedirect(a.Status) && a.headerValue("Location") == "" { // it has a value that this denial lacks
			a.Status = http.StatusTooManyRequests
		}
		a.allowOrigin(denied, d.Origin)
		a.forbidCaching(denied)
		contentType := denied.SentType
		if d.Protocol.grpcType != "" {
			contentType = d.Protocol.grpcType
			a.addGRPC(denied, &n, "rate limit exceeded")
		}
		switch {
		case denied.showsPage(d.Protocol.accept):
			contentType = pageType
			a.body = denied.appendDenialPage(a.body, &n)
		case replaced || denied.Problem:
			if replaced {
				contentType = transport.ProblemType
			}
			a.body = p.appendProblem(a.body, d, a.Status, costTooHighDetail(&d.Checks[s.Denied], a))
		default:
			a.body = denied.Body.append(a.body, &n)
		}
		a.finish(contentType)
	case s.Undecided >= 0:
		a.Allowed, a.Status = false, http.StatusServiceUnavailable
		limits := d.Checks[s.Undecided].Limits
		by := &limits[max(slices.IndexFunc(limits, func(l transport.Limit) bool { return !l.Shadow }), 0)]
		denied := p.Rules[by.Rule].Denied.forProtocol(d.Protocol)
		a.Rule = by.Rule
		unavailable := transport.Decision{}
		unavailable.State = bucket.State{Limit: by.Max(), Reset: time.Second, Retry: time.Second}
		n := newTemplateValues(&unavailable, by, d.Now)
		n.shown = d.Shown
		a.allowOrigin(denied, d.Origin)
		a.renderUnavailable(denied, &n, d.Protocol)
	case s.Allowed >= 0:
		n := p.setDeciding(a, d, s.Allowed)
		for i := range p.Headers {
			a.addTemplateHeader(&p.Headers[i], &n)
		}
		a.resolveHeaderValues()
	}
}

// setDeciding records decision i as the deciding one, and returns its template values.
func (p *Renderer) setDeciding(a *Answer, d *Decided, i int) templateValues {
	a.Decision = &d.Decisions[i]
	a.By = &d.Checks[i].Limits[a.Decision.By]
	a.Rule, a.Allowed = a.By.Rule, a.Decision.Allowed
	n := newTemplateValues(a.Decision, a.By, d.Now)
	n.shown = d.Shown
	if p.NeedsAllLimits {
		n.others = d
	}
	return n
}

// A selection holds the indexes of the decisions that determine the response, or -1 for none.
type selection struct {
	Denied    int // the denial to report
	Undecided int // a denial by failure_mode, because no node could decide
	Allowed   int // the admission to report
}

// SelectDecisions picks the most relevant decision of each kind. It may change which limit decides
// an allowed check; see preferRateLimit.
func SelectDecisions(checks []transport.Check, decisions []transport.Decision) selection {
	s := selection{-1, -1, -1}
	for i := range decisions[:min(len(decisions), len(checks))] {
		d := &decisions[i]
		preferRateLimit(&checks[i], d)
		known := d.Via != transport.ViaUnavailable && d.By >= 0 && d.By < len(checks[i].Limits)
		known = known && (d.Blocked || !checks[i].Limits[d.By].Shadow) // a block also holds in shadow mode
		switch {
		case !known:
			if !d.Allowed && s.Undecided < 0 {
				s.Undecided = i
			}
		case !d.Allowed && (s.Denied < 0 || outranksDenial(d, &decisions[s.Denied])):
			s.Denied = i
		case d.Allowed && s.Allowed < 0:
			s.Allowed = i
		case d.Allowed:
			best := &decisions[s.Allowed]
			if outranksAdmission(&checks[i].Limits[d.By], d, &checks[s.Allowed].Limits[best.By], best) {
				s.Allowed = i
			}
		}
	}
	return s
}

// preferRateLimit makes the tightest rate limit the deciding limit of an allowed check that a
// concurrency limit has decided.
func preferRateLimit(c *transport.Check, d *transport.Decision) {
	if len(d.Each) != len(c.Limits) || !d.Allowed || d.By < 0 || d.By >= len(c.Limits) || c.Limits[d.By].Unit != bucket.Slots {
		return
	}
	for j := range c.Limits {
		if l := &c.Limits[j]; l.Shadow || l.Unit == bucket.Slots {
			continue
		}
		if c.Limits[d.By].Unit == bucket.Slots || tighter(&d.Each[j], &d.State) {
			d.By, d.State = j, d.Each[j]
		}
	}
}

// Outranks reports whether a is the response to a request for which another policy has the response
// b. Both must allow the request, or both deny it. The choice is the same as among the limits of
// one policy.
func (a *Answer) Outranks(b *Answer) bool {
	switch {
	case a.Decision == nil || b.Decision == nil:
		return a.Decision != nil
	case a.Allowed:
		return outranksAdmission(a.By, a.Decision, b.By, b.Decision)
	}
	return outranksDenial(a.Decision, b.Decision)
}

// outranksAdmission reports whether admission d under limit l is more useful to the caller than
// other. Concurrency limits rank last, because their state may already be stale.
func outranksAdmission(l *transport.Limit, d *transport.Decision, otherLimit *transport.Limit, other *transport.Decision) bool {
	if (l.Unit == bucket.Slots) != (otherLimit.Unit == bucket.Slots) {
		return otherLimit.Unit == bucket.Slots
	}
	return tighter(&d.State, &other.State)
}

// outranksDenial reports whether denial d is reported in preference to another. A block ranks
// first, because the other limits of a blocked request are not always checked.
func outranksDenial(d, than *transport.Decision) bool {
	switch {
	case d.Blocked != than.Blocked:
		return d.Blocked
	case d.Never != than.Never:
		return d.Never
	}
	return d.Retry > than.Retry
}

func tighter(s, than *bucket.State) bool {
	return s.Remaining < than.Remaining || (s.Remaining == than.Remaining && s.Reset > than.Reset)
}

func newTemplateValues(d *transport.Decision, by *transport.Limit, now bucket.Instant) templateValues {
	reset := d.Reset
	if by.Unit == bucket.Slots {
		reset = min(reset, time.Second) // another request may end at any moment
	}
	n := templateValues{rule: by.Rule, never: d.Never && !d.Allowed}
	if !by.IsBlock() {
		n.of[ValueLimit], n.of[ValueRemaining] = int64(d.Limit), int64(d.Remaining)
	}
	n.of[ValueCurrent], n.of[ValueWindow] = int64(d.Current), seconds(by.Window.Longest())
	n.of[ValueReset], n.of[ValueResetUnix] = seconds(reset), resetSecond(now, reset, by, d)
	wait := time.Duration(0)
	switch {
	case !d.Allowed:
		wait = d.Retry
	case d.Remaining == 0:
		wait = reset
	}
	n.of[ValueRetryAfter], n.of[ValueRetryAfterDate] = max(1, seconds(wait)), resetSecond(now, wait, by, d)
	n.of[ValueRetryAfterMs] = max(1, milliseconds(wait))
	n.of[ValueRetryAfterDecimal], n.of[ValueResetDecimal] = n.of[ValueRetryAfterMs], milliseconds(reset)
	n.of[ValueResetUnixDecimal] = (int64(now.Add(reset)) + 999) / 1000
	if endsOnASecond(reset, by, d) {
		n.of[ValueResetUnixDecimal] = 1000 * n.of[ValueResetUnix]
	}
	return n
}

func seconds(d time.Duration) int64 { return int64((d + time.Second - 1) / time.Second) }

func milliseconds(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }

// resetSecond returns the Unix second at which a limit resets: now plus reset, rounded up.
//
// A fixed window ends on a whole second. But reset was computed slightly before now, possibly with
// another node's clock, so the sum can be off by a little in either direction. It is then rounded
// to the nearest second, but not into the past: the reset may also be a reservation's refund.
func resetSecond(now bucket.Instant, reset time.Duration, by *transport.Limit, d *transport.Decision) int64 {
	at := int64(now.Add(reset))
	if endsOnASecond(reset, by, d) {
		return max((at+5e5)/1e6, (int64(now)+1e6-1)/1e6)
	}
	return (at + 1e6 - 1) / 1e6
}

func endsOnASecond(reset time.Duration, by *transport.Limit, d *transport.Decision) bool {
	endsWithWindow := by.Algorithm == bucket.FixedWindow && !d.LockedOut && !d.Paused && !d.Blocked
	return endsWithWindow && by.Window.Longest()%time.Second == 0 && reset > 0 && !beginsLockout(reset, by)
}

// beginsLockout reports whether the reset of an allowed request is the lockout that its last attempt begins.
func beginsLockout(reset time.Duration, by *transport.Limit) bool {
	return by.Lockout.Resets() && slices.Contains(by.Lockout.Durations(), bucket.Window(reset.Milliseconds()))
}

func costTooHighDetail(c *transport.Check, a *Answer) string {
	if !a.Decision.Never || a.By.IsBlock() {
		return ""
	}
	cost := "more"
	if c.Hits > 0 {
		cost = strconv.FormatInt(c.Hits, 10)
	}
	return fmt.Sprintf("the request costs %s, and the limit allows %d at once: it will not pass later either", cost, a.Decision.Limit)
}

// retryValues are the values that tell the caller when to retry.
var retryValues = []Value{ValueRetryAfter, ValueRetryAfterMs, ValueRetryAfterDate, ValueRetryAfterDecimal}

// addTemplateHeader renders a header. It omits one that has an unavailable value, or a retry delay
// for a request that can never pass.
func (a *Answer) addTemplateHeader(h *HeaderTemplate, n *templateValues) {
	if (n.never && (h.Value.Uses(retryValues...) || pattern.CanonicalHeader(h.Name) == "Retry-After")) || !h.Value.canRender(n) {
		return
	}
	if h.Value.escaping != inURL && h.Value.lacksAttribute(n) { // a link is of use without its parameter
		return
	}
	a.text = h.Value.append(a.text, n)
	a.endHeader(h.Name)
}

func (a *Answer) finish(contentType string) {
	if contentType == plainText {
		contentType += "; charset=utf-8"
	}
	if contentType != "" {
		a.addHeader("Content-Type", contentType)
	}
	a.resolveHeaderValues()
	a.Body = a.body
}

// renderUnavailable renders the response for a request that failed closed because no node could decide.
func (a *Answer) renderUnavailable(denied *Denied, n *templateValues, p Protocol) {
	retry := false
	if denied.Status == statusGRPC {
		a.Status = statusGRPC
	}
	for i := range denied.Sent {
		h := &denied.Sent[i]
		if !yamlfile.Every(h.Value.Parts, func(p *Part) bool { return p.Literal != "" || slices.Contains(retryValues, p.Value) }) {
			continue
		}
		if pattern.CanonicalHeader(h.Name) == "Grpc-Status" {
			h = &grpcUnavailable
		}
		a.addTemplateHeader(h, n)
		retry = retry || pattern.CanonicalHeader(h.Name) == "Retry-After"
	}
	if !retry {
		a.addHeader("Retry-After", "1")
	}
	a.forbidCaching(denied)
	contentType := denied.SentType
	switch {
	case denied.showsPage(p.accept):
		contentType = pageType
		a.body = appendUnavailablePage(a.body)
	case denied.Problem:
		p := transport.Problem{
			Status: http.StatusServiceUnavailable,
			Detail: "the rate limiter cannot decide on this request right now; try again shortly",
			Check:  -1,
		}
		a.body = p.AppendJSON(a.body)
	default:
		a.body = denied.Body.append(a.body, n)
	}
	if p.grpcType != "" {
		a.addGRPC(denied, n, "the rate limiter is temporarily unavailable")
	}
	a.finish(cmp.Or(p.grpcType, contentType))
}

// grpcUnavailable is the gRPC equivalent of status 503.
var grpcUnavailable = HeaderTemplate{Name: "grpc-status", Value: builtinTemplate(grpcstatus.Unavailable)}

// appendQuotaName appends the name of limit j of a check, for the IETF headers and the default body:
// the rule's name, plus the window if the rule has several limits. The draft requires distinct names
// in its lists, so a second limit with the same window is "api-1m-2" if the policy may send those.
func (p *Renderer) appendQuotaName(b []byte, c *transport.Check, j int) []byte {
	l := &c.Limits[j]
	b = append(append(b, '"'), l.Rule...)
	suffix := p.suffixOf(l)
	if suffix != "" {
		b = append(append(b, '-'), suffix...)
	}
	number := int64(1)
	for i := range c.Limits[:j] {
		if earlier := &c.Limits[i]; earlier.Rule == l.Rule && p.suffixOf(earlier) == suffix {
			number++
		}
	}
	if number > 1 && p.NeedsAllLimits {
		b = strconv.AppendInt(append(b, '-'), number, 10)
	}
	return append(b, '"')
}

func (p *Renderer) suffixOf(l *transport.Limit) string {
	if !p.Rules[l.Rule].HasSeveralLimits {
		return ""
	}
	_, window, _ := strings.Cut(l.Text, "/")
	window, _, _ = strings.Cut(window, " ")
	switch l.Unit { // a limit on hits may have the same window
	case bucket.Requests:
		return window + "-requests"
	case bucket.Slots:
		return "concurrent"
	}
	return window
}

// appendProblem appends the default body of a denial, as defined by
// draft-ietf-httpapi-ratelimit-headers. It lists the denying limit of each key.
func (p *Renderer) appendProblem(b []byte, of *Decided, status int, detail string) []byte {
	b = append(b, `{"type":"https://iana.org/assignments/http-problem-types#quota-exceeded",`+
		`"title":"Request cannot be satisfied as assigned quota has been exceeded","status":`...)
	b = strconv.AppendInt(b, int64(status), 10)
	if detail != "" {
		b = transport.AppendJSONString(append(b, `,"detail":`...), detail)
	}
	b = append(b, `,"violated-policies":[`...)
	from := len(b)
	for i := range of.Decisions[:min(len(of.Decisions), len(of.Checks))] {
		d := &of.Decisions[i]
		if d.Allowed || d.Via == transport.ViaUnavailable || d.By < 0 || d.By >= len(of.Checks[i].Limits) {
			continue
		}
		if len(b) > from {
			b = append(b, ',')
		}
		b = p.appendQuotaName(b, &of.Checks[i], d.By)
	}
	return append(b, `]}`...)
}
