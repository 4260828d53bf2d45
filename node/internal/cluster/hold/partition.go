package hold

import (
	"math/bits"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// A partition is what the machine knows of one partition. What only one state needs is in the
// struct of that state. It is zero in all others: the become… functions (become.go) see to that.
type partition struct {
	state        State
	routeChanged bool // the partition is in Machine.routesNoted

	hold Hold // the highest hold known to be installed; it never gets lower
	// floor is the highest epoch seen in any message. It is never below hold.Epoch. A handoff below
	// it is refused, and a claim must go above it.
	floor   uint64
	replica string // the member that has the holder's complete copy, as far as this node knows
	unheld  bool   // a serving member has said that it knows no holder

	holder        // StateHeld, StateFrozen
	replicaState  // StateCopy, StateReturning
	pendingReturn // StateReturning

	// This node as a voter (vote.go).
	promise  promise
	released released

	// This node as a claimer (claim.go).
	claim       *claim        // this node's round, nil if there is none
	nextClaimAt time.Duration // no new round before
	// rounds in a row that were won, but without a word from a member that may have the newest copy
	silentRounds int
	// A round found the holder foundHold alive. No new round begins against it until foundUntil.
	foundHold  Hold
	foundUntil time.Duration
}

// A holder is what a node knows of a partition that it holds.
type holder struct {
	unsure     bool                 // it must ask the others before it decides: it was paused or deaf
	needsRound bool                 // it is unsure, and a Confirm is not enough
	generation table.GenerationName // that it writes into
	heldSince  time.Duration        // when this node got the hold
	// when a part of the lines was last claimed, 0: never. Some hits may be missing since then
	claimedAt     time.Duration
	replicas      []*replication // at most Config.Copies. The first one gets the partition if it is handed over
	staleReplicas []string       // members with older copies, kept until the replicas have everything

	mayLease         bool            // the partition is to stay here, so this node may lend hits of it
	leasesReturnedAt time.Duration   // no handoff before: what this node lent is not back yet
	refusedUntil     time.Duration   // no handoff before: the last one was refused
	handoffDue       bool            // the handoff is ready, and waits only for other handoffs or for loans
	handoff          *pendingHandoff // not nil exactly in StateFrozen
}

// A replicaState says which lines of another holder this node has.
type replicaState struct {
	version       Version
	fromBatch     uint64        // number of the Copies that the copy is from; 0: from none
	hasOwnEntries bool          // it has lines that were spent or restored here; the next holder must get them too
	orphanedAt    time.Duration // when this node heard that the next holder has another replica; 0: it has not
}

// holding reports whether this node has the hold of the partition. It may still be unsure, or hand
// the partition over.
func (p *partition) holding() bool { return p.state == StateHeld || p.state == StateFrozen }

// hasVersion reports whether this node's copy includes the version base, so that changes since then
// can be added.
func (p *partition) hasVersion(base Version) bool {
	return p.state == StateReplica && p.version.Epoch == base.Epoch && p.version.StartID == base.StartID && p.version.Seq >= base.Seq
}

// markRouteChanged has Step emit RouteChanged for the partition.
func (m *Machine) markRouteChanged(i int) {
	m.holdsChanged = true
	if p := &m.partitions[i]; !p.routeChanged {
		p.routeChanged = true
		m.changedRoutes = append(m.changedRoutes, i)
	}
}

// needTimers has runTimers look at the partition until nothing in it waits for a time.
func (m *Machine) needTimers(i int) { m.timersNeeded[i/64] |= 1 << (i % 64) }

// needsTimers reports whether something in the partition waits for a time.
func (p *partition) needsTimers() bool {
	return p.claim != nil || p.promise.probe != 0 || p.handoff != nil || p.handoffDue || p.unsure || p.state == StateReturning
}

// HasTimers reports whether something may have to happen before the next tick. While it does, node
// sends a RunTimers event every 2 ms.
func (m *Machine) HasTimers() bool {
	for _, set := range m.timersNeeded {
		if set != 0 {
			return true
		}
	}
	return false
}

// runTimers does what is due in all partitions.
func (m *Machine) runTimers() {
	m.endConfirmIfSettled()
	rounds := 0
	for w := range m.timersNeeded {
		for set := m.timersNeeded[w]; set != 0; set &= set - 1 {
			i := w*64 + bits.TrailingZeros64(set)
			m.runTimersOf(i)
			if m.partitions[i].claim != nil {
				rounds++
			}
			if !m.partitions[i].needsTimers() {
				m.timersNeeded[w] &^= 1 << (i % 64)
			}
		}
	}
	m.rounds = rounds
}

func (m *Machine) runTimersOf(i int) {
	p := &m.partitions[i]
	if p.claim != nil {
		m.runClaimTimers(i)
	}
	if p.promise.probe != 0 && m.now >= m.probeDeadline(p.promise.request.Target.Holder, p.promise.madeAt) {
		m.endProbe(i, VerdictPromise, "")
	}
	if p.handoff != nil && p.claim == nil {
		m.runHandoffTimers(i)
	}
	if p.handoffDue && m.now >= p.leasesReturnedAt && m.handoffs < maxHandoffs*m.window() {
		m.handOver(i)
	}
	switch {
	case p.unsure && !p.needsRound:
		m.confirm()
	case p.unsure && p.claim == nil && m.now >= p.nextClaimAt:
		m.startBackgroundClaim(i)
	}
	if p.state == StateReturning {
		m.sendReturn(i)
	}
}
