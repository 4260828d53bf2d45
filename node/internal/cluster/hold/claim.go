package hold

import (
	"cmp"
	"slices"
	"time"
)

// A claim is how a partition gets a new holder when the old one does not answer. The claimer asks
// all members at once. This is one round. README.md has the order in which the replies count.

// A claim is a round that this node has begun.
type claim struct {
	round  uint64 // number of the round
	target Hold   // the hold that this node would replace
	epoch  uint64 // that this node offers; the replies may call for a higher one
	sentAt time.Duration
	voters []voter
}

// A voter is a member that was asked in a round.
type voter struct {
	name      string
	silent    bool        // nobody listens there, so no reply will come
	reply     *ClaimReply // nil: it has not replied
	roundTrip time.Duration
	// the voter was busy with another claimer, which may have given way by then; 0: do not ask
	// again
	askAgainAt time.Duration
	askedAgain bool // at most once in a round
}

func (c *claim) voter(name string) *voter {
	for k := range c.voters {
		if c.voters[k].name == name {
			return &c.voters[k]
		}
	}
	return nil
}

// newClaim returns a round that begins now, with its voters.
func (m *Machine) newClaim(target Hold, replica string) *claim {
	m.lastNumber++
	c := &claim{round: m.lastNumber, target: target, sentAt: m.now}
	if m.ruleEnabled(RuleAskFirst) {
		for _, name := range m.votersFor(target, replica) {
			c.voters = append(c.voters, voter{name: name})
		}
	}
	return c
}

// markSilent notes that a member will not answer.
func (c *claim) markSilent(name string) {
	if v := c.voter(name); v != nil && v.reply == nil {
		v.silent = true
	}
}

// checkFailed begins a round, because a check could not get to the holder. Node repeats the event
// until somebody decides.
func (m *Machine) checkFailed(e CheckFailed) {
	if e.Partition < 0 || e.Partition >= len(m.partitions) {
		return
	}
	p := &m.partitions[e.Partition]
	if m.relayTo(p.hold) != "" && e.Epoch >= p.hold.Epoch {
		// it does not reach the holder any more. The check goes to the successor next
		m.relayThrough(p.hold.Holder, "")
		p.foundHold = Hold{}
		return
	}
	switch {
	case p.holding() || p.claim != nil:
	case p.hold.Known() && p.hold.StartID == m.self.StartID:
	case p.hold.Known() && e.Epoch != 0 && e.Epoch < p.hold.Epoch: // the check went to an earlier holder
	default:
		m.startClaim(e.Partition)
	}
}

// startClaim begins a round, if this node may begin one now.
func (m *Machine) startClaim(i int) {
	p := &m.partitions[i]
	if p.claim != nil || !m.mayHold || (p.state == StateHeld && !p.needsRound) {
		return
	}
	if m.deaf {
		p.nextClaimAt = m.now + m.timers.ClaimRetry // no answer would arrive
		return
	}
	if p.promise.until > m.now && m.ruleEnabled(RulePromise) {
		p.nextClaimAt = max(p.nextClaimAt, min(p.promise.until, m.now+m.timers.ClaimRetry/2))
		return
	}
	if m.now < p.nextClaimAt {
		return
	}
	if !p.holding() && p.hold.Known() && p.foundHold == p.hold && p.foundUntil > m.now && !m.hasEnded(p.hold) && m.ruleEnabled(RuleTrustFoundHolder) {
		return
	}
	target := p.hold
	if p.handoff != nil {
		target = p.handoff.msg.Hold
	}
	c := m.newClaim(target, p.replica)
	c.epoch = m.epochToClaim(max(p.floor, p.hold.Epoch, target.Epoch))
	p.claim, p.floor = c, c.epoch
	m.rounds++
	m.needTimers(i)
	m.markRouteChanged(i)
	for _, v := range c.voters {
		m.requestClaim(i, v.name)
	}
	m.endRoundIfSettled(i)
}

// requestClaim asks a voter of the round that is under way.
func (m *Machine) requestClaim(i int, name string) {
	p := &m.partitions[i]
	c := p.claim
	m.send(name, &ClaimRequest{PartitionID: PartitionID(i), Round: c.round, Target: c.target, InFlight: p.handoff != nil, Epoch: c.epoch})
}

func (m *Machine) onClaimReply(from Peer, reply *ClaimReply) {
	i := reply.Partition()
	p := &m.partitions[i]
	c := p.claim
	// also if it comes too late for its round
	p.unheld = p.unheld || (!reply.Hold.Known() && m.peers[from.Name].Serving)
	if c == nil || c.round != reply.Round {
		if reply.Verdict == VerdictHold && from.Name == p.hold.Holder && from.StartID == p.hold.StartID {
			// The round ended early, because a voter said that it reaches the holder. Now the
			// holder's own reply shows that this node reaches it too. So no relay is needed. It
			// could also do harm: two members that relay through each other get no answer.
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
	early := v.roundTrip < m.timers.RoundTimeout/2 // there is still time to ask somebody else
	if early && reply.Verdict == VerdictBusy && reply.Claimer != "" && reply.Claimer != from.Name && !v.askedAgain {
		// The other claimer may give way to this node. Then the voter is free, and can promise in
		// this same round.
		v.askAgainAt = m.now + m.timers.Tick/4
	}
	if early && m.ruleEnabled(RuleAnnounceReplica) && c.voter(reply.Replica) == nil && m.mayAsk(reply.Replica) {
		c.voters = append(c.voters, voter{name: reply.Replica})
		m.requestClaim(i, reply.Replica)
	}
	m.endRoundIfSettled(i)
}

// runClaimTimers ends a round that took too long. It also asks a voter again whose other claimer
// has given way.
func (m *Machine) runClaimTimers(i int) {
	p := &m.partitions[i]
	c := p.claim
	for k := range c.voters {
		v := &c.voters[k]
		if v.askAgainAt == 0 || m.now < v.askAgainAt {
			continue
		}
		v.askAgainAt, v.askedAgain = 0, true
		// If the other claimer has not answered, it may have given way, and probe the holder.
		if by := c.voter(v.reply.Claimer); by != nil && (by.reply == nil || by.reply.Verdict == VerdictPromise) {
			v.reply = nil
			m.requestClaim(i, v.name)
		}
	}
	if m.timedOut(c) {
		m.endRound(i)
		return
	}
	m.endRoundIfSettled(i)
}

// endRoundIfSettled ends the round at the first reply that settles it, or when nobody else will reply.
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
	return slices.ContainsFunc(c.voters, func(v voter) bool { return !v.silent && (v.reply == nil || v.askAgainAt != 0) }) || m.mayStillReply(c)
}

// summarizeReplies returns what the replies to a round say, taken together: the highest hold of another
// member, whether its holder itself replied, a member that reaches the target of the claim, and
// whether another member claims the partition.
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
			busy = true
		}
	}
	return found, fromHolder, relay, busy
}

// endRound acts on what the round has found: a holder, a way to reach it, another claimer, or nobody.
func (m *Machine) endRound(i int) {
	p := &m.partitions[i]
	c := p.claim
	found, fromHolder, relay, busy := m.summarizeReplies(c)
	m.adjustRoundLimit(c)
	switch {
	case found.Known() && !found.less(c.target):
		m.endClaim(i)
		if fromHolder {
			p.foundHold, p.foundUntil = found, m.now+m.timers.TrustHolder
		} // else this node may not reach the holder. The next round, against this hold, will find a relay
		m.learnHold(i, found)
	case relay != "" && p.handoff != nil:
		// The receiver decides under the hold that this node offered. That proves that the handoff
		// arrived.
		h := p.handoff.msg.Hold
		m.endClaim(i)
		m.learnHold(i, h)
	case relay != "" && !p.holding():
		m.endClaim(i)
		if member := m.peers[c.target.Holder]; member != nil {
			member.unreachedSince = 0
		}
		m.relayThrough(c.target.Holder, relay)
		p.foundHold, p.foundUntil = c.target, m.now+m.timers.TrustHolder
	case busy && m.ruleEnabled(RulePromise):
		m.retryClaim(i, m.timers.ClaimRetry/6+m.jitter(m.timers.ClaimRetry*5/6))
	case m.now-c.sentAt > m.timers.MaxClaimAge:
		m.retryClaim(i, m.jitter(m.timers.ClaimRetry/2))
	default:
		m.winRound(i)
	}
	m.markRouteChanged(i)
}

// retryClaim ends a round. The next one may begin after a pause.
func (m *Machine) retryClaim(i int, pause time.Duration) {
	m.endClaim(i)
	m.partitions[i].nextClaimAt = m.now + pause
}

// jitter returns a random time, so that members do not try again at the same moments.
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
