package node

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/ring"
)

// Work takes no simulated time, so each node's loop stalls for these costs instead. They are
// benchmark results, rounded up: BenchmarkCluster in package hold for 300 members, BenchmarkNext in
// ring, and the replication benchmark in bucket/table.
const (
	costOfEvent  = 2 * time.Microsecond
	costOfEffect = time.Microsecond       // a message is posted, or a route changes
	costOfTick   = 200 * time.Microsecond // of a look at all partitions
	costOfView   = 2 * time.Millisecond   // of new homes for all partitions
	costOfEntry  = 300 * time.Nanosecond  // of a replica or a handoff
	costOfMember = 5 * time.Millisecond   // that came to the ring or left it, beside the loop

	// A node is charged for as many entries in each partition as with a million keys. What it sends
	// at once is bounded by maxReplicationBytes.
	chargedEntries = 250
	entrySize      = 35
)

// A simLarge is what the nodes of a large cluster share.
type simLarge struct {
	// While the cluster starts, no node builds a ring of fewer members, but one of a single member.
	// Each node sees the others one after the other. With a ring for each view, the first seconds
	// of 300 nodes would take hours of real time.
	minMembers atomic.Int64
	packets    atomic.Int64 // with control messages, that all nodes have sent

	mu    sync.Mutex   // protects the following fields
	rings []*ring.Ring // the last ones
	// the last one of each side of a network partition: a ring is quickly made from one with nearly
	// the same members
	nearest []*ring.Ring
	filled  bool          // partitions have entries
	longest time.Duration // that a loop came too late to its tick
	node    string
	what    string // the most expensive event before
}

// simBootWait is how long a node waits for more members while the cluster starts.
const simBootWait = 100 * time.Millisecond

// maxSharedRings is how many rings nodes may still ask for.
const maxSharedRings = 100

// buildRing is Config.buildRing. Hundreds of nodes use the same ring.
func (l *simLarge) buildRing(now *ring.Ring, names []string, zones map[string]string) (r *ring.Ring, err error) {
	if len(names) < int(l.minMembers.Load()) {
		time.Sleep(simBootWait)
		names, zones = names[:1], map[string]string{names[0]: zones[names[0]]}
	}
	var were []string
	if now != nil {
		were = now.Names()
	}
	time.Sleep(time.Duration(apartBy(were, names)) * costOfMember)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range slices.Backward(l.rings) {
		if r.Is(names, zones) {
			return r, nil
		}
	}
	// the sides of a network partition differ by more, and those who see a restart of some nodes by
	// less
	side, apart := -1, len(names)/4
	for i, r := range l.nearest {
		if n := apartBy(r.Names(), names); n < apart {
			side, apart = i, n
		}
	}
	if side < 0 {
		r, err = ring.New(names, zones)
		l.nearest = append(l.nearest, r)
	} else {
		r, err = l.nearest[side].Next(names, zones)
		l.nearest[side] = r
	}
	if err == nil {
		l.rings = append(l.rings[max(0, len(l.rings)+1-maxSharedRings):], r)
	}
	return r, err
}

// apartBy returns how many names are in only one of two sorted lists.
func apartBy(a, b []string) (n int) {
	for len(a) > 0 && len(b) > 0 {
		switch c := strings.Compare(a[0], b[0]); {
		case c == 0:
			a, b = a[1:], b[1:]
		case c < 0:
			a, n = a[1:], n+1
		default:
			b, n = b[1:], n+1
		}
	}
	return n + len(a) + len(b)
}

// charge returns the node's Config.afterStep. It sleeps only for whole milliseconds, because each
// sleep is expensive.
func (l *simLarge) charge(x *simNode, tick time.Duration) func(hold.Event, []hold.Effect) {
	var owed, longest time.Duration
	var ticked time.Time
	var what string
	return func(e hold.Event, effects []hold.Effect) {
		cost := costOfEvent + time.Duration(len(effects))*costOfEffect
		switch e := e.(type) {
		case hold.Tick:
			cost += costOfTick
		case hold.ReplicationDue:
			cost += costOfTick
		case hold.ViewChanged:
			cost += costOfView
		case *hold.Received:
			cost += l.costOfEntries(e.Message, maxReplicationBytes)
		}
		left := maxReplicationBytes
		for _, effect := range effects {
			if s, ok := effect.(*hold.Send); ok {
				c := l.costOfEntries(s.Message, max(left, minReplicationBytes))
				left -= int(c/costOfEntry) * entrySize
				cost += c
			}
		}
		owed += cost
		if cost > longest {
			longest, what = cost, describeEvent(e, effects, cost)
		}
		if owed >= time.Millisecond {
			time.Sleep(owed.Truncate(time.Millisecond))
			owed %= time.Millisecond
		}
		if _, ok := e.(hold.Tick); ok {
			if !ticked.IsZero() {
				l.record(max(longest, time.Since(ticked)-tick), x.name, what)
			}
			ticked, longest = time.Now(), 0
		}
	}
}

// costOfEntries returns what the entries of a message cost, if no more than capacity bytes of them are
// sent.
func (l *simLarge) costOfEntries(m hold.Message, capacity int) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	entries := 0
	switch m := m.(type) {
	case *hold.ReplicaBatch:
		for i := range m.List {
			if m.List[i].IsFull() {
				entries += chargedEntries
			}
		}
	case *hold.Return:
		entries = chargedEntries
	}
	if !l.filled {
		return 0
	}
	return time.Duration(min(entries, capacity/entrySize)) * costOfEntry
}

func (l *simLarge) record(late time.Duration, node, what string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if late > l.longest {
		l.longest = late
		l.node = node
		l.what = what
	}
}

// describeEvent says what made a loop stall.
func describeEvent(e hold.Event, effects []hold.Effect, cost time.Duration) string {
	what := fmt.Sprintf("%T", e)
	if r, ok := e.(*hold.Received); ok {
		what = fmt.Sprintf("%T of %s", r.Message, r.From)
	}
	return fmt.Sprintf("%s with %d effects takes %v", what, len(effects), cost)
}
