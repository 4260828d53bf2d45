package rls

import (
	"maps"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Envoy sends the same call for a cost that it asks for before a request, and for one that it reports after the
// response. If the first kind is denied, the request is not served. The second kind is due whatever the answer is.
//
// Without a quota_mode, only other calls tell them apart: Envoy AI Gateway admits a request with a peek, which has 0 hits, and then reports its
// cost. The two often reach different nodes, so they cannot be paired. A charge is taken for a report if its rule has had
// enough peeks lately. That affects only the records, and never a decision. Otherwise the hits of a denied charge are
// recorded as assumed.

const (
	// peekMemory is how long a peek shows that the costs of its rule follow the response.
	peekMemory = time.Hour
	// chargesPerPeek allows for a node that gets more than its share of the charges. Without a bound, one request that
	// costs 0 in advance would hide all denials of its rule.
	chargesPerPeek = 10
)

// recentPeeks has the peeks of each rule at this door. The zero value is ready, and safe for concurrent use.
type recentPeeks struct {
	mu     sync.Mutex
	byRule map[ruleID]rulePeeks
}

type ruleID struct{ policy, rule string }

type rulePeeks struct {
	last        bucket.Instant
	chargesLeft int64 // that they still explain
}

func (r rulePeeks) isExpired(now bucket.Instant) bool { return now.Sub(r.last) > peekMemory }

func (p *recentPeeks) add(rule ruleID, now bucket.Instant) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byRule == nil {
		p.byRule = map[ruleID]rulePeeks{}
	}
	if known, isKnown := p.byRule[rule]; !isKnown || known.isExpired(now) { // a reload may have removed other rules
		maps.DeleteFunc(p.byRule, func(_ ruleID, r rulePeeks) bool { return r.isExpired(now) })
	}
	p.byRule[rule] = rulePeeks{last: now, chargesLeft: p.byRule[rule].chargesLeft + chargesPerPeek}
}

// takeCharge reports whether the peeks of a rule explain one more charge.
func (p *recentPeeks) takeCharge(rule ruleID, now bucket.Instant) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	peeks := p.byRule[rule]
	if peeks.chargesLeft == 0 || peeks.isExpired(now) {
		return false
	}
	peeks.chargesLeft--
	p.byRule[rule] = peeks
	return true
}

// ruleOf returns the first rule that counts descriptor i, if there is any.
func (c *call) ruleOf(i int) (rule ruleID, ok bool) {
	checks := c.plans[i].Checks
	if len(checks) == 0 {
		return ruleID{}, false
	}
	return ruleID{checks[0].Limits[0].Policy, checks[0].Limits[0].Rule}, true
}

// followsResponse reports whether the call has the cost of a request that was admitted before.
func (c *call) followsResponse(peeks *recentPeeks) bool {
	for i := range c.requests {
		if rule, ok := c.ruleOf(i); ok && c.isCharge(i) && peeks.takeCharge(rule, c.gate.Clock.Now()) {
			return true
		}
	}
	return false
}

func (c *call) notePeeks(peeks *recentPeeks) {
	for i := range c.requests {
		if rule, ok := c.ruleOf(i); ok && c.hits[i] == 0 {
			peeks.add(rule, c.gate.Clock.Now())
		}
	}
}
