package client

import (
	"bytes"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// The denial cache. A denied check stays denied until its retry time, unless hits are refunded or
// the limit is raised. The client caches a denial until then, but for at most a second, so a caller
// that keeps retrying causes no requests. A denial of h hits also applies to checks of more hits.
//
// Like transport.LimitCache, the cache is set-associative: the key's hash selects a set of four
// slots. Reads take no lock, and memory is bounded.
//
// # Refunds
//
// A refund through this client drops the key's denials immediately. A stale denial must not be
// cached afterwards:
//
//  1. A node denies caller A's check. The response is in flight on one connection.
//  2. Caller B sends a refund on another connection and gets its response first. The client drops
//     the key's denials.
//  3. A's response arrives. Caching it would deny the key for a second although it has capacity.
//
// Each set therefore has a version, which is incremented when a refund starts and when it ends. A
// reads the version before sending, and sees a different one in step 3. A compares again after
// storing the denial, because step 2 may happen between the comparison and the store.

const (
	slotsPerSet = 4
	// maxDenialTTL bounds how long a denial is cached, and so how late the client notices a raised
	// limit or a refund through another client.
	maxDenialTTL = time.Second
	// rounding is how much earlier than stated a denial may end, because durations in a response
	// are rounded up to milliseconds.
	rounding = time.Millisecond
)

type denialCache struct{ sets []denialSet }

type denialSet struct {
	version atomic.Uint32 // incremented by refunds for any key in the set
	next    atomic.Uint32 // chooses the slot to replace if none is free
	slots   [slotsPerSet]atomic.Pointer[denial]
}

// A denial never changes once it is in a slot.
type denial struct {
	id         []byte // the encoded key and limits
	key        int    // id[:key] is the key
	hits       int64  // of the denied check
	receivedAt int64  // when the response arrived
	until      int64  // expiry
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

// find returns an unexpired denial that applies to a check of hits, or nil.
func (d *denialCache) find(hash uint64, id []byte, hits, now int64) *denial {
	s := d.set(hash)
	for i := range s.slots {
		if e := s.slots[i].Load(); e != nil && now < e.until && hits >= e.hits && bytes.Equal(e.id, id) {
			return e
		}
	}
	return nil
}

// store caches a denial, unless the version of its set has changed.
func (d *denialCache) store(hash uint64, version uint32, e *denial, now int64) {
	s := d.set(hash)
	if s.version.Load() != version {
		return
	}
	// Prefer the slot of the same check, then a free or expired slot, then round-robin.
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

// findDenial returns the cached denial for a check, if there is one.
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

// storeDenial caches a node's decision if it is a denial.
func (c *Client) storeDenial(k *call, item *item, d *Decision) {
	if c.denied == nil || d.Allowed || item.hits < 1 || item.job || item.limitsEnd == 0 || d.By == "" {
		return
	}
	ttl := d.Retry - rounding
	if d.Never {
		ttl = maxDenialTTL
	}
	now := c.now()
	until := k.sentAt + int64(min(ttl, maxDenialTTL)) // from the send time, which is never later than the decision
	if ttl <= 0 || until <= now {
		return
	}
	c.denied.store(item.hash, item.denialVersion, &denial{
		id:         bytes.Clone(k.buf[item.from+1 : item.limitsEnd]),
		key:        item.keyEnd - item.from - 1,
		hits:       item.hits,
		receivedAt: now,
		until:      until,
		decision:   *d,
	}, now)
}

// dropDenials drops the cached denials of every key that the call refunds.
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
