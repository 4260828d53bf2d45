package hold

import "time"

// When a cluster starts, each member claims its home partitions. That takes as many messages per node
// in any cluster, because more members mean fewer rounds with more voters. But a packet costs as much
// CPU as dozens of messages. So these first claims go in waves, which share their packets.

// minWave is how many rounds share the packets of a wave in a large cluster. With only minRequests, each of 48
// members would need 15 waves for its 85 partitions.
const minWave = 32

// startFirstClaim is like startBackgroundClaim, but late replies never shrink a wave below its minimum.
// A single round would take as many packets.
func (m *Machine) startFirstClaim(i int) {
	if m.now < m.roundLimiter.nextWaveAt {
		return
	}
	voters := len(m.peers.names)
	waveRequests := min(max(minRequests, minWave*voters), maxRequests)
	if m.roundLimiter.rounds*voters < waveRequests {
		m.startClaim(i)
	} else {
		m.startBackgroundClaim(i)
	}
}

// delayNextWave follows a first claim with late replies. If all members of a large cluster tried again at once,
// their packets would keep the replies late. So they spread out, over two seconds in a cluster of 48.
func (m *Machine) delayNextWave() {
	if m.isLarge() && m.now >= m.roundLimiter.nextWaveAt {
		m.roundLimiter.nextWaveAt = m.now + m.jitter(time.Duration(len(m.circle))*2*m.timers.Tick)
	}
}

// announceFirstClaim announces the hold of a partition for which no holder was known. While no member
// receives checks, that can travel with the next wave. The first check makes all members send a
// heartbeat at once.
func (m *Machine) announceFirstClaim(i int) {
	mayWait := m.heartbeatTimer.cadence == CadenceSlow && m.index.unknown.intersects(m.index.home)
	m.announceUrgentlyTo(i, func(string) bool { return !mayWait })
}
