package ledger

import (
	"fmt"
	"net/http"
)

// This file says what the manual charges for an entry of the ledger.

// A span is a number that the ledger knows only within bounds.
type span struct{ low, high int }

func exactly(n int) span { return span{n, n} }

func (s span) plus(o span) span { return span{s.low + o.low, s.high + o.high} }

func (s span) or(o span) span { return span{min(s.low, o.low), max(s.high, o.high)} }

func (s span) has(n int) bool { return s.low <= n && n <= s.high }

func (s span) String() string {
	if s.low == s.high {
		return fmt.Sprint(s.low)
	}
	return fmt.Sprintf("%d to %d", s.low, s.high)
}

func (e *entry) wasDenied() bool { return !e.wasServed && e.status == http.StatusTooManyRequests }

// isUnknown reports whether the client left before anyone saw a verdict.
func (e *entry) isUnknown() bool { return !e.wasServed && e.status == 0 }

// allowed returns 1 if Stint allowed the request, even if the backend was down.
func (a *audit) allowed(e *entry) span {
	switch {
	case e.wasServed:
		return exactly(1)
	case a.failedClosed(e):
		return span{0, 1} // an outage of the backend has the same status
	case e.isUnknown() || a.mayBeBlocked(e): // a block can end a request on its way to the backend
		return span{0, 1}
	case e.wasDenied():
		return exactly(0)
	}
	return exactly(1)
}

// reserved returns what a request holds under the rule until its response.
func (r *rule) reserved() int {
	if r.NoReserve {
		return 0
	}
	if r.Item != nil {
		return r.Item.Hits
	}
	if r.BySize {
		return maxBody + 1
	}
	return max(r.Estimate, 1)
}

// answered returns the cost of a request with a response. cost is 0 if that reports none.
func (r *rule) answered(status, cost int) int {
	switch {
	case r.Outcome != 0 && r.Outcome != status:
		return 0
	case r.BySize:
		return uploadSize
	case r.Item != nil:
		return r.Item.Hits
	case r.Estimate > 0 && cost > 0:
		return cost
	case r.Estimate > 0 && status >= 500 && r.Outcome == 0:
		return 0
	}
	return max(r.Estimate, 1)
}

// cost returns the final cost of a request under a rule.
func (a *audit) cost(r *rule, e *entry) span {
	abandoned := exactly(r.reserved())
	if r.BySize && e.wasServed && e.ClientLeaves == beforeResponse && e.Door != envoyDoor { // Envoy gives the size only with a response
		abandoned = exactly(uploadSize) // the backend has read it
	} else if r.BySize {
		abandoned.high = uploadSize
	}
	// Without the report of its response's start, a ticket's node takes the client to have left before.
	mayLoseStart := e.ClientLeaves != "" && a.mayLoseReport(e)
	if ((e.Door.isMiddleware() && e.ClientLeaves == atAnyTime) || mayLoseStart) && r.Estimate > 0 && e.Cost > 0 {
		// It counts whatever its status, and the middleware still sees the cost that the handler reports.
		abandoned = abandoned.or(exactly(e.Cost))
	}
	answered := exactly(r.answered(e.Status, e.Cost))
	if e.BackendFails == beforeResponse {
		answered = exactly(r.answered(http.StatusBadGateway, 0))
	}
	switch {
	case a.diedWithNode(e) && !e.wasServed:
		return exactly(0).or(abandoned)
	case a.failedClosed(e):
		return exactly(0)
	case !e.wasServed && a.allowed(e).low != a.allowed(e).high:
		return exactly(0).or(abandoned)
	case !e.wasServed:
		return exactly(0)
	case a.diedWithNode(e):
		return answered.or(abandoned).or(exactly(r.reserved()))
	case e.ClientLeaves == beforeResponse:
		return abandoned
	case e.wasCanceled && e.ClientLeaves == "": // nothing but a block does that
		return abandoned
	case e.ClientLeaves == atAnyTime && e.status == 0, a.mayBeBlocked(e) && !e.complete, a.mayBeBlocked(e) && e.status != e.Status:
		return answered.or(abandoned)
	case mayLoseStart:
		return answered.or(abandoned)
	case a.mayBeBlocked(e) && e.Door.isMiddleware(): // the block may come between its last work and its response
		return answered.or(abandoned)
	}
	return answered
}

// estimated returns how many of an account's hits no response has reported.
func (a *audit) estimated(c *account) (hits span) {
	for _, e := range c.entries {
		switch cost := a.cost(c.rule, e); {
		case c.BySize && e.Door == envoyDoor && e.ClientLeaves == beforeResponse:
			hits = hits.plus(cost)
		case c.BySize && e.Door == envoyDoor && !e.complete:
			hits = hits.plus(exactly(0).or(cost))
		case c.Estimate == 0:
		case a.mayBeUnreported(e):
			hits = hits.plus(exactly(0).or(cost))
		case e.Cost == 0:
			hits = hits.plus(cost)
		case e.ClientLeaves != "" || e.BackendFails != "" || a.mayBeBlocked(e):
			hits = hits.plus(exactly(0).or(cost))
		}
	}
	return hits
}
