package publish

import (
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/describe"
	"github.com/stint-limiter/stint/transport/policy/response"
)

// This file renders the example responses of the public page, which documents a policy's limits for
// the API's users (publish.go). It uses the code that renders real responses.

// exampleTime is the time of all examples. It is fixed, so that the same policy always gives the
// same page.
var exampleTime = bucket.Instant(time.Date(2026, 1, 15, 12, 0, 0, 0, time.UTC).UnixMicro())

// exampleResponse returns the response for a sample caller. An allowed caller has used a quarter of
// each limit, and a denied one all of the first limit.
func (p page) exampleResponse(r *policy.Rule, allowed bool) *response.Answer {
	example := response.Decided{Now: exampleTime}
	for _, attribute := range p.Shown() {
		example.Shown = append(example.Shown, []byte(strings.ToUpper(p.Identity().Attributes[attribute].Name)))
	}
	for _, r := range p.exampleRules(r) {
		d := exampleDecision(r, allowed || len(example.Decisions) > 0)
		example.Checks = append(example.Checks, transport.Check{Limits: r.Limits})
		example.Decisions = append(example.Decisions, d)
	}
	var a response.Answer
	p.Renderer().Render(&example, &a)
	return &a
}

func exampleDecision(r *policy.Rule, allowed bool) transport.Decision {
	d := transport.Decision{Outcome: bucket.Outcome{Allowed: allowed, Each: make([]bucket.State, len(r.Limits))}, Via: transport.ViaHolder}
	for i, l := range r.Limits {
		capacity := l.Max()
		spent := (capacity + 3) / 4 // at least this request
		if i == 0 && !allowed {
			spent = capacity
		}
		d.Each[i] = bucket.State{
			Limit:     capacity,
			Remaining: capacity - spent,
			Current:   uint64(spent),
			Reset:     (l.Window.Longest() / 2).Round(time.Second),
		}
		if !allowed && l.CountDenied {
			d.Each[i].Current++
		}
	}
	d.State = d.Each[0]
	if !allowed {
		d.Retry = d.Reset
	}
	return d
}

// exampleRules returns r, and the other rules for the same request whose limits the headers refer to.
func (p page) exampleRules(r *policy.Rule) []*policy.Rule {
	rules := []*policy.Rule{r}
	hasLimit := func(r *policy.Rule, selector response.LimitSelector) bool {
		return slices.ContainsFunc(r.Limits, func(l transport.Limit) bool { return selector.Matches(&l) })
	}
	for _, h := range slices.Concat(p.Renderer().Headers, p.DenialOf(r).Headers) {
		for _, part := range h.Value.Parts {
			if part.Of == response.Deciding || slices.ContainsFunc(rules, func(r *policy.Rule) bool { return hasLimit(r, part.Of) }) {
				continue
			}
			for _, other := range p.publicRules() {
				if hasLimit(other, part.Of) &&
					!slices.ContainsFunc(rules, func(r *policy.Rule) bool { return !r.Covers(&other.Rule) && !other.Covers(&r.Rule) }) {
					rules = append(rules, other)
					break
				}
			}
		}
	}
	return rules
}

// headerMeanings describes the headers that carry rate limit values: those of every response, then
// those of denials.
func (p page) headerMeanings() (rows [][]string) {
	for i, h := range slices.Concat(p.Renderer().Headers, p.Denied().Headers) {
		when := ""
		if i >= len(p.Renderer().Headers) {
			when = "denied requests only: "
		}
		isAlwaysSent := func(o response.HeaderTemplate) bool { return when != "" && strings.EqualFold(o.Name, h.Name) }
		if meaning := p.describeHeader(&h); meaning != "" && !slices.ContainsFunc(p.Renderer().Headers, isAlwaysSent) {
			rows = append(rows, []string{Code(h.Name), when + meaning})
		}
	}
	return rows
}

// describeHeader describes each value in a header. It returns "" if the header is constant.
func (p page) describeHeader(h *response.HeaderTemplate) string {
	text, lastLimit := "", response.Deciding
	for _, part := range h.Value.Parts {
		switch {
		case part.Literal != "":
			continue
		case text != "" && part.Of != lastLimit:
			text += describeSelection(lastLimit)
			fallthrough
		case text != "":
			text += ", and "
		}
		meaning := part.Meaning()
		if p.countsAmounts(part.Of) {
			meaning = amountWording.Replace(meaning)
		}
		text, lastLimit = text+meaning, part.Of
	}
	return text + describeSelection(lastLimit)
}

// countsAmounts reports whether a selected limit counts costs, such as tokens, instead of requests.
func (p page) countsAmounts(selector response.LimitSelector) bool {
	return slices.ContainsFunc(p.publicRules(), func(r *policy.Rule) bool {
		countsHits := func(l transport.Limit) bool {
			return l.Unit == bucket.Hits && (selector == response.Deciding || selector.Matches(&l))
		}
		return r.Cost.Text() != "" && slices.ContainsFunc(r.Limits, countsHits)
	})
}

// amountWording adapts a header's description to limits that count costs.
var amountWording = strings.NewReplacer(
	"number of requests allowed", "amount allowed",
	"number of requests remaining", "amount remaining",
	"number of requests counted", "amount counted",
)

// advice returns the tips for clients on how to handle rate limits.
func (p page) advice() []string {
	headerWith := func(headers []response.HeaderTemplate, v response.Value) string {
		if i := slices.IndexFunc(headers, func(h response.HeaderTemplate) bool { return h.Value.Uses(v) }); i >= 0 {
			return Code(headers[i].Name)
		}
		return ""
	}
	list := []string{"After a request is denied, wait before you retry.", "If the retry is denied too, use exponential backoff with jitter."}
	if name := headerWith(p.Denied().Headers, response.ValueRetryAfter); name != "" {
		list[0] = "After a request is denied, wait the number of seconds given in " + name + ". Earlier retries are also denied."
	} else if name := headerWith(p.Denied().Headers, response.ValueRetryAfterMs); name != "" {
		list[0] = "After a request is denied, wait the number of milliseconds given in " + name + ". Earlier retries are also denied."
	}
	if name := headerWith(p.Renderer().Headers, response.ValueRemaining); name != "" {
		list = append(list, "Slow down when "+name+" is low, before you reach the limit.")
	}
	return append(list, "Cache responses that rarely change.")
}

// describeSelection names the limit that a header value refers to. The default, the limit that
// decided the request, needs no name.
func describeSelection(p response.LimitSelector) string {
	switch {
	case p == response.Deciding:
		return ""
	case p.Rule == "":
		return " (the limit per " + describe.Window(p.Window) + ")"
	}
	return " (the limit on " + describe.Name(strings.TrimRight(p.Rule, "-*")) + ")"
}
