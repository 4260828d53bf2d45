package hold

import "time"

// A holder grants leases to other nodes (package lease). Unused hits are returned to the same hold
// that granted them, and would be lost after a handoff. The holder therefore stops granting leases
// before a handoff, and waits until all have been returned:
//
//	home is here: may lease ──home moves, or this node leaves──▶ grants none ──LeaseTerm + LeaseReturnTime──▶ may hand off
//	      ▲                                                          │
//	      └───────────────────home is here again─────────────────────┘
//
// This wait is sufficient. A lease's term starts when the lessee sends its request, and the holder
// reads its route later than that. So the last lease expires at most LeaseTerm after the route
// changed. The lessee looks for expired leases on each tick, and returns the remainder at once. A
// lessee that was paused drops its leases.
//
// The wait overlaps with the full sync that a handoff needs anyway, and a joining member is in the
// ring before it may hold anything. So a join takes no longer, while a leave takes longer by this
// time. The cost is that every check of the partition goes to the holder while the home is still
// starting or has no capacity.

// updateLeasing allows leases on the partition only while it is to stay on this node. Call it
// whenever that may have changed.
func (m *Machine) updateLeasing(i int) {
	p := &m.partitions[i]
	if !p.holding() {
		return
	}
	stays := m.staysHere(i)
	if p.mayLease && !stays {
		p.leasesReturnedAt = m.leaseReturnDeadline()
	}
	p.mayLease = stays
}

// leaseReturnDeadline returns the time by which all leases granted so far have been returned.
func (m *Machine) leaseReturnDeadline() time.Duration {
	if m.cfg.LeaseTerm == 0 || !m.ruleEnabled(RuleAwaitLeases) {
		return 0
	}
	return m.now + m.cfg.LeaseTerm + m.timers.LeaseReturnTime
}
