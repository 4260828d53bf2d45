package node

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/carry"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/transport"
)

// After an upgrade, a key may have hits under the former name of its counters (counternames.go), or under what its
// policy then meant (transport.Check.FormerKey, transport.Limit.Former). The first check of each counter at this node carries
// them over. That ends for a limit once all those hits must have expired.

// carriedSlots bounds the memory for the counters that were carried. One that is forgotten is carried again, without effect.
const carriedSlots = 1 << 18

type formerCounters struct {
	// lastHit is the latest instant at which a former counter may have got a hit. It is 0 if there are none.
	lastHit atomic.Int64
	// usedAt is when this node last knew the former names to be in use, in Unix milliseconds, or 0.
	usedAt atomic.Int64
	// round is carry.Counter.Round.
	round atomic.Uint64

	allocate sync.Once
	carried  []atomic.Uint64 // fingerprints
}

// ExpectFormerCounters tells the node that counters with former names may have got hits until an instant.
func (n *Node) ExpectFormerCounters(until bucket.Instant) { raiseTo(&n.former.lastHit, int64(until)) }

// SetCarryRound sets a number on which the members agree. It must change whenever the former names have been in use again.
func (n *Node) SetCarryRound(round uint64) { n.former.round.Store(round) }

// FormerNamesUsedAt returns when this node stopped using the former names, or when a snapshot that it has read was
// written with them. It is zero if neither has happened.
func (n *Node) FormerNamesUsedAt() time.Time {
	if at := n.former.usedAt.Load(); at != 0 {
		return time.UnixMilli(at)
	}
	return time.Time{}
}

// noteNamesOf takes the header of a snapshot that the node reads, which is zero if it is unreadable.
func (n *Node) noteNamesOf(h snapshot.Header) {
	if !h.NamesByHash {
		raiseTo(&n.former.usedAt, min(h.Written.UnixMilli(), time.Now().UnixMilli()))
	}
}

func raiseTo(value *atomic.Int64, least int64) {
	for was := value.Load(); was < least && !value.CompareAndSwap(was, least); {
		was = value.Load()
	}
}

// carryFormerCounters prepares the counters of a request.
func (n *Node) carryFormerCounters(r *transport.Request) {
	counters, toClear := n.formerCountersOf(r.Checks)
	if len(counters)+len(toClear) == 0 {
		return
	}
	carry.Clear(n, toClear, carryDeadline(r))
	for i, isDone := range carry.Raise(n, counters, carryDeadline(r)) {
		if slot, fingerprint := n.former.slotOf(&counters[i]); isDone {
			slot.Store(fingerprint)
		}
	}
}

// formerCountersOf returns the counters that this node has yet to carry, and those that the checks reset.
func (n *Node) formerCountersOf(checks []transport.Check) (counters, toClear []carry.Counter) {
	var listed map[uint64]bool // by fingerprint
	for i := range checks {
		c := &checks[i]
		formerKey, isRenamed := c.Key, n.hasFormerName(c.Key)
		if c.FormerKey != "" {
			formerKey, isRenamed = []byte(c.FormerKey), true
		}
		counter := carry.Counter{Round: n.former.round.Load()}
		for k := range c.Limits {
			l := &c.Limits[k]
			if (!isRenamed && l.Former == nil) || !n.mayHaveFormerHits(l) {
				continue
			}
			if counter.From == (table.KeyHash{}) {
				counter.From, counter.To = n.hasher.Load().Key(formerKey), n.HashKey(c.Key)
			}
			counter.Limit = *l
			if isReset(c) {
				toClear = append(toClear, counter)
			} else if slot, fingerprint := n.former.slotOf(&counter); slot.Load() != fingerprint && !listed[fingerprint] {
				if listed == nil {
					listed = map[uint64]bool{}
				}
				listed[fingerprint] = true
				counters = append(counters, counter)
			}
		}
	}
	return counters, toClear
}

func isReset(c *transport.Check) bool { return c.Hits == -transport.MaxHits && c.Receipt == 0 }

// markResets marks the counters that a request resets as carried, and returns the checks for which that has failed.
// It takes every key, because a hash does not tell whether it has a former name. hashes is as for decide.
func (n *Node) markResets(r *transport.Request, hashes []table.KeyHash) (unmarked []int) {
	var counters []carry.Counter
	var positions []int
	for i := range r.Checks {
		c := &r.Checks[i]
		if !isReset(c) || n.UsesFormerNames() {
			continue
		}
		counter := carry.Counter{To: n.HashKey(c.Key), Round: n.former.round.Load()}
		if hashes != nil {
			counter.To = hashes[i]
		}
		for _, counter.Limit = range c.Limits {
			if n.mayHaveFormerHits(&counter.Limit) {
				counters, positions = append(counters, counter), append(positions, i)
			}
		}
	}
	if len(counters) == 0 {
		return nil
	}
	for k, isDone := range carry.Mark(n, counters, carryDeadline(r)) {
		if !isDone {
			unmarked = append(unmarked, positions[k])
		}
	}
	return unmarked
}

func (n *Node) mayHaveFormerHits(l *transport.Limit) bool {
	sinceLastHit := n.clock.Now() - bucket.Instant(n.former.lastHit.Load())
	return carry.CanCarry(l) && sinceLastHit <= carry.LongestCount(l)
}

// carryDeadline leaves a request half of its time, because a holder may be down.
func carryDeadline(r *transport.Request) time.Time {
	setDefaultDeadline(r)
	return time.Now().Add(time.Until(r.Deadline) / 2)
}

func (f *formerCounters) slotOf(c *carry.Counter) (slot *atomic.Uint64, fingerprint uint64) {
	f.allocate.Do(func() { f.carried = make([]atomic.Uint64, carriedSlots) })
	id := c.From.ID(c.Limit.Window, c.Limit.Scope)
	hash := id.Key ^ id.Entry
	return &f.carried[hash%carriedSlots], hash + c.Round
}
