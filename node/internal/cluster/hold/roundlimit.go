package hold

// A round asks every member, and a node may have to begin one for each partition that it holds. On
// machines without enough processor time this ends in a storm: nodes reply too late, so all ask
// again, and have even less time to reply. So a node asks as much as the others can answer. After a
// late reply it has one round at a time, until one has its replies in time.
//
// This holds for rounds that can wait. A check that finds no holder begins its round at once.

const (
	// minRequests is how many questions may be under way after replies came in time: one packet
	// for each member in a large cluster, and most partitions in a small one. Each further reply
	// allows one more.
	minRequests = 256
	// maxRequests is how many may be under way at all. A node that was paused asks about each
	// partition that it holds. In a cluster of 40, one with all partitions would ask 160,000
	// questions at once. That takes longer than MaxTickAge, so it would take itself for paused
	// again, for ever. So many take half a tick.
	maxRequests = 12 << 10
)

// startBackgroundClaim begins a round that can wait, if not too many are under way. It is tried
// again with the next timers, or the next rebalance.
func (m *Machine) startBackgroundClaim(i int) {
	if m.rounds > 0 && m.rounds*len(m.peerNames) >= m.requestsAllowed {
		m.rebalanceAt = min(m.rebalanceAt, m.now+m.timers.Tick)
		return
	}
	m.startClaim(i)
}

// adjustRoundLimit learns from a round that ends how much this node may ask.
func (m *Machine) adjustRoundLimit(c *claim) {
	if m.now-c.sentAt >= m.timers.RoundTimeout && m.hasSlowVoter(c) {
		m.requestsAllowed = 0
	} else {
		m.requestsAllowed = min(max(m.requestsAllowed, minRequests)+len(c.voters), maxRequests)
	}
}

// hasSlowVoter reports whether a voter of the round is there, and has not replied. The silence of
// the claim's target proves nothing.
func (m *Machine) hasSlowVoter(c *claim) bool {
	for k := range c.voters {
		v := &c.voters[k]
		if v.reply == nil && !v.silent && v.name != c.target.Holder && m.hears(v.name, m.startIDOf(v.name)) {
			return true
		}
	}
	return false
}
