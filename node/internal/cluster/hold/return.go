package hold

import "time"

// A node that loses a partition to a claim has spent hits that the new holder does not know of. It
// returns its entries to the new holder. They are merged generation by generation, so no hit counts
// twice.

// A pendingReturn is the state of a return. The node repeats the Return until the holder has merged it.
type pendingReturn struct {
	to     string // the member with a Return in flight; "": none
	number uint64
	nextAt time.Duration // do not send again before
	wait   time.Duration // the backoff, which doubles with each attempt
}

const (
	// maxReturnsPerMember limits the returns in flight to one member. More would only wait in
	// queues, on both sides.
	maxReturnsPerMember = 32
	// maxReturnsPerStep limits the returns that one Step sends to all members together. Each has
	// all entries of a partition, and package node exports them before it does anything else.
	maxReturnsPerStep = 32
	// relayedReturnFactor raises maxReturnsPerMember if the direct link is down, because checks may be
	// waiting for the last return. Each takes two links, and may wait for the packet ahead of it on both.
	relayedReturnFactor = 4
)

// A returnLimiter enforces both limits. Each successful acquire needs one release.
type returnLimiter struct {
	inFlight   map[string]int // by member
	sentInStep int
}

// acquire reports whether a Return may be sent to the member now. window raises maxReturnsPerMember.
func (l *returnLimiter) acquire(to string, window int) bool {
	if l.inFlight[to] >= maxReturnsPerMember*window || l.sentInStep >= maxReturnsPerStep {
		return false
	}
	l.inFlight[to]++
	l.sentInStep++
	return true
}

func (l *returnLimiter) release(to string) { l.inFlight[to]-- }

// ReturnsTo reports whether a Return to the member awaits its reply.
func (m *Machine) ReturnsTo(name string) bool { return m.returnLimiter.inFlight[name] > 0 }

// sendReturn sends the entries to the holder, if an attempt is due.
func (m *Machine) sendReturn(i int) {
	p := &m.partitions[i]
	pending := &p.pendingReturn
	m.timersNeeded.add(i)
	if m.now < pending.nextAt || p.hold.StartID == m.self.StartID {
		return
	}
	m.stopReturn(p)
	if !m.returnLimiter.acquire(p.hold.Holder, m.returnWindow(p.hold)) {
		return
	}
	m.lastNumber++
	pending.to, pending.number = p.hold.Holder, m.lastNumber
	pending.wait = min(max(2*pending.wait, m.timers.AckTimeout), 20*m.timers.AckTimeout)
	pending.nextAt = m.now + pending.wait
	m.send(p.hold.Holder, &Return{PartitionID: PartitionID(i), Hold: p.hold, Number: pending.number})
}

// returnWindow returns the factor by which the limit on returns in flight to a holder is raised.
func (m *Machine) returnWindow(h Hold) int {
	if m.exchangesPackets(h) {
		return m.bulkFactor()
	}
	return relayedReturnFactor * m.bulkFactor()
}

// stopReturn ends the transfer in flight. The next one may start at once.
func (m *Machine) stopReturn(p *partition) {
	if p.pendingReturn.to != "" {
		m.returnLimiter.release(p.pendingReturn.to)
		p.pendingReturn.to = ""
	}
	p.pendingReturn.nextAt = 0
}

// onReturn merges what another member spent, if this node holds the partition.
func (m *Machine) onReturn(from Peer, msg *Return, fits bool) {
	i := msg.Partition()
	p := &m.partitions[i]
	ok := p.state == StateHeld && !p.unsure && fits
	if ok {
		m.emit(MergeReturn{i, msg})
		m.requireFullSync(i) // the merged entries are not marked as dirty
		p.staleReplicas = appendUnique(p.staleReplicas, from.Name)
	}
	m.send(from.Name, &ReturnReply{PartitionID(i), msg.Number, ok, p.hold})
}

func (m *Machine) onReturnReply(from Peer, reply *ReturnReply) {
	i := reply.Partition()
	p := &m.partitions[i]
	if p.state != StateReturning || p.pendingReturn.number != reply.Number || from.Name != p.pendingReturn.to {
		return
	}
	if !reply.OK {
		return // the Return is repeated
	}
	if !m.ruleEnabled(RuleKeepReturnedEntries) {
		m.becomeNone(i)
		m.emit(ClearEntries{i})
		return
	}
	// The entries stay here as a replica until the holder sends a DropReplica, so they survive a
	// crash of the holder.
	m.becomeReplica(i, replicaState{version: Version{Epoch: 1}, hasOwnEntries: true})
}
