package hold

import "time"

// A roundLimiter is congestion control for claims. A round polls every member, and a node may need
// one for each partition that it holds. On machines that are short of CPU this causes a retry
// storm: replies are late, so all nodes retry, and have even less time to reply. After a late
// reply, the limiter therefore allows one round at a time, until a round gets its replies in time.
//
// It applies only to rounds that can wait. A check that finds no holder starts its round at once.
type roundLimiter struct {
	rounds          int // partitions with a claim; may include rounds that ended since the last runTimers
	requestsAllowed int // limit on the ClaimRequests in flight

	nextWaveAt time.Duration // the earliest time for further first claims: see delayNextWave
}

const (
	// minRequests is the limit after timely replies: one packet for each member in a large cluster,
	// and most partitions in a small one. Each further reply raises it by one.
	minRequests = 256
	// maxRequests caps the limit. In a cluster of 40, a paused node with all partitions would send
	// 160,000 requests at once. That takes longer than MaxTickAge, so it would consider itself
	// paused again, indefinitely. maxRequests take half a tick.
	maxRequests = 12 << 10
)

// allows reports whether another round may start in a cluster with this many other members.
func (l *roundLimiter) allows(members int) bool {
	return l.rounds == 0 || l.rounds*members < l.requestsAllowed
}

func (l *roundLimiter) backOff() { l.requestsAllowed = 0 }

func (l *roundLimiter) grow(replies int) {
	l.requestsAllowed = min(max(l.requestsAllowed, minRequests)+replies, maxRequests)
}

// startBackgroundClaim starts a round that can wait, if the limiter allows it. Otherwise the next
// runTimers or rebalance tries again.
func (m *Machine) startBackgroundClaim(i int) {
	if !m.roundLimiter.allows(len(m.peers.names)) {
		m.rebalanceAt = min(m.rebalanceAt, m.now+m.timers.Tick)
		return
	}
	m.startClaim(i)
}

// adjustRoundLimit feeds the outcome of a round that is ending into the limiter.
func (m *Machine) adjustRoundLimit(c *claim) {
	if m.now-c.sentAt >= m.timersOf(c).RoundTimeout && m.hasSlowVoter(c) {
		m.roundLimiter.backOff()
		if !c.target.Known() {
			m.delayNextWave()
		}
	} else {
		m.roundLimiter.grow(len(c.voters))
	}
}

// hasSlowVoter reports whether a voter is in contact but has not replied. The silence of the
// claim's target proves nothing, nor does that of a voter that no request reaches.
func (m *Machine) hasSlowVoter(c *claim) bool {
	for k := range c.voters {
		v := &c.voters[k]
		awaited := v.reply == nil && !v.silent && v.name != c.target.Holder
		member := m.peers.byName[v.name]
		if awaited && member != nil && (m.hears(v.name, member.StartID) || m.hasJustClosed(member)) && m.reaches(member) {
			return true
		}
	}
	return false
}

// hasJustClosed reports whether a member has closed its connections a moment ago. A slow one does so after a timeout.
func (m *Machine) hasJustClosed(member *peer) bool {
	return member.arrivedBeforeClose != 0 && m.now-member.arrivedBeforeClose < deafAfter*m.timers.CheckTimeout
}

// reaches reports whether the link to a member works. It allows more time than acceptsPackets, because
// a member that is short of CPU refuses packets during each stall.
func (m *Machine) reaches(member *peer) bool {
	return m.now-max(member.packetAcceptedAt, m.presumedContact(member)) < longSilence*m.timers.CheckTimeout+m.HeartbeatSlack()
}
