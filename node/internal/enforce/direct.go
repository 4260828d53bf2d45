package enforce

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// A program may send checks directly, and refund or settle them later, perhaps at another node. No
// node then sees a whole request. Each check is recorded as a request when it is decided, and what
// follows is a signed correction. The checks of the check API are such checks. The proxy and
// the middleware see whole requests, and make no corrections, also over the Go client.

// recordDirect records the checks of a caller that keeps no record itself.
func (s *Checker) recordDirect(r *transport.Request) {
	if r.Undo {
		s.recordUndo(r.Checks)
		return
	}
	record := lifetime.Record{Scope: lifetime.Batch, Ending: lifetime.Admitted, Checks: r.Checks, Decisions: r.Decisions}
	if r.Waits {
		record.Checks, record.Decisions = nil, nil
		for i, d := range r.Decisions {
			if d.Allowed {
				record.Checks, record.Decisions = append(record.Checks, r.Checks[i]), append(record.Decisions, d)
			}
		}
	}
	s.Record(&record)
}

// recordUndo takes requests out of the usage, for the rollback of a denied request.
func (s *Checker) recordUndo(refunds []transport.Check) {
	for i := range refunds {
		if c := &refunds[i]; c.IsRefund() {
			s.recordCorrection(c, usage.Decision{Undone: true, Hits: max(c.Hits, -c.Hits)})
			s.usage.CountRequests(usage.Requests{Allowed: -1})
		}
	}
}

// isCorrection reports whether a check changes the cost of earlier ones.
func isCorrection(c *transport.Check) bool { return c.Op == bucket.Settle || c.IsRefund() }

// recordCorrection adds a correction to each rule of a check.
func (s *Checker) recordCorrection(c *transport.Check, correction usage.Decision) {
	if correction.Hits == 0 && correction.Estimated == 0 && !correction.Undone {
		return
	}
	correction.Key, correction.Corrects = s.shownKey(c), true
	correction.Columns = c.Columns
	for k := range c.Limits {
		if k == 0 || !sameRule(&c.Limits[k-1], &c.Limits[k]) {
			correction.Rule, correction.IsRepeat = ruleOf(&c.Limits[k]), k > 0
			correction.Calendar = calendarOf(firstRuleLimits(c.Limits[k:]))
			ofRule := correction
			dropForeignAssumption(&ofRule)
			s.usage.Add(&ofRule)
		}
	}
}

// correctionOf returns by how many hits a settlement or a refund changed the cost.
func (s *Checker) correctionOf(c *transport.Check, d *transport.Decision) (a usage.Decision) {
	replaced, isKnown := d.Replaced()
	if c.Op == bucket.Settle && !d.Repeat && slices.ContainsFunc(c.Limits, countsHits) {
		a.Estimated = -replaced
	}
	switch {
	case c.Op != bucket.Settle:
		a.Hits = -replaced
	case c.Hits == bucket.AsReserved || d.Repeat:
	case isKnown:
		a.Hits = c.Hits - replaced
	case !slices.ContainsFunc(c.Limits, countsHits):
		if d.Settled && c.Hits == 0 && c.Refundable == bucket.RefundableAll {
			a.Hits = -1 // an outcome that does not count, under limits on requests
		}
	case d.Settled || d.Via == transport.ViaUnavailable || s.ExpectsMerges():
		// No node has said what was reserved, or the reservation may be at another holder.
		// Otherwise a settlement that finds no reservation is no gap: it changes no quota, and an
		// expired reservation stays an estimate.
		a.Hits, a.IsUnknown = max(c.Hits, 1), true
	}
	return a
}

func countsHits(l transport.Limit) bool { return l.Unit == bucket.Hits }
