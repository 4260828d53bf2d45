package hold

// A node that was paused must not decide until it knows whether others have claimed its partitions.
// It sends each member one Confirm that lists all of them:
//
//	unsure ──Confirm to all──▶ no member disputes ───────────────▶ held, as before
//	  ▲                   └──▶ a member disputes a partition ──▶ a round for that one (claim.go)
//	  └──nobody replies in time──┘
//
// A round for each partition would have the same result, but cost thousands of requests and a new
// epoch that all members must learn. A node that is short of CPU pauses repeatedly, and that much
// work for each pause would starve it permanently.
//
// No promise is needed, because the node is running again. Any later claimer polls it, or polls a
// member that reaches it.

// confirm sends a Confirm for the partitions of which this node is unsure, unless one is in flight.
// Without a voter it starts rounds instead, which are won at once.
func (m *Machine) confirm() {
	if m.confirming != nil || m.deaf || m.now < m.confirmAt {
		return
	}
	c := m.newClaim(Hold{firstEpoch, m.self.StartID, m.self.Name}, "")
	msg := &Confirm{Round: c.round}
	for i := range m.index.holding.all {
		p := &m.partitions[i]
		switch {
		case !p.unsure || p.needsRound:
		case len(c.voters) == 0:
			m.requireRound(i)
		default:
			msg.Holds = append(msg.Holds, ConfirmedHold{PartitionID(i), p.hold.Epoch})
		}
	}
	if len(msg.Holds) == 0 {
		return
	}
	c.confirm, m.confirming = msg, c
	for _, v := range c.voters {
		m.send(v.name, msg)
	}
}

// requireRound has a round determine the holder of a partition of which this node is unsure.
func (m *Machine) requireRound(i int) {
	m.partitions[i].needsRound = true
	m.startBackgroundClaim(i)
}

// onConfirm tells a member that was paused which of its holds are disputed.
func (m *Machine) onConfirm(from Peer, msg *Confirm) {
	reply := &Confirmed{Round: msg.Round}
	for _, x := range msg.Holds {
		if i := x.Partition(); i < len(m.partitions) && m.mayHold && m.disputes(i, Hold{x.Epoch, from.StartID, from.Name}) {
			reply.Disputed = append(reply.Disputed, x.PartitionID)
		}
	}
	m.send(from.Name, reply)
}

// disputes reports whether another member holds the partition or may acquire it, although the
// holder of h is running.
func (m *Machine) disputes(i int, h Hold) bool {
	m.learnHold(i, h)
	p := &m.partitions[i]
	if p.claim != nil && p.claim.target.StartID == h.StartID {
		m.endClaim(i) // the target is alive
	}
	promisedToOther := p.promise.until > m.now && p.promise.claimer.StartID != h.StartID
	return p.hold != h || p.floor > h.Epoch || p.claim != nil || promisedToOther
}

func (m *Machine) onConfirmed(from Peer, msg *Confirmed) {
	c := m.confirming
	if c == nil || c.round != msg.Round {
		return
	}
	if v := c.voter(from.Name); v != nil {
		v.reply = new(ClaimReply)
	}
	for _, id := range msg.Disputed {
		if i := id.Partition(); i < len(m.partitions) && m.partitions[i].unsure && !m.partitions[i].needsRound {
			m.requireRound(i)
		}
	}
	m.endConfirmIfSettled()
}

// endConfirmIfSettled ends the Confirm when no more replies can come, or after the round timeout.
func (m *Machine) endConfirmIfSettled() {
	c := m.confirming
	if c == nil {
		return
	}
	if m.awaitsReplies(c) && !m.timedOut(c) {
		m.repeatIfDue(c, func(voter string) { m.send(voter, c.confirm) })
		return
	}
	m.confirming = nil
	if m.now-c.sentAt > m.timersOf(c).MaxClaimAge || !m.mayWinDespiteSilence(nil, c) {
		m.confirmAt = m.now + m.jitter(m.timers.ClaimRetry)
		return
	}
	for i := range m.index.holding.all {
		if p := &m.partitions[i]; p.state == StateHeld && p.unsure && !p.needsRound {
			x := p.holder
			x.unsure = false
			m.becomeHolder(i, p.hold, x, StartHolding{ResumeGeneration: true, Reason: ReasonResumed})
			m.handOver(i)
		}
	}
}
