package hold

// A node that was paused must not decide before it knows whether others have claimed its
// partitions. It asks each member once, about all of them:
//
//	unsure ──Confirm to all──▶ nobody knows more ───────────────▶ held, as before
//	  ▲                   └──▶ a member knows more of a partition ──▶ a round for this one (claim.go)
//	  └──nobody replies in time──┘
//
// A round for each partition would find the same, with thousands of questions and a new epoch that
// all must hear of. Nodes that have too little processor time are paused again and again, and so
// much work for each pause would starve them for ever.
//
// No promise is needed. The node is there: whoever claims one of its partitions from now on asks
// it, or asks a member that reaches it.

// confirm asks all members about the partitions of which this node is unsure, unless the question
// is under way. Members of the release before do not understand it. Then there is a round for each
// partition.
func (m *Machine) confirm() {
	if m.confirming != nil || m.deaf || m.now < m.confirmAt {
		return
	}
	c := m.newClaim(Hold{firstEpoch, m.self.StartID, m.self.Name}, "")
	msg := &Confirm{Round: c.round}
	rounds := len(c.voters) == 0
	for k := range c.voters {
		member := m.peers[c.voters[k].name]
		rounds = rounds || member.Unlisted || !member.inGossip
	}
	for i := range m.partitions {
		p := &m.partitions[i]
		switch {
		case !p.unsure || p.needsRound:
		case rounds:
			m.requireRound(i)
		default:
			msg.Holds = append(msg.Holds, ConfirmedHold{PartitionID(i), p.hold.Epoch})
		}
	}
	if len(msg.Holds) == 0 {
		return
	}
	m.confirming = c
	for _, v := range c.voters {
		m.send(v.name, msg)
	}
}

// requireRound has a round find out who holds a partition of which this node is unsure.
func (m *Machine) requireRound(i int) {
	m.partitions[i].needsRound = true
	m.startBackgroundClaim(i)
}

// onConfirm tells a member that was paused in which of its partitions it may no longer decide.
func (m *Machine) onConfirm(from Peer, msg *Confirm) {
	reply := &Confirmed{Round: msg.Round}
	for _, x := range msg.Holds {
		if i := x.Partition(); i < len(m.partitions) && m.mayHold && m.disputes(i, Hold{x.Epoch, from.StartID, from.Name}) {
			reply.Disputed = append(reply.Disputed, x.PartitionID)
		}
	}
	m.send(from.Name, reply)
}

// disputes reports whether another member has the partition, or may get it, though the holder of h
// is there.
func (m *Machine) disputes(i int, h Hold) bool {
	m.learnHold(i, h)
	p := &m.partitions[i]
	if p.claim != nil && p.claim.target.StartID == h.StartID {
		m.endClaim(i) // the target is alive
	}
	return p.hold != h || p.floor > h.Epoch || p.claim != nil || (p.promise.until > m.now && p.promise.claimer.StartID != h.StartID)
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

// endConfirmIfSettled ends the question when nobody else will reply, or after the time of a round.
func (m *Machine) endConfirmIfSettled() {
	c := m.confirming
	if c == nil {
		return
	}
	if m.awaitsReplies(c) && !m.timedOut(c) {
		return
	}
	m.confirming = nil
	if m.now-c.sentAt > m.timers.MaxClaimAge || !m.mayWinDespiteSilence(nil, c) {
		m.confirmAt = m.now + m.jitter(m.timers.ClaimRetry)
		return
	}
	for i := range m.partitions {
		if p := &m.partitions[i]; p.state == StateHeld && p.unsure && !p.needsRound {
			x := p.holder
			x.unsure = false
			m.becomeHolder(i, p.hold, x, StartHolding{ResumeGeneration: true, Reason: ReasonResumed})
			m.handOver(i)
		}
	}
}
