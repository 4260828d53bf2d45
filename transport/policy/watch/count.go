package watch

import (
	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// This file counts the requests that have happened. A status is that of the application's response, or 0 if there is none or
// the integration does not see it.

// A Coverage says how a policy concerns a request. A request with several plans has the highest of theirs.
type Coverage uint8

const (
	NoRule    Coverage = iota
	Exempt             // by the policy's `exempt`
	UnderRule          // a rule matches, even if it does not limit the request
)

// CountRequest adds a request to the totals.
func (w *Watch) CountRequest(coverage Coverage, status int) {
	w.requests.Add(1)
	switch coverage {
	case NoRule:
		w.noRule.Add(1)
	case Exempt:
		w.exempt.Add(1)
	case UnderRule:
	}
	if evidence.IsUnserved(status) {
		w.unserved.Add(1)
	}
}

// CountEvidence adds what the attributes of a request prove, and the notes in s, which it empties. So it comes after the
// counts of the rules, which add notes.
func (w *Watch) CountEvidence(l *callers.Lookup, s *Sample, status int) {
	for i := range w.attributes {
		a := &w.attributes[i]
		a.wasPresent.SettleIf(a.isVerified && l.Values[a.index].State == request.Present)
	}
	for i := range w.tables {
		w.tables[i].hadRow.SettleIf(l.TablesWithRow.Has(w.tables[i].index))
	}
	w.hasValidToken.SettleIf(l.TokenSoFar() == jwt.Valid)
	if s.notes.Weight > 0 {
		w.addSample(s, status)
	}
}

func (w *Watch) addSample(s *Sample, status int) {
	defer s.Reset()
	for _, p := range s.proofs {
		p.Add(&s.notes, status)
	}
	w.collector.Add(&s.notes, status)
}

// CountKey adds a request that a rule has counted. by points into the rule's Alternatives.
func (w *Watch) CountKey(rule *spec.Rule, by *callers.Alternative, isUnreadable bool) {
	r := &w.rules[rule.Index]
	for i := range r.byKey {
		if by == &rule.Alternatives[i] && !isUnreadable {
			r.byKey[i].Add(1)
			return
		}
	}
	r.unreadable.Add(1)
}

// CountResponse adds the response to a request that a rule has counted, if the rule has outcomes.
func (w *Watch) CountResponse(rule *spec.Rule, s *Sample, status int) {
	if len(rule.Outcomes.Statuses) == 0 || status == 0 || status == grpcstatus.ClientClosed {
		return
	}
	r := &w.rules[rule.Index]
	r.responses.Add(1)
	if rule.Outcomes.Count(status) {
		r.countedResponses.Add(1)
	}
	if s.notes.Weight > 0 {
		s.noteStatus(rule, r, status)
	}
}

// CountKeyless adds a request that matches a rule, but has none of its keys.
func (w *Watch) CountKeyless(rule *spec.Rule, s *Sample) {
	w.rules[rule.Index].withoutKey.Add(1)
	if s.notes.Weight > 0 {
		s.notes.Add(evidence.Keyless, rule.Name, nil)
	}
}

// CountUnlimited adds a request that a rule, or one of its overrides, does not limit.
func (w *Watch) CountUnlimited(rule *spec.Rule) { w.rules[rule.Index].unlimited.Add(1) }

// CountDenied adds a request that a rule has denied.
func (w *Watch) CountDenied(rule *spec.Rule) { w.rules[rule.Index].denied.Add(1) }

// CountWouldDeny adds a request that a shadow rule would have denied.
func (w *Watch) CountWouldDeny(rule *spec.Rule) { w.rules[rule.Index].wouldDeny.Add(1) }
