package node

import (
	"fmt"
	"time"
)

const (
	// A node is short of CPU if it has not run for minLostShare of each of minLateSamples seconds in a row. One long
	// stall is a single sample.
	minLostShare   = 0.3
	minLateSamples = 3
	// shortageLingers is how long a shortage outlasts its last late sample. The measurements that it has distorted, such as
	// round trips, last as long.
	shortageLingers = 5 * time.Second
)

// A cpuMeter finds out from the node's stalls whether it is short of CPU. It is pure: times are arguments.
type cpuMeter struct {
	sampledAt time.Time     // zero: there is no sample yet
	stalled   time.Duration // the total at sampledAt
	lateSince time.Time     // the start of the current series of late samples
	lateCount int           // its length
	last      shortage
}

// A shortage is a time in which the node was short of CPU. The zero value includes no time.
type shortage struct {
	from, until time.Time
	lostShare   float64 // of the time of its last late sample
}

func (s *shortage) includes(t time.Time) bool { return !t.Before(s.from) && t.Before(s.until) }

// sample takes the total of the node's stalls, about once a second.
func (m *cpuMeter) sample(now time.Time, stalled time.Duration) {
	share := float64(stalled-m.stalled) / float64(now.Sub(m.sampledAt))
	if share < minLostShare {
		m.lateSince, m.lateCount = now, 0
	} else {
		m.lateCount++
	}
	m.sampledAt, m.stalled = now, stalled
	isOngoing := m.last.includes(now)
	if m.lateCount >= minLateSamples && !isOngoing {
		m.last.from, isOngoing = m.lateSince, true
	}
	if m.lateCount > 0 && isOngoing {
		m.last.until, m.last.lostShare = now.Add(shortageLingers), min(share, 1)
	}
}

// WasShortOfCPU reports whether a time is within the node's latest shortage of CPU.
func (n *Node) WasShortOfCPU(at time.Time) bool {
	s := n.shortage.Load()
	return s != nil && s.includes(at)
}

// cpuWarning takes a sample, and returns "" unless the node is short of CPU.
func (lp *loop) cpuWarning() string {
	now := time.Now()
	lp.cpu.sample(now, lp.stalledBy(now))
	if !lp.cpu.last.includes(now) {
		return ""
	}
	lp.shortage.Store(new(lp.cpu.last))
	return fmt.Sprintf("This node is short of CPU: it could not run for %.0f %% of the time. "+
		"Checks are slow, and those whose callers give up are not limited. "+
		"Raise its CPU limit (resources.limits.cpu in the Helm chart), move other work off its machine, or add nodes.",
		100*lp.cpu.last.lostShare)
}
