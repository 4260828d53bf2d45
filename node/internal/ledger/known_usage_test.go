package ledger

import "slices"

// This file has the requests whose usage Stint is known to book wrongly. Remove it with the fix.

// isBookedByCheck reports whether the nodes book each check of an account's requests, and not one record. A
// request can take several, so the report has only a lower bound.
func (a *audit) isBookedByCheck(c *account) bool {
	isDecidedTwice := a.mayDrain(c) || (c.Item != nil && c.Item.CountsDown)
	return isDecidedTwice || slices.ContainsFunc(c.entries, (*entry).hasNoRecord)
}

func (e *entry) hasNoRecord() bool { return e.Door == clientDoor || e.Door == wrappedDoor }

// mayLeaveUnsettled reports whether the settlement of such a request may have missed its reservation, which
// the report names as a gap.
func (a *audit) mayLeaveUnsettled() bool {
	return slices.ContainsFunc(a.entries, func(e *entry) bool { return e.hasNoRecord() && a.meetsAnyFault(e.sent, e.lastMoment()) })
}
