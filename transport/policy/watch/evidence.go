package watch

import (
	"slices"
	"sync/atomic"

	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// This file reports what a watch has counted.

// Outline returns the parts of the policy that traffic can contradict. It must not be modified.
func (w *Watch) Outline() *findings.Outline { return &w.outline }

// AwaitsTrustedHeader reports whether a header that identifies callers is not yet proven to come from a trusted proxy.
func (w *Watch) AwaitsTrustedHeader() bool {
	for i := range w.attributes {
		if a := &w.attributes[i]; a.keyHeader != "" && !a.wasBelieved.IsSettled() {
			return true
		}
	}
	return false
}

// Counts returns what the requests of p have shown so far.
func (w *Watch) Counts(p *spec.Policy) *evidence.Counts {
	c := &evidence.Counts{Since: w.since.UnixMilli(), Rules: map[string]evidence.Rule{}, Tallies: w.collector.Tallies()}
	c.Exempt, c.NoRule, c.Unserved = w.exempt.Load(), w.noRule.Load(), w.unserved.Load()
	c.Requests = w.requests.Load() // after its parts, so that it is not less
	for i, rule := range p.Rules {
		c.Rules[rule.Name] = w.rules[i].counts(p, rule)
		c.AddProof(evidence.Statuses, rule.Name, &w.rules[i].hasCountedStatus)
	}
	for i := range w.patterns {
		c.AddProof(evidence.NearRoutes, w.patterns[i].Text, &w.patterns[i].hasMatched)
	}
	for i := range w.attributes {
		a := &w.attributes[i]
		name := p.Identity.Attributes[a.index].Name
		c.AddProof(evidence.Lookalikes, name, &a.wasPresent)
		c.AddProof(evidence.IgnoredHeaders, name, &a.wasBelieved)
	}
	for i := range w.tables {
		c.AddProof(evidence.Misses, p.Identity.Tables[w.tables[i].index].Name, &w.tables[i].hadRow)
	}
	c.AddProof(evidence.Proxies, "", &w.hasClient)
	c.AddProof(evidence.Hosts, "", &w.hasHost)
	c.AddProof(evidence.RejectedTokens, "", &w.hasValidToken)
	return c
}

func (r *watchedRule) counts(p *spec.Policy, rule *spec.Rule) evidence.Rule {
	c := evidence.Rule{By: map[string]uint64{}, Denied: r.denied.Load(), WouldDeny: r.wouldDeny.Load()}
	add := func(key string, counter *atomic.Uint64) {
		if n := counter.Load(); n > 0 {
			c.By[key] += n
		}
	}
	for i, by := range rule.Alternatives {
		key := p.Identity.KeyText(by.Parts)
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

// FindingsOfOne returns what the only request of w shows, unless the policy's traffic proves otherwise. traffic may be nil.
// It leaves out what only many requests can show.
func (w *Watch) FindingsOfOne(p *spec.Policy, traffic *Watch) []findings.Finding {
	w.hasHost.SettleIf(true) // whoever sends one request has chosen its host
	counts := w.Counts(p)
	if traffic != nil {
		counts = evidence.Merge(counts, traffic.Counts(p).AsBackground())
	}
	return slices.DeleteFunc(findings.Find(&w.outline, counts, 1), func(f findings.Finding) bool {
		return f.Kind == findings.OfAddress || f.Kind == findings.OfExemption || f.Kind == findings.OfTable || f.Kind == findings.OfHeader
	})
}
