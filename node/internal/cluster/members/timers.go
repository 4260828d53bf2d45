package members

import (
	"cmp"
	"time"
)

// Timing has the timers of membership. A field that is 0 has its default, which suits a local
// network: a small cluster detects a crash after 4 to 6 s, a large one later. A node of the same
// name at a new address is rejected until then. Shorter timers detect a crash sooner, and declare a
// slow node dead more often.
type Timing struct {
	// 500 ms; the node probes one member per interval, so it detects several crashes one by one
	ProbeInterval  time.Duration
	ProbeTimeout   time.Duration // 250 ms; a member that has not responded to a probe by then is suspect
	GossipInterval time.Duration // 200 ms; between gossip packets
	PushPull       time.Duration // 30 s; between full state exchanges with one member
	Rejoin         time.Duration // 5 s; between attempts to join the seeds and missing members
	// 1 s; replaces Rejoin until this node is admitted, because it decides no checks before that
	FirstRejoin time.Duration
	Dial        time.Duration // 2 s; for opening a connection, and again for the exchange that follows
	// 1 ms; how long a member must have been dead before a node at another address may use its name
	Reclaim  time.Duration
	Debounce time.Duration // 50 ms; changes within this time go into one view
}

func (t Timing) withDefaults() Timing {
	t.ProbeInterval = cmp.Or(t.ProbeInterval, 500*time.Millisecond)
	t.ProbeTimeout = cmp.Or(t.ProbeTimeout, 250*time.Millisecond)
	t.GossipInterval = cmp.Or(t.GossipInterval, 200*time.Millisecond)
	t.PushPull = cmp.Or(t.PushPull, 30*time.Second)
	t.Rejoin = cmp.Or(t.Rejoin, 5*time.Second)
	t.FirstRejoin = cmp.Or(t.FirstRejoin, time.Second)
	t.Dial = cmp.Or(t.Dial, 2*time.Second)
	// With a longer time, gossip about a node that is back under its name would be ignored
	// meanwhile. Some members would then learn of it only seconds later (repair.go).
	t.Reclaim = cmp.Or(t.Reclaim, time.Millisecond)
	t.Debounce = cmp.Or(t.Debounce, 50*time.Millisecond)
	return t
}
