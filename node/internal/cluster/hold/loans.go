package hold

import "time"

// A holder lends hits to other nodes (package lease). Unused hits go back to the very hold that
// granted them. After a handoff they would be lost. So the holder stops lending before a handoff,
// and waits until everything is back:
//
//	home is here: may lend ──home is another, or this node leaves──▶ lends nothing ──LoanTerm + LoanReturnTime──▶ may hand over
//	      ▲                                                               │
//	      └──────────────────────home is here again───────────────────────┘
//
// This wait is long enough. A loan's term counts from the moment when the borrower sent its
// request, and the holder reads its route later than that. So the last loan ends LoanTerm after the
// route changed, at the latest. The borrower looks for ended loans with each tick, and returns the
// rest at once. A borrower that was paused drops its loans.
//
// The wait runs beside the copying that a handoff needs anyway, and a joining member is in the ring
// before it may hold anything. So a join takes no longer. A leave takes longer by this time. The
// price: while the home is still starting, or has no room, every check of the partition goes to the
// holder.

// updateLeasing decides whether this node may lend from the partition: only while the partition is
// to stay here. Call it whenever that may have changed.
func (m *Machine) updateLeasing(i int) {
	p := &m.partitions[i]
	if !p.holding() {
		return
	}
	stays := m.home(i) == m.self.Name && !m.leaving
	if p.mayLease && !stays {
		p.leasesReturnedAt = m.leaseReturnDeadline()
	}
	p.mayLease = stays
}

// leaseReturnDeadline returns the time when everything lent up to now is back.
func (m *Machine) leaseReturnDeadline() time.Duration {
	if m.cfg.LeaseTerm == 0 || !m.ruleEnabled(RuleAwaitLeases) {
		return 0
	}
	return m.now + m.cfg.LeaseTerm + m.timers.LeaseReturnTime
}
