package node

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/carry"
	"github.com/stint-limiter/stint/transport"
)

// After an upgrade, a key may have hits under the former name of its counters (counternames.go). The first check of
// each counter at this node carries them over. That ends for a limit once all those hits must have expired.

// carriedSlots bounds the memory for the counters that were carried. One that is forgotten is carried again, without effect.
const carriedSlots = 1 << 18

type formerCounters struct {
	// lastHit is the latest instant at which a former counter may have got a hit. It is 0 if there are none.
	lastHit atomic.Int64
	// round changes whenever the former names have been in use again.
	round atomic.Uint64
	// hasRestored says that the node has read a snapshot, which does not tell its release.
	hasRestored atomic.Bool

	allocate sync.Once
	carried  []atomic.Uint64 // fingerprints
}

// ExpectFormerCounters tells the node that counters with former names may have got hits until an instant.
func (n *Node) ExpectFormerCounters(until bucket.Instant) {
	for was := n.former.lastHit.Load(); was < int64(until) && !n.former.lastHit.CompareAndSwap(was, int64(until)); {
		was = n.former.lastHit.Load()
	}
}

// HasRestored reports whether the node has read counters from a snapshot.
func (n *Node) HasRestored() bool { return n.former.hasRestored.Load() }

// carryFormerCounters prepares the counters of a request. It leaves the request half of its time, because the
// holder of a former counter may be down.
func (n *Node) carryFormerCounters(r *transport.Request) {
	toRaise, toClear := n.formerCountersOf(r.Checks)
	if len(toRaise)+len(toClear) == 0 {
		return
	}
	setDefaultDeadline(r)
	deadline := time.Now().Add(time.Until(r.Deadline) / 2)
	for i, isDone := range carry.Raise(n, toRaise, deadline) {
		if slot, fingerprint := n.former.slotOf(&toRaise[i]); isDone {
			slot.Store(fingerprint)
		}
	}
	carry.Clear(n, toClear, deadline)
}

// formerCountersOf returns the counters that this node has yet to carry, and those that the checks reset.
func (n *Node) formerCountersOf(checks []transport.Check) (toRaise, toClear []carry.Counter) {
	var listed map[uint64]bool // by fingerprint
	for i := range checks {
		c := &checks[i]
		if !n.hasFormerName(c.Key) {
			continue
		}
		sinceLastHit := n.clock.Now() - bucket.Instant(n.former.lastHit.Load())
		var counter carry.Counter
		for k := range c.Limits {
			l := &c.Limits[k]
			if !carry.CanCarry(l) || sinceLastHit > longestCount(l) {
				continue
			}
			if counter.From == (table.KeyHash{}) {
				counter.From, counter.To = n.hasher.Load().Key(c.Key), n.HashKey(c.Key)
			}
			counter.Limit = *l
			if slot, fingerprint := n.former.slotOf(&counter); slot.Load() != fingerprint && !listed[fingerprint] {
				if listed == nil {
					listed = map[uint64]bool{}
				}
				listed[fingerprint] = true
				toRaise = append(toRaise, counter)
			}
			if c.Hits == -transport.MaxHits {
				toClear = append(toClear, counter)
			}
		}
	}
	return toRaise, toClear
}

// longestCount returns for how long a hit can count. A sliding window keeps it for up to a slot beyond its length.
func longestCount(l *transport.Limit) bucket.Instant {
	longest := bucket.Instant(l.Window.Longest().Microseconds())
	if l.Algorithm == bucket.TokenBucket {
		longest = table.Lifetime(&l.Limit)
	}
	return longest + longest/8
}

func (f *formerCounters) slotOf(c *carry.Counter) (slot *atomic.Uint64, fingerprint uint64) {
	f.allocate.Do(func() { f.carried = make([]atomic.Uint64, carriedSlots) })
	id := c.From.ID(c.Limit.Window, c.Limit.Scope)
	hash := id.Key ^ id.Entry
	return &f.carried[hash%carriedSlots], hash + f.round.Load()
}
