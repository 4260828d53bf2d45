package members

import (
	"cmp"
	"time"
)

// Timing has the timers of membership. A field that is 0 has its default, which suits a local
// network: a small cluster notices a crash after 4 to 6 s, a large one later. A node of the same
// name at a new address is kept out until then. Shorter timers notice a crash sooner, and more
// often take a slow node for dead.
type Timing struct {
	// 500 ms; the node probes one member per interval, so it notices several crashes one after the
	// other
	ProbeInterval  time.Duration
	ProbeTimeout   time.Duration // 250 ms; a member that has not answered a probe by then is suspect
	GossipInterval time.Duration // 200 ms; between packets with news
	PushPull       time.Duration // 30 s; between exchanges of the full state with one member
	Rejoin         time.Duration // 5 s; between calls to the seeds and to missing members
	// 1 s; the same until a member has let this node in, because the node decides no checks before
	FirstRejoin time.Duration
	Dial        time.Duration // 2 s; for opening one call, and again for the exchange that follows
	// 1 ms; a name must have been dead for so long before a node at another address may have it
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
	// Longer, and news of a node that is back under its name would be ignored meanwhile. Some
	// members would then learn of it half a minute later, from the full exchange.
	t.Reclaim = cmp.Or(t.Reclaim, time.Millisecond)
	t.Debounce = cmp.Or(t.Debounce, 50*time.Millisecond)
	return t
}
