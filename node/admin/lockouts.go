package admin

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A lockoutResult is the outcome of ending a subject's lockouts.
type lockoutResult struct {
	ended     []transport.Check
	exhausted []transport.Check // their lockout has ended, but nothing remains of the limit
	unknown   []transport.Check // the holder did not respond
	refused   []transport.Check // the holder's release cannot end a lockout without a reset
}

// found reports whether there was a lockout, or may have been one.
func (r *lockoutResult) found() bool { return len(r.ended)+len(r.unknown)+len(r.refused) > 0 }

// endLockouts ends the lockouts under some limits, and leaves their counters as they are.
func (a *api) endLockouts(peeks []transport.Check, terms policy.RuleTerms) (result lockoutResult) {
	peeks = slices.DeleteFunc(slices.Clone(peeks), func(c transport.Check) bool { return !c.Limits[0].LocksOut() })
	var locked []transport.Check
	for i, d := range a.peekForLockouts(withLowestQuotas(peeks, terms)) {
		switch {
		case d.Via == transport.ViaUnavailable:
			result.unknown = append(result.unknown, peeks[i])
		case d.LockedOut:
			locked = append(locked, peeks[i])
		}
	}
	if len(locked) == 0 {
		return result
	}
	a.Store.EndLockouts(locked)
	for i, d := range a.peekForLockouts(locked) {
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
	return result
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

func (a *api) peekForLockouts(peeks []transport.Check) []transport.Decision {
	return transport.Peek(a.Node, peeks, time.Now().Add(transport.DefaultTimeout))
}

// raisedBy returns the peeks whose limit an override raises. What was a violation under
// the old limit is none under the new one.
func raisedBy(override *Record, peeks []transport.Check) []transport.Check {
	if override.IsUnlimited() {
		return peeks
	}
	limits, _ := override.ParseLimits() // the store rejects an invalid override
	return slices.DeleteFunc(peeks, func(c transport.Check) bool {
		old := &c.Limits[0]
		return !slices.ContainsFunc(limits, func(l bucket.Limit) bool {
			l = policy.Override(c.Limits, l)
			return l.Window == old.Window && l.Algorithm == old.Algorithm && l.Unit == old.Unit && l.Most() > old.Most()
		})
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
