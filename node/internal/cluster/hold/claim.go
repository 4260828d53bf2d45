package hold

import (
	"cmp"
	"slices"
	"time"
)

// A claim gives a partition a new holder when the old one does not respond. In each round, the
// claimer polls all members at once. README.md lists the precedence of their replies.

// A claim is a round that this node has started.
type claim struct {
	round  uint64 // number of the round
	target Hold   // the hold that this node would replace
	epoch  uint64 // that this node offers; the replies may call for a higher one
	scale  Scale  // of this node's timeouts when the round began
	sentAt time.Duration
	voters []voter

	repeatedAt time.Duration // see repeatIfDue; 0: never
	confirm    *Confirm      // the question, if the round is a Confirm
}

// A voter is a member that was polled in a round.
type voter struct {
	name      string
	silent    bool        // it refuses connections, so no reply will come
	reply     *ClaimReply // nil: it has not replied
	roundTrip time.Duration
	// resendAt is when to repeat the request, or 0 for never. It is set if the voter was busy
	// with another claimer, which may have yielded by then.
	resendAt time.Duration
	resent   bool // at most once in a round
}

func (c *claim) voter(name string) *voter {
	for k := range c.voters {
		if c.voters[k].name == name {
			return &c.voters[k]
		}
	}
	return nil
}

// newClaim returns a round that starts now, with its voters.
func (m *Machine) newClaim(target Hold, replica string) *claim {
	m.lastNumber++
	c := &claim{round: m.lastNumber, target: target, scale: m.patience.scale, sentAt: m.now}
	if m.ruleEnabled(RuleAskFirst) {
		for _, name := range m.votersFor(target, replica) {
			c.voters = append(c.voters, voter{name: name})
		}
	}
	return c
}

// markSilent records that a member will not reply.
func (c *claim) markSilent(name string) {
	if v := c.voter(name); v != nil && v.reply == nil {
		v.silent = true
	}
}

// checkFailed starts a round, because a check could not reach the holder. Package node repeats the
// event until the check is decided.
func (m *Machine) checkFailed(e CheckFailed) {
	if e.Partition < 0 || e.Partition >= len(m.partitions) {
		return
	}
	p := &m.partitions[e.Partition]
	if m.relayTo(p.hold) != "" && e.Epoch >= p.hold.Epoch {
		// The relay has lost the holder. The check goes to the successor next.
		m.relayThrough(p.hold.Holder, "")
		p.foundHold = Hold{}
		return
	}
	switch {
	case p.needsRound: // the check must not wait for the rounds of all other partitions
		m.startClaim(e.Partition)
	case p.holding() || p.claim != nil:
	case p.hold.Known() && p.hold.StartID == m.self.StartID:
	case p.hold.Known() && e.Epoch != 0 && e.Epoch < p.hold.Epoch: // the check went to an earlier holder
	case m.isOnlySlow(p.hold):
		m.askSlowHolder(e.Partition)
	default:
		m.startClaim(e.Partition)
	}
}

// isOnlySlow reports whether members are short of CPU, and a holder still accepts this node's packets.
func (m *Machine) isOnlySlow(h Hold) bool {
	return m.patience.scale > 0 && m.hears(h.Holder, h.StartID) && m.acceptsPackets(m.peers.byName[h.Holder])
}

// askSlowHolder starts at most one round at a time against a holder that is only slow. One for each of its partitions
// would make it slower still.
func (m *Machine) askSlowHolder(i int) {
	holder := m.peers.byName[m.partitions[i].hold.Holder]
	if m.now >= holder.nextRoundAt {
		holder.nextRoundAt = m.now + m.timers.RoundTimeout
		m.startClaim(i)
	}
}

// startClaim starts a round, if this node may start one now.
func (m *Machine) startClaim(i int) {
	p := &m.partitions[i]
	if p.claim != nil || !m.mayHold || (p.state == StateHeld && !p.needsRound) {
		return
	}
	if m.deaf {
		p.nextClaimAt = m.now + m.timers.ClaimRetry // no reply would arrive
		return
	}
	if p.promise.until > m.now && m.ruleEnabled(RulePromise) {
		p.nextClaimAt = max(p.nextClaimAt, min(p.promise.until, m.now+m.timers.ClaimRetry/2))
		return
	}
	if m.now < p.nextClaimAt {
		return
	}
	trusted := !p.holding() && p.hold.Known() && p.foundHold == p.hold && p.foundUntil > m.now
	if trusted && !m.hasEnded(p.hold) && m.ruleEnabled(RuleTrustFoundHolder) {
		return
	}
	target := p.hold
	if p.handoff != nil {
		target = p.handoff.msg.Hold
	}
	m.Doubt(target.Holder)
	c := m.newClaim(target, p.replica)
	c.epoch = m.epochToClaim(max(p.floor, p.hold.Epoch, target.Epoch))
	p.claim, p.floor = c, c.epoch
	m.roundLimiter.rounds++
	m.timersNeeded.add(i)
	m.markRouteChanged(i)
	for _, v := range c.voters {
		m.requestClaim(i, v.name)
	}
	m.endRoundIfSettled(i)
}

// requestClaim sends the current round's request to a voter.
func (m *Machine) requestClaim(i int, name string) {
	p := &m.partitions[i]
	c := p.claim
	m.send(name, &ClaimRequest{
		PartitionID: PartitionID(i), Round: c.round, Target: c.target, InFlight: p.handoff != nil, Epoch: c.epoch, Scale: c.scale,
	})
}

func (m *Machine) onClaimReply(from Peer, reply *ClaimReply) {
	i := reply.Partition()
	p := &m.partitions[i]
	c := p.claim
	// This counts even if the reply is too late for its round.
	p.unheld = p.unheld || (!reply.Hold.Known() && m.peers.byName[from.Name].Serving)
	if c == nil || c.round != reply.Round {
		if reply.Verdict == VerdictHold && from.Name == p.hold.Holder && from.StartID == p.hold.StartID {
			// The round ended early, because a voter reported that it reaches the holder. The
			// holder's own reply shows that this node reaches it too, so no relay is needed. A
			// relay could also do harm: two members that relay through each other get no response.
			m.relayThrough(from.Name, "")
		}
		return
	}
	v := c.voter(from.Name)
	if v != nil && v.reply != nil && v.reply.Verdict == VerdictPromise && reply.Version.Compare(v.reply.Version) > 0 {
		v.reply.Version = reply.Version
	}
	if v == nil || v.reply != nil {
		return
	}
	v.reply, v.roundTrip = reply, m.now-c.sentAt
	early := v.roundTrip < m.timersOf(c).RoundTimeout/2 // there is still time for another request
	if early && reply.Verdict == VerdictBusy && reply.Claimer != "" && reply.Claimer != from.Name && !v.resent {
		// The other claimer may yield to this node. The voter is then free to promise in this same
		// round.
		v.resendAt = m.now + m.timers.Tick/4
	}
	if early && m.ruleEnabled(RuleAnnounceReplica) && c.voter(reply.Replica) == nil && m.peers.mayContact(reply.Replica) {
		c.voters = append(c.voters, voter{name: reply.Replica})
		m.requestClaim(i, reply.Replica)
	}
	m.endRoundIfSettled(i)
}

// runClaimTimers ends a round that has timed out. It also repeats the request to a voter whose
// other claimer has yielded.
func (m *Machine) runClaimTimers(i int) {
	p := &m.partitions[i]
	c := p.claim
	for k := range c.voters {
		v := &c.voters[k]
		if v.resendAt == 0 || m.now < v.resendAt {
			continue
		}
		v.resendAt, v.resent = 0, true
		// If the other claimer has not replied, it may have yielded and be probing the holder.
		if by := c.voter(v.reply.Claimer); by != nil && (by.reply == nil || by.reply.Verdict == VerdictPromise) {
			v.reply = nil
			m.requestClaim(i, v.name)
		}
	}
	if m.timedOut(c) {
		m.endRound(i)
		return
	}
	if p.unsure && p.handoff == nil {
		m.repeatIfDue(c, func(voter string) { m.requestClaim(i, voter) })
	}
	m.endRoundIfSettled(i)
}

// endRoundIfSettled ends the round at the first decisive reply, or when no more replies can come.
func (m *Machine) endRoundIfSettled(i int) {
	c := m.partitions[i].claim
	if c == nil {
		return
	}
	settled := func(v voter) bool {
		return v.reply != nil && (v.reply.Verdict == VerdictHold || v.reply.Verdict == VerdictKnows || v.reply.Verdict == VerdictReach)
	}
	if slices.ContainsFunc(c.voters, settled) || !m.awaitsReplies(c) {
		m.endRound(i)
	}
}

// awaitsReplies reports whether a reply may still come.
func (m *Machine) awaitsReplies(c *claim) bool {
	pending := func(v voter) bool { return !v.silent && (v.reply == nil || v.resendAt != 0) }
	return slices.ContainsFunc(c.voters, pending) || m.mayStillReply(c)
}

// summarizeReplies combines the replies to a round. It returns the highest hold of another member,
// whether its holder replied itself, a member that reaches the target of the claim, and whether
// another member is claiming the partition.
func (m *Machine) summarizeReplies(c *claim) (found Hold, fromHolder bool, relay string, busy bool) {
	for _, v := range c.voters {
		if v.reply == nil {
			continue
		}
		switch h := v.reply.Hold; v.reply.Verdict {
		case VerdictHold, VerdictKnows:
			if h.StartID != m.self.StartID && found.less(h) {
				found, fromHolder = h, false
			}
			fromHolder = fromHolder || (v.reply.Verdict == VerdictHold && h == found)
		case VerdictReach:
			relay = cmp.Or(relay, v.name)
		case VerdictBusy:
			busy = busy || !m.isOutdated(c, v.reply)
		}
	}
	return found, fromHolder, relay, busy
}

// endRound acts on what the round has found: a holder, a relay to it, another claimer, or nobody.
func (m *Machine) endRound(i int) {
	p := &m.partitions[i]
	c := p.claim
	found, fromHolder, relay, busy := m.summarizeReplies(c)
	m.adjustRoundLimit(c)
	switch {
	case found.Known() && !found.less(c.target):
		m.endClaim(i)
		// Without the holder's own reply, this node may be unable to reach it. The next round,
		// against this hold, will find a relay.
		if fromHolder {
			p.foundHold, p.foundUntil = found, m.now+m.timers.TrustHolder
		}
		m.learnHold(i, found)
	case relay != "" && p.handoff != nil:
		// The receiver decides under the hold that this node offered. That proves that the handoff
		// arrived.
		h := p.handoff.msg.Hold
		m.endClaim(i)
		m.learnHold(i, h)
	case relay != "" && !p.holding():
		m.endClaim(i)
		if member := m.peers.byName[c.target.Holder]; member != nil {
			member.unreachedSince = 0
		}
		m.relayThrough(c.target.Holder, relay)
		p.foundHold, p.foundUntil = c.target, m.now+m.timers.TrustHolder
	case busy && m.ruleEnabled(RulePromise):
		m.recordUnreached(c) // the voters may be waiting for a deaf holder too
		m.retryClaim(i, m.timers.ClaimRetry/6+m.jitter(m.timers.ClaimRetry*5/6))
		for _, v := range c.voters {
			if v.reply != nil && v.reply.Verdict == VerdictBusy {
				m.giveWayTo(p, v.reply.Claimer)
			}
		}
	case m.now-c.sentAt > m.timersOf(c).MaxClaimAge:
		m.retryClaim(i, m.jitter(m.timers.ClaimRetry/2))
	default:
		m.winRound(i)
	}
	m.markRouteChanged(i)
}

// retryClaim ends a round. The next one may start after the pause.
func (m *Machine) retryClaim(i int, pause time.Duration) {
	m.endClaim(i)
	m.partitions[i].nextClaimAt = m.now + pause
}

// giveWayTo delays this node's next round until a rival with a lower name has had time for another one. If a
// holder dies with its replica, every member that gets a check claims. In a large cluster, one of them would
// otherwise always take a promise that the others need.
func (m *Machine) giveWayTo(p *partition, rival string) {
	if m.isLarge() && !p.holding() && rival < m.self.Name && m.peers.canHold(rival) {
		p.nextClaimAt = max(p.nextClaimAt, m.now+m.timers.RoundTimeout+m.timers.ClaimRetry)
	}
}

// jitter returns a random duration below d, so that members do not retry in lockstep.
func (m *Machine) jitter(d time.Duration) time.Duration {
	return time.Duration(m.rand.Int64N(int64(d)))
}

// endClaim ends a round without a new holder, and releases the voters from their promises.
func (m *Machine) endClaim(i int) {
	p := &m.partitions[i]
	for _, v := range p.claim.voters {
		m.send(v.name, &Release{PartitionID(i), p.claim.epoch})
	}
	p.claim = nil
	m.markRouteChanged(i)
}
