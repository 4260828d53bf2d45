package client

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// Remembered denials. A denied check stays denied until its retry moment, unless hits are given
// back or the limit is raised. So the client remembers a denial until then, but for at most a
// second, and a caller that keeps asking causes no requests. A denial of h hits also answers checks
// of more hits.
//
// The memory works like transport.LimitCache: the key's hash selects a set of four slots. So
// reading takes no lock, and the memory is limited.
//
// # Hits that are given back
//
// If hits are given back through this client, the key's denials are dropped at once. An older
// denial must not come in afterwards:
//
//  1. A node denies the check of caller A. The answer is on its way over one connection.
//  2. Caller B gives hits back over another connection, and gets its answer first. The client drops
//     the key's denials.
//  3. A's answer arrives. If the client remembered it now, the key would be denied for a second,
//     though there is room.
//
// So each set has a version. It rises when a give-back begins and when it ends. A reads the version
// before it asks, and at step 3 finds a different one. A compares once more after it has stored the
// denial, because step 2 may happen between the comparison and the store.

const (
	slotsPerSet = 4
	// maxDenialTTL is the longest time for which a denial is remembered. It bounds how late a client
	// notices a raised limit, or hits that were given back elsewhere.
	maxDenialTTL = time.Second
	// rounding is how much earlier than stated a denial may end, because an answer's times are
	// rounded up to milliseconds.
	rounding = time.Millisecond
)

type denialCache struct{ sets []denialSet }

type denialSet struct {
	version atomic.Uint32 // rises when hits of one of the set's keys are given back; see above
	next    atomic.Uint32 // chooses the slot to replace if none is free
	slots   [slotsPerSet]atomic.Pointer[denial]
}

// A denial never changes once it is in a slot.
type denial struct {
	id         []byte // the key and the limits, in the form that they have in a request
	key        int    // id[:key] is the key
	hits       int64  // of the denied check
	receivedAt int64  // when the answer arrived
	until      int64  // it answers no checks from then on
	decision   Decision
}

func newDenialCache(n int) *denialCache {
	sets := 1
	for sets*slotsPerSet < n && sets < 1<<20 {
		sets *= 2
	}
	return &denialCache{sets: make([]denialSet, sets)}
}

func (d *denialCache) set(hash uint64) *denialSet { return &d.sets[hash&uint64(len(d.sets)-1)] }

func (d *denialCache) version(hash uint64) uint32 { return d.set(hash).version.Load() }

// find returns a denial that answers a check of so many hits now, or nil.
func (d *denialCache) find(hash uint64, id []byte, hits, now int64) *denial {
	s := d.set(hash)
	for i := range s.slots {
		if e := s.slots[i].Load(); e != nil && now < e.until && hits >= e.hits && bytes.Equal(e.id, id) {
			return e
		}
	}
	return nil
}

// store remembers a denial, unless the version of its set has changed.
func (d *denialCache) store(hash uint64, version uint32, e *denial, now int64) {
	s := d.set(hash)
	if s.version.Load() != version {
		return
	}
	// Replace the denial of the same check, or else one that is over, or else the next one in turn.
	victim := &s.slots[s.next.Add(1)%slotsPerSet]
	for i := range s.slots {
		old := s.slots[i].Load()
		if old != nil && bytes.Equal(old.id, e.id) {
			victim = &s.slots[i]
			break
		}
		if old == nil || now >= old.until {
			victim = &s.slots[i]
		}
	}
	victim.Store(e)
	if s.version.Load() != version {
		victim.CompareAndSwap(e, nil)
	}
}

// dropKey drops the denials of a key.
func (d *denialCache) dropKey(hash uint64, key []byte) {
	s := d.set(hash)
	s.version.Add(1)
	for i := range s.slots {
		if e := s.slots[i].Load(); e != nil && bytes.Equal(e.id[:e.key], key) {
			s.slots[i].CompareAndSwap(e, nil)
		}
	}
}

// findDenial returns the decision for a check if the client remembers that it is denied.
func (c *Client) findDenial(k *call, item *item, now int64) (Decision, bool) {
	if c.denied == nil || item.hits < 1 || item.job || item.limitsEnd == 0 {
		return Decision{}, false
	}
	e := c.denied.find(item.hash, k.buf[item.from+1:item.limitsEnd], item.hits, now)
	if e == nil {
		return Decision{}, false
	}
	c.stats.denied.Add(1)
	d := e.decision
	since := time.Duration(now - e.receivedAt)
	d.Reset, d.Retry = max(d.Reset-since, 0), max(d.Retry-since, 0)
	d.Via = transport.ViaDeniedCache
	return d, true
}

// storeDenial remembers a node's decision if it denies.
func (c *Client) storeDenial(k *call, item *item, d *Decision) {
	if c.denied == nil || d.Allowed || item.hits < 1 || item.job || item.limitsEnd == 0 || d.By == "" {
		return
	}
	ttl := d.Retry - rounding
	if d.Never {
		ttl = maxDenialTTL
	}
	now := c.now()
	until := k.sentAt + int64(min(ttl, maxDenialTTL)) // counted from the sending, because the node decided later
	if ttl <= 0 || until <= now {
		return
	}
	c.denied.store(item.hash, item.denialVersion, &denial{
		id: bytes.Clone(k.buf[item.from+1 : item.limitsEnd]), key: item.keyEnd - item.from - 1, hits: item.hits, receivedAt: now, until: until, decision: *d,
	}, now)
}

// dropDenials drops the denials of all keys for which the call gives hits back.
func (c *Client) dropDenials(k *call) {
	if c.denied == nil {
		return
	}
	for i := range k.items {
		if item := &k.items[i]; item.refunds {
			c.denied.dropKey(item.hash, k.buf[item.from+1:item.keyEnd])
		}
	}
}
