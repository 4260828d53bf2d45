package hold

import (
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// A partition is the machine's state for one partition. Fields that only one state needs are in the
// struct of that state, which transition.go zeroes in all other states. README.md defines the terms
// of the protocol, such as hold, epoch and round.
type partition struct {
	state        State
	routeChanged bool // the partition is in Machine.changedRoutes

	hold Hold // the highest hold known to be installed; it never decreases
	// floor is the highest epoch seen in any message. It is never below hold.Epoch. A handoff below
	// it is refused, and a claim must go above it.
	floor   uint64
	replica string // the holder's complete replica, as far as this node knows
	// replicaEpoch is the epoch of the last hold whose holder has announced its replica to this node.
	replicaEpoch uint64
	unheld       bool // a serving member has replied that it knows no holder

	holder        // StateHeld, StateFrozen
	replicaState  // StateReplica, StateReturning
	pendingReturn // StateReturning

	// This node as a voter (vote.go).
	promise  promise  // not to claim, nor to vote for another claimer
	released released // a round that ended before its request arrived

	// This node as a claimer (claim.go).
	claim       *claim        // this node's round of voting, nil if there is none
	nextClaimAt time.Duration // no new round before
	// silentRounds counts consecutive rounds that were won without a reply from a member that may
	// have the newest replica.
	silentRounds int
	// A round found the holder of foundHold alive. No new round starts against it until foundUntil.
	foundHold  Hold
	foundUntil time.Duration
}

// A holder is the state of a partition that this node holds.
type holder struct {
	unsure     bool                 // it was paused or could not receive, so it must confirm its hold first
	needsRound bool                 // it is unsure, and must win a round: a Confirm message is not enough
	generation table.GenerationName // the generation in which new hits are counted
	heldSince  time.Duration        // when this node got the hold
	dueSeq     uint64               // the sequence number at the last ReplicationDue that visited it
	// claimedAt is when the partition was last claimed, or 0 for never. Hits from before may be
	// missing.
	claimedAt     time.Duration
	replicas      []*replication // at most Config.Replicas; the first one receives a handoff
	staleReplicas []string       // previous replicas, kept until the current ones are complete

	mayLease         bool            // the partition is to stay here, so this node may grant leases
	leasesReturnedAt time.Duration   // no handoff before: leases are outstanding
	refusedUntil     time.Duration   // no handoff before: the last one was refused
	handoffDue       bool            // the handoff is ready, and waits only for other handoffs or for handoffAt
	handoffAt        time.Duration   // valid with handoffDue: the leases are returned, and it is the receiver's turn
	handoff          *pendingHandoff // not nil exactly in StateFrozen
}

// A replicaState describes the entries that this node has of a partition that it does not hold.
type replicaState struct {
	version       Version
	fromBatch     uint64        // number of the batch that last updated them; 0: none
	hasOwnEntries bool          // some were counted or restored here, so the next holder must get them
	orphanedAt    time.Duration // when this node learned that the next holder has another replica; 0: it has not
}

// holding reports whether this node has the hold of the partition. It may still be unsure, or be
// handing the partition off.
func (p *partition) holding() bool { return p.state == StateHeld || p.state == StateFrozen }

// hasVersion reports whether this node's replica includes the version base, so that later changes
// can be applied.
func (p *partition) hasVersion(base Version) bool {
	v := p.version
	return p.state == StateReplica && v.Epoch == base.Epoch && v.StartID == base.StartID && v.Seq >= base.Seq
}

// markRouteChanged makes Step emit RouteChanged for the partition.
func (m *Machine) markRouteChanged(i int) {
	if p := &m.partitions[i]; !p.routeChanged {
		p.routeChanged = true
		m.changedRoutes = append(m.changedRoutes, i)
	}
}

// needsTimers reports whether the partition has a pending timeout or retry.
func (p *partition) needsTimers() bool {
	return p.claim != nil || p.promise.probe != 0 || p.handoff != nil || p.handoffDue || p.unsure || p.state == StateReturning
}

// HasTimers reports whether something may become due before the next tick. While it does, package
// node sends a RunTimers event every 2 ms.
func (m *Machine) HasTimers() bool { return !m.timersNeeded.isEmpty() }

// runTimers does what is due in all partitions.
func (m *Machine) runTimers() {
	m.endConfirmIfSettled()
	rounds := 0
	for i := range m.timersNeeded.all {
		m.runTimersOf(i)
		if m.partitions[i].claim != nil {
			rounds++
		}
		if !m.partitions[i].needsTimers() {
			m.timersNeeded.remove(i)
		}
	}
	m.roundLimiter.rounds = rounds
}

func (m *Machine) runTimersOf(i int) {
	p := &m.partitions[i]
	if p.claim != nil {
		m.runClaimTimers(i)
	}
	if p.promise.probe != 0 && m.now >= m.probeDeadline(p.promise.request.Target.Holder, p.promise.madeAt, p.promise.request.Scale) {
		m.probeTimedOut(i)
	}
	if p.handoff != nil && p.claim == nil {
		m.runHandoffTimers(i)
	}
	if p.handoffDue && m.now >= p.handoffAt && m.handoffs < maxHandoffs*m.bulkFactor() {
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
