package envoyrls

import "sync"

// Envoy sends the same call for a cost that it asks for before a request, and for one that it reports after the
// response. If the first kind is denied, the request is not served. The second kind is due whatever the answer is.
//
// Only earlier calls tell them apart: Envoy AI Gateway admits a request with 0 hits, and then reports its cost. So a charge
// is taken for a report if its rule has admitted a request that still lacks one. That affects only the records, and never
// a decision. Without such a request, the hits of a denied charge are recorded as assumed.

// maxAdmitted bounds the requests that await their charge under one rule. Those that fail never get one.
const maxAdmitted = 1000

// admitted counts the requests that this door has allowed with 0 hits, less the charges since. The zero value is ready,
// and safe for concurrent use.
type admitted struct {
	mu     sync.Mutex
	byRule map[ruleID]int
}

type ruleID struct{ policy, rule string }

func (a *admitted) add(rule ruleID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byRule == nil {
		a.byRule = map[ruleID]int{}
	}
	a.byRule[rule] = min(a.byRule[rule]+1, maxAdmitted)
}

// take reports whether a request has awaited a charge.
func (a *admitted) take(rule ruleID) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.byRule[rule] == 0 {
		return false
	}
	a.byRule[rule]--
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
func (c *call) followsResponse(requests *admitted) (follows bool) {
	for i := range c.requests {
		if rule, ok := c.ruleOf(i); ok && c.isCharge(i) && requests.take(rule) {
			follows = true
		}
	}
	return follows
}

// noteAdmitted notes the descriptors of an allowed call whose cost will follow.
func (c *call) noteAdmitted(requests *admitted) {
	for i := range c.requests {
		if rule, ok := c.ruleOf(i); ok && c.hits[i] == 0 {
			requests.add(rule)
		}
	}
}
