package client

import (
	"hash/maphash"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

const (
	maxKnownDenials = 1 << 14
	// denialSample is how many denials compete for a place. The one that ends first loses it.
	denialSample = 8
)

// knownDenials has the nodes' denials until their retry times, so that an outage frees nobody. Unlike the
// denial cache, it decides nothing while a node can. It is safe for concurrent use.
type knownDenials struct {
	count atomic.Int32 // of byHash; spares the lock while nobody is denied
	mu    sync.Mutex
	// byHash has a pause under the hash of its key, and any other denial under hashOfCheck.
	byHash map[uint64]knownDenial
}

type knownDenial struct {
	until int64  // in client time
	hits  int64  // it also applies to checks of more hits
	by    uint64 // the scope of the limit
}

// hashOfCheck identifies the checks that a denial applies to.
func hashOfCheck(c *transport.Check) uint64 {
	var h maphash.Hash
	h.SetSeed(keySeed)
	_, _ = h.Write(codekey.CounterName(c.Key))
	var limits uint64 // a sum, because their order does not matter
	for i := range c.Limits {
		limits += maphash.Comparable(keySeed, [2]uint64{c.Limits[i].Scope, uint64(c.Limits[i].Count)})
	}
	maphash.WriteComparable(&h, limits)
	maphash.WriteComparable(&h, c.Value)
	if c.Tenant != nil {
		_, _ = h.Write(c.Tenant.Name)
	}
	return h.Sum64()
}

// learn records a node's decision.
func (k *knownDenials) learn(now int64, c *transport.Check, d *transport.Decision) {
	addsDenial := !d.Allowed && d.By >= 0 && !d.Never
	mayEndDenial := d.Allowed && k.count.Load() > 0 // also without a limit, as in shadow mode
	if !c.Op.Asks() || d.Repeat || (!addsDenial && !mayEndDenial) {
		return
	}
	ofKey, ofCheck, hits := maphash.Bytes(keySeed, c.Key), hashOfCheck(c), max(c.Hits, 1)
	k.mu.Lock()
	defer k.mu.Unlock()
	if d.Paused {
		k.add(ofKey, knownDenial{until: now + int64(d.Retry)})
		return
	}
	delete(k.byHash, ofKey) // its pause has ended, perhaps by a reset
	switch known := k.byHash[ofCheck]; {
	case !d.Allowed && (hits <= known.hits || now >= known.until):
		k.add(ofCheck, knownDenial{until: now + int64(d.Retry), hits: hits, by: c.Limits[d.By].Scope})
	case d.Allowed && (hits >= known.hits || now >= known.until):
		delete(k.byHash, ofCheck)
	}
	k.count.Store(int32(len(k.byHash)))
}

// addPause records a pause that this client has asked for.
func (k *knownDenials) addPause(now int64, key []byte, d time.Duration) {
	hash := maphash.Bytes(keySeed, key)
	k.mu.Lock()
	defer k.mu.Unlock()
	if until := now + int64(d); d > 0 && until > k.byHash[hash].until {
		k.add(hash, knownDenial{until: until})
	}
}

// add stores a denial. The caller holds k.mu.
func (k *knownDenials) add(hash uint64, denial knownDenial) {
	if k.byHash == nil {
		k.byHash = map[uint64]knownDenial{}
	}
	k.byHash[hash] = denial
	if len(k.byHash) > maxKnownDenials {
		first, seen := hash, 0
		for other, d := range k.byHash {
			if d.until < k.byHash[first].until {
				first = other
			}
			if seen++; seen == denialSample {
				break
			}
		}
		delete(k.byHash, first)
	}
	k.count.Store(int32(len(k.byHash)))
}

// moveTo moves all denials to other.
func (k *knownDenials) moveTo(other *knownDenials) {
	k.mu.Lock()
	moved := k.byHash
	k.byHash = nil
	k.count.Store(0)
	k.mu.Unlock()
	other.mu.Lock()
	defer other.mu.Unlock()
	for hash, denial := range moved {
		other.add(hash, denial)
	}
}

// forget drops the denial that a refund or a settlement may have ended.
func (k *knownDenials) forget(c *transport.Check) {
	if k.count.Load() == 0 || (c.Op == bucket.Settle && !hasSlots(c)) {
		return
	}
	hash := hashOfCheck(c)
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.byHash, hash)
	k.count.Store(int32(len(k.byHash)))
}

func hasSlots(c *transport.Check) bool {
	return slices.ContainsFunc(c.Limits, func(l transport.Limit) bool { return l.Unit == bucket.Slots })
}

// find returns the local decision for a check that a node has denied or whose key is paused.
func (k *knownDenials) find(now int64, c *transport.Check) (d transport.Decision, isDenied bool) {
	enforced := slices.IndexFunc(c.Limits, func(l transport.Limit) bool { return !l.Shadow })
	if !c.Op.Asks() || enforced < 0 {
		return d, false
	}
	k.mu.Lock()
	pause, denial := k.byHash[maphash.Bytes(keySeed, c.Key)], k.byHash[hashOfCheck(c)]
	k.mu.Unlock()
	if max(c.Hits, 1) < denial.hits || denial.until < pause.until {
		denial = knownDenial{until: pause.until, by: c.Limits[enforced].Scope}
	}
	if now >= denial.until {
		return d, false
	}
	d.Via, d.Paused = transport.ViaLocal, now < pause.until
	d.By = max(slices.IndexFunc(c.Limits, func(l transport.Limit) bool { return l.Scope == denial.by }), 0)
	left := time.Duration(denial.until - now)
	d.State = bucket.State{Limit: c.Limits[d.By].Max(), Reset: left, Retry: left}
	for i := 0; c.Each && i < len(c.Limits); i++ {
		d.Each = append(d.Each, bucket.State{Limit: c.Limits[i].Max(), Reset: left, Retry: left})
	}
	if c.Waiter != nil {
		d.Turn = bucket.Refused
		if left <= c.Waiter.Left {
			d.Turn = bucket.Queued // it keeps asking, because a node may be back any moment
		}
	}
	return d, true
}
