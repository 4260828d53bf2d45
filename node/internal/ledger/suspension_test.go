package ledger

import (
	"slices"
	"time"
)

// This file has the operator's commands that keep limits from denying. They excuse a counter for what it
// lacks. They excuse no usage report, no leaked slot and no cut stream.

// suspendLimits starts shadow mode or makes a user unlimited, shortly before or after a request.
func (g generator) suspendLimits(s *scenario) {
	if len(s.Sockets) > 0 {
		return // the audit of messages knows only enforced rules
	}
	q := pick(g, s.Requests...)
	s.Events = append(s.Events, event{
		At:   max(q.At+millis(g.between(-400, 50)), 0),
		Verb: pick(g, shadow, shadow, unlimited),
		Node: g.IntN(s.Nodes),
		User: q.User,
		For:  millis(g.between(300, 2500)),
	})
}

// suspends reports whether an event applies to the rule for a request, at some time.
func (v *event) suspends(r *rule, e *entry) bool {
	return r.Item == nil && (v.Verb == shadow || (v.Verb == unlimited && r.Key == "user" && v.User == e.User))
}

// mayBeSuspended reports whether a rule may have been suspended at some moment of a request.
func (a *audit) mayBeSuspended(r *rule, e *entry) bool {
	return slices.ContainsFunc(a.Events, func(v event) bool {
		return v.suspends(r, e) && v.At.duration() <= e.lastMoment()+messageTime && e.sent <= a.appliedBy(v)+v.For.duration()
	})
}

// isSuspended reports whether a rule was suspended from before a request until its verdict.
func (a *audit) isSuspended(r *rule, e *entry) bool {
	return slices.ContainsFunc(a.Events, func(v event) bool {
		var cached time.Duration
		if e.Door == clientDoor {
			cached = cacheTime
		}
		return v.suspends(r, e) && a.appliedBy(v)+cached < e.sent && e.ended < (v.At+v.For).duration()
	})
}

// counted returns what a request has added to the counter of a rule.
func (a *audit) counted(r *rule, e *entry) span {
	cost := a.countedIfEnforced(r, e)
	if !a.mayBeSuspended(r, e) {
		return cost
	}
	if e.Door == clientDoor { // the nodes override each of its checks anew, so a reservation may stay unsettled
		cost.high = max(cost.high, r.reserved())
	}
	return span{0, cost.high}
}
