package ledger

// This file has the known faults of Stint, for which the manual has no exception. Each function
// takes one case out of the audit. Remove it with the fix.

// mayRemoveLaterHits reports whether a reset reached one of two sides. The merge then also removes the hits
// that the other has admitted since.
func (a *audit) mayRemoveLaterHits(reset event, r *rule, e *entry) bool {
	w := route{node: reset.Node, holder: a.life(r, e).holder, overClient: true, from: reset.At.duration(), until: a.appliedBy(reset)}
	return a.has(partition, deaf, stall) && a.meetsFailover(w) && a.meetsAnyFault(e.sent, e.sent)
}
