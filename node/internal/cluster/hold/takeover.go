package hold

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// In a round, a claimer asks the other members to vote on its claim (claim.go). It is won when no
// voter holds the partition or reaches its last holder. The member with the newest replica then
// becomes the holder.

// winRound makes this node the holder if its replica is the newest. Otherwise it nominates the
// member that has the newest one.
func (m *Machine) winRound(i int) {
	p := &m.partitions[i]
	c := p.claim
	epoch := c.epoch
	var best *voter
	var replicas []string
	for k := range c.voters {
		v := &c.voters[k]
		if v.reply == nil {
			continue
		}
		epoch = max(epoch, claimEpoch(v.reply.Floor))
		if v.reply.Version != (Version{}) {
			replicas = append(replicas, v.name)
			if best == nil || v.reply.Version.Compare(best.reply.Version) > 0 {
				best = v
			}
		}
	}
	// A leaving node starts a round only to find a relay: a member that can reach the holder. If it
	// won, it would have to hand the partition off again, so it lets another member claim. Also, if
	// all members leave, the last holder's snapshot must be the one that is restored, not a
	// generation that this node starts without it.
	if !m.mayWinDespiteSilence(p, c) || (m.leaving && !p.holding()) {
		m.retryClaim(i, m.timers.ClaimRetry)
		return
	}
	if !p.holding() && m.awaitReplica(p, c) {
		if m.isLarge() {
			// The voters keep their promises. Otherwise one of many rivals would take over, and wait all over again.
			c.voters = nil
		}
		m.retryClaim(i, m.timers.Tick)
		return
	}
	if m.claimsForMajority(p, c) {
		epoch += 2 * m.cfg.ClaimLead
	}
	if best != nil && !p.holding() && best.reply.Version.Compare(p.version) > 0 && m.ruleEnabled(RuleNewestReplicaClaims) {
		if p.version != (Version{}) {
			replicas = append(replicas, m.self.Name)
		}
		m.send(best.name, &Nominate{
			PartitionID: PartitionID(i), Target: c.target, PromisedEpoch: c.epoch, Epoch: epoch,
			RoundTrip: best.roundTrip, StaleReplicas: replicas,
		})
		p.claim, p.floor = nil, max(p.floor, epoch)
		p.promise = promise{claimer: Peer{Name: best.name, StartID: m.peers.startIDOf(best.name)}, epoch: epoch, until: m.now + m.timersAt[max(c.scale, m.patience.scale)].PromiseTime}
		return
	}
	m.startHolding(i, epoch, replicas)
}

// claimsForMajority reports whether most members have agreed that another member's partition is taken over.
func (m *Machine) claimsForMajority(p *partition, c *claim) bool {
	replies := 0
	for k := range c.voters {
		if c.voters[k].reply != nil {
			replies++
		}
	}
	isTakeover := p.hold.Known() && p.hold.StartID != m.self.StartID
	return isTakeover && !m.abstains && !m.alone && 2*(replies+1) > len(c.voters)+1
}

// A member that may have the newest replica gets this many rounds to reply before its replica
// counts as lost. On an overloaded machine it is more likely slow than gone.
const (
	// maxSilentRounds is for a member that may have crashed with the holder. A check then waits for
	// half a second.
	maxSilentRounds = 2
	// maxSlowRounds is for a member that is probably alive: it was heard recently, or the whole
	// cluster is starting and all nodes are busy.
	maxSlowRounds = 5
)

// awaitReplica reports whether to repeat the round instead of claiming without the newest replica.
// That is the case while a member that may have it has neither replied nor refused the connection:
// the announced replica, or any member if no holder is known. The second replica is not announced,
// so it may also be any member.
func (m *Machine) awaitReplica(p *partition, c *claim) bool {
	if !m.ruleEnabled(RuleAnnounceReplica) {
		return false
	}
	holderKnown := c.target.Known()
	seeksSecond := m.cfg.Replicas > 1 && m.ruleEnabled(RuleAwaitSecondReplica) && !foundCurrentReplica(p, c)
	rounds := 0
	for _, v := range c.voters {
		if v.reply != nil || v.silent || v.name == c.target.Holder {
			continue
		}
		member := m.peers.byName[v.name]
		heardInRound := member != nil && member.packetArrivedAt > c.sentAt
		switch {
		// It has been silent for longer than the rounds would wait.
		case holderKnown && member != nil && m.isLongSilent(member):
		case !holderKnown, v.name == p.replica && heardInRound:
			rounds = maxSlowRounds
		case seeksSecond && m.hears(v.name, m.peers.startIDOf(v.name)):
			rounds = maxSlowRounds
		case seeksSecond, v.name == p.replica:
			rounds = max(rounds, maxSilentRounds)
		}
	}
	if rounds == 0 {
		return false
	}
	p.silentRounds++
	return p.silentRounds < rounds
}

// foundCurrentReplica reports whether this node or a voter has a replica that was made under the
// hold that the round would replace.
func foundCurrentReplica(p *partition, c *claim) bool {
	current := func(v Version) bool { return v.Epoch == c.target.Epoch && v.StartID == c.target.StartID }
	hasCurrent := func(v voter) bool { return v.reply != nil && current(v.reply.Version) }
	return current(p.version) || slices.ContainsFunc(c.voters, hasCurrent)
}

// onNominate makes this node the holder instead of a claimer that has an older replica. The
// claimer's promises protect this node too while they last, so this node must bound the age of the
// oldest one. That was made after the claimer sent its requests. This node made its own promise at
// madeAt, and its request was in transit for at most
//
//	RoundTrip − (repliedAt − madeAt)
//
// which is the whole exchange minus the time that this node took to reply.
func (m *Machine) onNominate(from Peer, msg *Nominate) {
	i := msg.Partition()
	p := &m.partitions[i]
	promised := p.promise
	if promised.request == nil || promised.claimer.StartID != from.StartID || promised.epoch != msg.PromisedEpoch ||
		msg.Target.less(p.hold) || msg.Epoch < p.floor {
		return
	}
	inTransit := max(msg.RoundTrip-(promised.repliedAt-promised.madeAt), 0)
	hasEntries := p.state == StateReplica || p.state == StateReturning
	if m.now-promised.madeAt+inTransit > m.timersAt[promised.request.Scale].MaxClaimAge || !hasEntries || p.claim != nil {
		return
	}
	p.promise = promise{}
	replicas := slices.DeleteFunc(slices.Clone(msg.StaleReplicas), func(s string) bool { return s == m.self.Name })
	m.startHolding(i, msg.Epoch, replicas)
}

// startHolding makes this node the holder after a round. replicas names the other members that have
// a replica, which is then stale.
func (m *Machine) startHolding(i int, epoch uint64, replicas []string) {
	p := &m.partitions[i]
	h := Hold{epoch, m.self.StartID, m.self.Name}
	isFirst := !p.hold.Known()
	p.claim = nil // it is won, so the voters keep their promises
	if p.state == StateHeld {
		// This node was unsure. The generation continues, so the replicas are still valid.
		held := p.holder
		held.unsure = false
		held.needsRound = false
		held.mayLease = false
		held.leasesReturnedAt = 0
		for _, rep := range held.replicas[min(1, len(held.replicas)):] {
			// Force an update with the new epoch, or the replica would consider itself orphaned:
			// see markOrphaned.
			rep.acked.Seq = 0
		}
		for _, name := range replicas {
			held.staleReplicas = appendUnique(held.staleReplicas, name)
		}
		m.becomeHolder(i, h, held, StartHolding{ResumeGeneration: true, Reason: ReasonResumed})
	} else {
		reason := ReasonClaimedWithReplica
		switch {
		// No voter knows a holder either, or the round would not have been won.
		case p.state == StateNone && !p.hold.Known():
			reason = ReasonInitial
		case p.state == StateNone:
			reason = ReasonClaimedWithoutReplica
		}
		held := holder{generation: table.GenerationName{Epoch: h.Epoch, StartID: h.StartID}, staleReplicas: replicas}
		if reason != ReasonInitial || m.alone { // a lone node cannot know that it is the first holder
			held.claimedAt = max(m.now, 1)
		}
		if p.handoff != nil {
			held.refusedUntil = m.now + m.timers.RefusedPause
		}
		p.replica = ""
		start := StartHolding{Reason: reason}
		if p.hasOwnEntries {
			start.OwnEntries = p.version
		}
		for _, name := range replicas {
			if id := m.peers.startIDOf(name); id != 0 && (start.OldestReplica == 0 || id < start.OldestReplica) {
				start.OldestReplica = id
			}
		}
		m.becomeHolder(i, h, held, start)
	}
	if isFirst {
		m.announceFirstClaim(i)
	} else {
		m.announce(i)
	}
	m.handOver(i)
}

// claimedAgo returns how long ago the partition was claimed, 0 for never.
func (m *Machine) claimedAgo(p *partition) time.Duration {
	if p.claimedAt == 0 {
		return 0
	}
	return max(m.now-p.claimedAt, 1)
}

func appendUnique(list []string, name string) []string {
	if slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}
