package command

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A lockoutResult is the outcome of ending a subject's lockouts.
type lockoutResult struct {
	locked    []transport.Check // before the change
	ended     []transport.Check
	exhausted []transport.Check // their lockout has ended, but nothing remains of the limit
	unknown   []transport.Check // the holder did not respond
	refused   []transport.Check // the holder's release cannot end a lockout without a reset
	// isPossible reports that one of the limits can lock out.
	isPossible bool
	// skipped says which callers of a group were not looked at, or is "".
	skipped string
}

// found reports whether there was a lockout, or may have been one.
func (r *lockoutResult) found() bool { return len(r.ended)+len(r.unknown)+len(r.refused) > 0 }

// findLockable returns the callers of a subject that may be locked out. named are the limits in the request.
func (st *State) findLockable(s *subject, o *request, named []transport.Limit) *group {
	limits := slices.DeleteFunc(s.groupLimits(o), func(l transport.Limit) bool { return !l.LocksOut() })
	return st.findGroup(s, append(limits, named...))
}

// findLockouts adds the peeks that are locked out to result.locked.
func (st *State) findLockouts(peeks []transport.Check, terms policy.RuleTerms, result *lockoutResult) {
	peeks = slices.DeleteFunc(slices.Clone(peeks), func(c transport.Check) bool { return !c.Limits[0].LocksOut() })
	result.isPossible = result.isPossible || len(peeks) > 0
	for i, d := range st.Peek(withLowestQuotas(peeks, terms)) {
		switch {
		case d.Via == transport.ViaUnavailable:
			result.unknown = append(result.unknown, peeks[i])
		case d.LockedOut:
			result.locked = append(result.locked, peeks[i])
		}
	}
}

// endLockouts ends the lockouts that were found, and leaves their counters as they are.
func (x *Executor) endLockouts(result *lockoutResult) {
	locked := result.locked
	if len(locked) == 0 {
		return
	}
	x.Writer.EndLockouts(locked)
	for i, d := range x.Peek(locked) {
		switch {
		case d.Via == transport.ViaUnavailable:
			result.unknown = append(result.unknown, locked[i])
		case d.LockedOut:
			result.refused = append(result.refused, locked[i])
		case !d.Allowed:
			result.exhausted = append(result.exhausted, locked[i])
			fallthrough
		default:
			result.ended = append(result.ended, locked[i])
		}
	}
}

// lockoutsToUnblock finds all lockouts of a subject.
func (st *State) lockoutsToUnblock(s *subject, o *request, named []transport.Limit) (result lockoutResult) {
	g := st.findLockable(s, o, named)
	for batch := range g.batches() {
		sent := st.peeksUnder(batch, named)
		if len(named) == 0 {
			sent = st.sentCounters(batch)
		}
		peeks := append(st.limitsOf(batch, o), withAnyLockouts(sent)...)
		st.findLockouts(peeks, batch.Terms, &result)
	}
	result.skipped = g.failure()
	return result
}

// lockoutsToRaise finds the lockouts of the limits that an override raises. Call it before the
// override is stored.
func (st *State) lockoutsToRaise(s *subject, o *request, override *overrides.Record) (result lockoutResult) {
	isLeft := func(c transport.Check) bool {
		isDerived := slices.ContainsFunc(s.Derived, func(d transport.Check) bool { return bytes.Equal(d.Key, c.Key) })
		isSkipped := override.Skips(&c.Limits[0], st.Policies)
		return isDerived || isSkipped || !o.selects(s, &c.Limits[0])
	}
	g := st.findLockable(s, o, nil)
	for batch := range g.batches() {
		peeks := st.limitsOf(batch, o)
		if o.allowsDirect(s) {
			peeks = append(peeks, withAnyLockouts(st.sentPeeks(batch))...)
		}
		st.findLockouts(raisedBy(override, slices.DeleteFunc(peeks, isLeft)), batch.Terms, &result)
	}
	result.skipped = g.failure()
	return result
}

// report completes the response to a change that is stored. It fails if a lockout is known to be left.
func (r *lockoutResult) report(response *adminapi.ChangeResult, notes ...string) (*adminapi.ChangeResult, error) {
	e := &response.Effect
	e.Add(notes...)
	e.Add(r.failure())
	if len(r.refused) > 0 {
		return nil, ConflictError("the change is active, but incomplete: " + e.Note())
	}
	if r.skipped != "" {
		e.Add("some callers may stay locked out: " + r.skipped)
	}
	response.Note = e.Note()
	return response, nil
}

// withLowestQuotas lowers each limit that depends on the request. A lockout is not visible under a
// higher limit than the one that was exceeded.
func withLowestQuotas(peeks []transport.Check, terms policy.RuleTerms) []transport.Check {
	peeks = slices.Clone(peeks)
	for i := range peeks {
		if terms.Of(&peeks[i]).DependsOn != "" {
			lowest := peeks[i].Limits[0]
			lowest.Count, lowest.Burst = 1, min(lowest.Burst, 1)
			peeks[i].Limits = []transport.Limit{lowest}
		}
	}
	return peeks
}

// raisedBy returns the peeks whose limit an override raises. What was a violation under
// the old limit is none under the new one.
func raisedBy(override *overrides.Record, peeks []transport.Check) []transport.Check {
	if override.IsUnlimited() {
		return peeks
	}
	limits, _ := override.ParseLimits() // the store rejects an invalid override
	return slices.DeleteFunc(peeks, func(c transport.Check) bool {
		old := &c.Limits[0]
		for i, l := range limits {
			l = policy.Override(c.Limits, policy.Continuing(c.Limits, l, override.Limits[i]))
			if l.Window == old.Window && l.Algorithm == old.Algorithm && l.Unit == old.Unit && l.Max() > old.Max() {
				return false
			}
		}
		return true
	})
}

// failure says which lockouts may continue, or "".
func (r *lockoutResult) failure() string {
	switch {
	case len(r.unknown) > 0:
		return fmt.Sprintf("the lockout of %s may still be active because its holder did not respond: try again",
			keysOf(r.unknown))
	case len(r.refused) > 0:
		return fmt.Sprintf("the lockout of %s is still active, or has begun again: "+
			"stint reset ends it, and clears the counters too", keysOf(r.refused))
	}
	return ""
}

// warning says which callers will be locked out again, or "".
func (r *lockoutResult) warning() string {
	if len(r.exhausted) == 0 {
		return ""
	}
	return fmt.Sprintf("%s has used up %s, so its next request starts a new lockout: raise the limit, or run stint reset",
		withoutRule(r.exhausted[0].Key), r.exhausted[0].Limits[0].Text)
}

func keysOf(checks []transport.Check) string {
	return strings.Join(firstDistinct(checks, func(c transport.Check) string { return withoutRule(c.Key) }), ", ")
}
