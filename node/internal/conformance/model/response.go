package model

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Response is what a client receives from Stint. Its Status is 200 if the request is allowed.
type Response struct {
	Status  int
	Headers http.Header
	Body    string
}

var defaultHeaders = []Header{
	{"X-RateLimit-Limit", "limit"},
	{"X-RateLimit-Remaining", "remaining"},
	{"X-RateLimit-Reset", "reset_unix"},
}

// The Accept headers of requests. Only the first prefers HTML to JSON and plain text.
const (
	AcceptOfBrowsers = "text/html, */*;q=0.8"
	AcceptOfPrograms = "text/html;q=0.5, */*"
)

// Verify returns an error unless got is a response that the manual allows for the decision.
func (p *Policy) Verify(request Request, via Integration, decision Decision, now time.Time, got Response) error {
	if decision.FailsClosed {
		if got.Status != via.status(http.StatusServiceUnavailable) {
			return fmt.Errorf("status is %d, want 503", got.Status)
		}
		return nil
	}
	deciding := Deciding(decision.States, decision.Allowed)
	if len(deciding) == 0 {
		return p.verifyUncounted(got)
	}
	var differences []string
	for _, state := range deciding {
		difference := rendering{p, request, via, decision, state, now}.compare(got)
		if difference == "" {
			return nil
		}
		differences = append(differences, fmt.Sprintf("%s (by rule %s, %s, %s)", difference, state.Rule.Name, state.Limit, state.Caller))
	}
	return fmt.Errorf("%s", strings.Join(differences, "; or "))
}

// status returns the status with which a denial reaches the client.
func (i Integration) status(ofPolicy int) int {
	if i == EnvoyRLS {
		return http.StatusTooManyRequests // the protocol has no status
	}
	return ofPolicy
}

func (p *Policy) headers() []Header {
	if len(p.Headers) == 0 {
		return defaultHeaders
	}
	return p.Headers
}

func (p *Policy) verifyUncounted(got Response) error {
	if got.Status != http.StatusOK {
		return fmt.Errorf("status is %d, want 200, because no rule counts the request", got.Status)
	}
	for _, h := range p.headers() {
		if text := got.Headers.Get(h.Name); text != "" {
			return fmt.Errorf("%s is %q, want none, because no rule counts the request", h.Name, text)
		}
	}
	return nil
}

// A rendering is the response to a decision with one choice of the deciding limit.
type rendering struct {
	policy   *Policy
	request  Request
	via      Integration
	decision Decision
	deciding State
	now      time.Time
}

// denied returns the rule's `denied` on top of the policy's.
func (r rendering) denied() Denied {
	merged := Denied{Status: http.StatusTooManyRequests, Headers: []Header{{"Retry-After", "retry_after"}}}
	for _, d := range []*Denied{r.policy.Denied, r.deciding.Rule.Denied} {
		if d == nil {
			continue
		}
		merged.Status = cmp.Or(d.Status, merged.Status)
		merged.Body = cmp.Or(d.Body, merged.Body)
		merged.Origin = cmp.Or(d.Origin, merged.Origin)
		merged.Headers = append(merged.Headers, d.Headers...)
		merged.Page = cmp.Or(d.Page, merged.Page)
	}
	if page := merged.Page; page != nil && r.via != EnvoyRLS && r.request.Headers.Get("Accept") == AcceptOfBrowsers {
		merged.Status, merged.Body = cmp.Or(page.Status, merged.Status), page.Body
		merged.Headers = append(merged.Headers, page.Headers...)
	}
	return merged
}

// compare returns the first difference between got and this rendering, or "".
func (r rendering) compare(got Response) string {
	status, headers := http.StatusOK, r.policy.headers()
	denied := r.denied()
	if r.deciding.IsRefusal && !r.decision.Blocked {
		return r.compareRefusal(got)
	}
	if !r.decision.Allowed {
		status, headers = r.via.status(denied.Status), slices.Concat(headers, denied.Headers)
	}
	if got.Status != status {
		return fmt.Sprintf("status is %d, want %d", got.Status, status)
	}
	for _, h := range headers {
		if want := r.expand(h.Placeholder); !want.accepts(got.Headers.Get(h.Name)) {
			return fmt.Sprintf("%s is %q, want %s", h.Name, got.Headers.Get(h.Name), want)
		}
	}
	if r.decision.Allowed {
		return ""
	}
	if denied.Body != "" && got.Body != denied.Body {
		return fmt.Sprintf("body is %q, want %q", got.Body, denied.Body)
	}
	wantsPage := r.via != EnvoyRLS && r.request.Headers.Get("Accept") == AcceptOfBrowsers
	if isPage := strings.HasPrefix(got.Body, "<!doctype html>"); denied.Body == "" && denied.Page == nil && isPage != wantsPage {
		return fmt.Sprintf("body is %q for Accept: %s, want a page for browsers only", got.Body, r.request.Headers.Get("Accept"))
	}
	if caching := got.Headers.Get("Cache-Control"); caching != "no-store" {
		return fmt.Sprintf("Cache-Control is %q, want no-store", caching)
	}
	origin := r.request.Headers.Get("Origin")
	if origin != denied.Origin {
		origin = ""
	}
	if allowed := got.Headers.Get("Access-Control-Allow-Origin"); allowed != origin {
		return fmt.Sprintf("Access-Control-Allow-Origin is %q, want %q", allowed, origin)
	}
	return ""
}

func (r rendering) compareRefusal(got Response) string {
	status := r.via.status(http.StatusBadRequest)
	if got.Status != status || !strings.Contains(got.Body, "cost of the request cannot be read") || got.Headers.Get("Retry-After") != "" {
		return fmt.Sprintf("the response is %+v, want status %d without Retry-After, for an unreadable cost", got, status)
	}
	return ""
}

// An expansion is the acceptable values of a placeholder: a text, or else a range of numbers.
// The zero value is a header that is omitted.
type expansion struct {
	text          string
	isNumber      bool
	low, high     int64
	hasDecimals   bool // the numbers are thousandths
	isUnspecified bool // the manual allows any value
}

func between(low, high int64) expansion { return expansion{isNumber: true, low: low, high: high} }

func (e expansion) accepts(text string) bool {
	if e.isUnspecified {
		return true
	}
	if !e.isNumber {
		return text == e.text
	}
	if e.hasDecimals {
		whole, thousandths, _ := strings.Cut(text, ".")
		if len(thousandths) != 3 {
			return false
		}
		text = whole + thousandths
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return err == nil && e.low <= n && n <= e.high
}

func (e expansion) String() string {
	switch {
	case !e.isNumber:
		return strconv.Quote(e.text)
	case e.low == e.high:
		return strconv.FormatInt(e.low, 10)
	}
	return fmt.Sprintf("%d to %d", e.low, e.high)
}

func roundUp(d, unit time.Duration) int64 { return int64((d + unit - 1) / unit) }

func (s Span) in(unit time.Duration) expansion {
	return between(roundUp(s.Min, unit), roundUp(s.Max, unit))
}

func (r rendering) expand(placeholder string) expansion {
	state := r.deciding
	name, suffix, hasSuffix := strings.Cut(placeholder, "/")
	if hasSuffix && r.decision.Blocked {
		return expansion{isUnspecified: true}
	}
	if hasSuffix {
		return r.remainingUnder(suffix)
	}
	sinceEpoch := time.Duration(r.now.UnixNano())
	isTime := strings.HasPrefix(name, "re") && name != "remaining"
	switch {
	case name == "rule":
		return expansion{text: state.Rule.Name}
	case name == "ip" && r.decision.Blocked:
		return expansion{isUnspecified: true} // it is omitted if no rule applies
	case name == "ip":
		return expansion{text: evaluation{policy: r.policy, request: r.request, via: r.via}.attribute("ip").text()}
	case name == "limit":
		return between(state.Limit.Size(), state.Limit.Size())
	case name == "remaining":
		return between(state.minRemaining(), state.Remaining)
	case isTime && state.Never && strings.HasPrefix(name, "retry"):
		return expansion{}
	case isTime && state.Never:
		return expansion{isUnspecified: true}
	case name == "reset":
		return state.Reset.in(time.Second)
	case name == "reset_unix":
		return Span{(sinceEpoch + state.Reset.Min).Truncate(time.Millisecond), sinceEpoch + state.Reset.Max}.in(time.Second)
	case name == "retry_after":
		return state.Wait.in(time.Second)
	case name == "retry_after_ms":
		return state.Wait.in(time.Millisecond)
	case name == "retry_after_decimal":
		e := state.Wait.in(time.Millisecond)
		e.hasDecimals = true
		return e
	}
	panic("the model lacks the placeholder " + placeholder)
}

// remainingUnder expands ${remaining/SUFFIX}, where the suffix is a window or a rule.
func (r rendering) remainingUnder(suffix string) expansion {
	var least, remaining []int64
	for _, s := range r.decision.States {
		if s.Limit.Count == 0 {
			return expansion{isUnspecified: true} // a blocked rule has no window
		}
		if s.Rule.Name == suffix || (s.Limit.Window > 0 && s.Limit.WindowName() == suffix) {
			least, remaining = append(least, s.minRemaining()), append(remaining, s.Remaining)
		}
	}
	if len(remaining) == 0 {
		return expansion{}
	}
	return between(slices.Min(least), slices.Min(remaining))
}
