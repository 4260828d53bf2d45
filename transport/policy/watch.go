package policy

import (
	"reflect"
	"slices"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// This file counts what the rules do to requests, for package findings. A request may be planned several times, or only
// for a peek. So a plan merely keeps its notes (watch_sample.go), and Count adds them once the request has happened.

// A watch has the counts of one policy. watch_outline.go builds it.
type watch struct {
	since   time.Time
	outline findings.Outline
	// names has those of all attributes, and then of all tables.
	names []string

	patterns []watchedPattern
	byRoute  pattern.Index      // its IDs are indexes of patterns
	withHost []*pattern.Pattern // one of patterns for each host
	// provenBefore is an index of patterns before which all have matched.
	provenBefore atomic.Int64
	vocabulary   pattern.Vocabulary
	attributes   []watchedAttribute
	tables       []watchedTable
	exemptions   map[int]*findings.Exemption // those of the outline, by their index in Policy.allExempt
	rules        []watchedRule               // by Rule.Index

	// publicWords and isWholePathSecret say what a route may show.
	publicWords       pattern.Words
	isWholePathSecret bool

	// These are the proofs of evidence.Proxies, evidence.Hosts and evidence.RejectedTokens.
	hasClient, hasHost, hasValidToken evidence.Proof

	picker                             evidence.Picker
	collector                          evidence.Collector
	requests, exempt, noRule, unserved atomic.Uint64
}

type watchedPattern struct {
	pattern.Neighborhood
	hasMatched evidence.Proof
}

type watchedAttribute struct {
	index       int
	search      *callers.Search // may be nil
	showsValues bool
	isVerified  bool // see findings.Attribute
	wasPresent  evidence.Proof
	// extraPicks counts the requests that were sampled only because they had the attribute.
	extraPicks atomic.Uint32
}

type watchedTable struct {
	index  int
	hadRow evidence.Proof
}

type watchedRule struct {
	byKey                             []atomic.Uint64 // by Rule.Alternatives
	withoutKey, unreadable, unlimited atomic.Uint64
	denied, wouldDeny                 atomic.Uint64 // unlike Rule.Counters, these outlast a reload
	responses, countedResponses       atomic.Uint64 // only of a rule with outcomes
	hasCountedStatus                  evidence.Proof
}

// Watch makes the policy count its requests from now on, unless it does already. If one of the policies that it replaces
// is the same, it goes on with the counts of that.
func (p *Policy) Watch(now time.Time, replaced ...*Policy) {
	if p.watch.Load() != nil {
		return
	}
	w := p.newWatch(now)
	for _, old := range replaced {
		if kept := old.watch.Load(); kept != nil && kept.hasLayoutOf(w) && old.Digest() == p.Digest() {
			w = kept
		}
	}
	p.watch.CompareAndSwap(nil, w)
}

// hasLayoutOf reports whether two watches have everything at the same index. A digest ignores the order in the file.
func (w *watch) hasLayoutOf(other *watch) bool {
	return reflect.DeepEqual(w.outline, other.outline) && reflect.DeepEqual(w.exemptions, other.exemptions) && slices.Equal(w.names, other.names)
}

// Count adds the plan's request to the counts of its policy, if that is watched. status is that of the application's
// response, or 0 if there is none or the integration does not see it.
func (plan *Plan) Count(status int) {
	if w := plan.policy.watch.Load(); w != nil {
		w.countRequest([]*Plan{plan}, status)
	}
}

// CountDescriptors is like Plan.Count, for a request of Envoy that has a plan for each descriptor.
func (p *Policy) CountDescriptors(plans []*Plan) {
	if w := p.watch.Load(); w != nil && len(plans) > 0 {
		w.countRequest(plans, 0)
	}
}

func (w *watch) countRequest(plans []*Plan, status int) {
	hasRule, isExempt := false, false
	for _, plan := range plans {
		w.countRules(plan, status)
		if plan.stream != nil { // a message is no request
			return
		}
		w.addEvidence(plan, status)
		hasRule = hasRule || len(plan.applied)+len(plan.withoutKey)+len(plan.unlimited) > 0
		isExempt = isExempt || (plan.exemptBy != nil && plan.exemptBy.Rule == "")
	}
	w.requests.Add(1)
	switch {
	case hasRule:
	case isExempt:
		w.exempt.Add(1)
	default:
		w.noRule.Add(1)
	}
	if evidence.IsUnserved(status) {
		w.unserved.Add(1)
	}
}

func (w *watch) addEvidence(plan *Plan, status int) {
	l := &plan.lookup
	for i := range w.attributes {
		a := &w.attributes[i]
		a.wasPresent.SettleIf(a.isVerified && l.Values[a.index].State == request.Present)
	}
	for i := range w.tables {
		w.tables[i].hadRow.SettleIf(l.TablesWithRow.Has(w.tables[i].index))
	}
	w.hasValidToken.SettleIf(l.TokenSoFar() == jwt.Valid)
	if plan.sample.Weight > 0 {
		w.addSample(plan, status)
	}
}

// watchOf returns nil unless the rule's requests are counted.
func (p *Policy) watchOf(rule *Rule) *watchedRule {
	if w := p.watch.Load(); w != nil && p.hasRule(rule) {
		return &w.rules[rule.Index]
	}
	return nil
}

func (w *watch) countRules(plan *Plan, status int) {
	var last *Rule
	for i := range plan.applied {
		c := &plan.applied[i]
		if c.rule == last || !plan.policy.hasRule(c.rule) { // a rule with an untrusted key applies twice
			continue
		}
		last = c.rule
		w.rules[last.Index].counterOf(c).Add(1)
		if len(last.Outcomes.Statuses) > 0 && status != 0 && status != grpcstatus.ClientClosed {
			w.rules[last.Index].countResponse(last, &plan.sample, status)
		}
	}
	for _, rule := range plan.withoutKey {
		w.rules[rule.Index].withoutKey.Add(1)
		if plan.sample.Weight > 0 {
			plan.sample.Add(evidence.Keyless, rule.Name, nil)
		}
	}
	for i := range plan.unlimited {
		if rule := plan.policy.byName[plan.unlimited[i].Rule]; plan.policy.hasRule(rule) {
			w.rules[rule.Index].unlimited.Add(1)
		}
	}
}

func (r *watchedRule) countResponse(rule *Rule, s *sample, status int) {
	r.responses.Add(1)
	if rule.Outcomes.Count(status) {
		r.countedResponses.Add(1)
	}
	if s.Weight > 0 {
		s.noteStatus(rule, r, status)
	}
}

// hasRule is false for the pseudo-rule transport.Inline.
func (p *Policy) hasRule(r *Rule) bool { return r.Index < len(p.rules) && p.rules[r.Index] == r }

func (r *watchedRule) counterOf(c *contribution) *atomic.Uint64 {
	for i := range r.byKey {
		if c.by == &c.rule.Alternatives[i] && !c.unreadable {
			return &r.byKey[i]
		}
	}
	return &r.unreadable
}

func (w *watch) addSample(plan *Plan, status int) {
	s := &plan.sample
	defer s.reset()
	for _, p := range s.proofs {
		p.Add(&s.Notes, status)
	}
	w.collector.Add(&s.Notes, status)
}

// Evidence returns the outline of a watched policy, and what its requests have shown. The outline must not be modified.
func (p *Policy) Evidence() (*findings.Outline, *evidence.Counts) {
	w := p.watch.Load()
	return &w.outline, w.counts(p)
}

func (w *watch) counts(p *Policy) *evidence.Counts {
	c := &evidence.Counts{Since: w.since.UnixMilli(), Rules: map[string]evidence.Rule{}, Tallies: w.collector.Tallies()}
	c.Exempt, c.NoRule, c.Unserved = w.exempt.Load(), w.noRule.Load(), w.unserved.Load()
	c.Requests = w.requests.Load() // after its parts, so that it is not less
	for i, rule := range p.rules {
		c.Rules[rule.Name] = w.rules[i].counts(p, rule)
		c.AddProof(evidence.Statuses, rule.Name, &w.rules[i].hasCountedStatus)
	}
	for i := range w.patterns {
		c.AddProof(evidence.NearRoutes, w.patterns[i].Text, &w.patterns[i].hasMatched)
	}
	for i := range w.attributes {
		c.AddProof(evidence.Lookalikes, p.identity.Attributes[w.attributes[i].index].Name, &w.attributes[i].wasPresent)
	}
	for i := range w.tables {
		c.AddProof(evidence.Misses, p.identity.Tables[w.tables[i].index].Name, &w.tables[i].hadRow)
	}
	c.AddProof(evidence.Proxies, "", &w.hasClient)
	c.AddProof(evidence.Hosts, "", &w.hasHost)
	c.AddProof(evidence.RejectedTokens, "", &w.hasValidToken)
	return c
}

func (r *watchedRule) counts(p *Policy, rule *Rule) evidence.Rule {
	c := evidence.Rule{By: map[string]uint64{}, Denied: r.denied.Load(), WouldDeny: r.wouldDeny.Load()}
	add := func(key string, counter *atomic.Uint64) {
		if n := counter.Load(); n > 0 {
			c.By[key] += n
		}
	}
	for i, by := range rule.Alternatives {
		key := p.identity.KeyText(by.Parts)
		if by.Whole {
			key = "descriptor"
		}
		add(key, &r.byKey[i])
	}
	add(evidence.NoKey, &r.withoutKey)
	add(evidence.Unreadable, &r.unreadable)
	add(evidence.Unlimited, &r.unlimited)
	if len(rule.Outcomes.Statuses) > 0 {
		c.Responses = &evidence.Responses{Counted: r.countedResponses.Load()}
		c.Responses.Seen = r.responses.Load() // after its part, so that it is not less
	}
	return c
}

// findingsOf returns what the plan's request alone shows, unless the policy's traffic proves otherwise. It leaves out what
// only many requests can show.
func (plan *Plan) findingsOf() []findings.Finding {
	p, own := plan.policy, plan.policy.newWatch(time.Time{})
	plan.takeSample(own, 1)
	own.countRequest([]*Plan{plan}, 0)
	own.hasHost.SettleIf(true) // whoever sends one request has chosen its host
	counts := own.counts(p)
	if w := p.watch.Load(); w != nil {
		counts = evidence.Merge(counts, w.counts(p).AsBackground())
	}
	return slices.DeleteFunc(findings.Find(&own.outline, counts, 1), func(f findings.Finding) bool {
		return f.Kind == findings.OfAddress || f.Kind == findings.OfExemption || f.Kind == findings.OfTable
	})
}
