// Package holders says where a client should send a key next time, so that its check needs no forward. A client
// cannot compute that, because the hash key is secret. See wire.HoldersHeader.
package holders

import (
	"hash/maphash"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// Hints names the holders of keys that are not hot. The zero value is ready, and is safe for concurrent use.
type Hints struct{ hot hotKeys }

// After counts a decided check. It returns the node to which the next one should go, or "" for any node.
func (h *Hints) After(c *transport.Check, d *transport.Decision, at time.Time) string {
	if h.hot.add(c.Key, at) {
		return ""
	}
	if d.Via != transport.ViaHolder && d.Via != transport.ViaClaimed {
		return ""
	}
	return d.Holder
}

// A key is hot from hotChecks checks in one hotInterval, which is about when a node asks for a lease.
// It stays hot throughout the next interval.
const (
	hotChecks   = 4
	hotInterval = 128 * time.Millisecond
)

// hotKeys finds the keys whose checks must stay spread over the nodes, where leases and cached denials
// decide them. Only a node can tell: a thousand clients may each send a key once a second.
//
// Keys that share a slot displace each other, and concurrent checks may lose a count. Either only sends
// a few more checks to the holder.
type hotKeys struct {
	slots [1 << 12]atomic.Uint64 // each is a packed keyCount
}

// A keyCount counts the checks of one key in one interval.
type keyCount struct {
	interval    uint32
	fingerprint uint16
	current     uint8 // at most hotChecks
	previous    uint8 // in the interval before
}

func (k keyCount) pack() uint64 {
	return uint64(k.interval)<<32 | uint64(k.fingerprint)<<16 | uint64(k.current)<<8 | uint64(k.previous)
}

func unpackKeyCount(v uint64) keyCount {
	return keyCount{interval: uint32(v >> 32), fingerprint: uint16(v >> 16), current: uint8(v >> 8), previous: uint8(v)}
}

var hotKeySeed = maphash.MakeSeed()

// add counts a check, and reports whether its key is hot.
func (h *hotKeys) add(key []byte, at time.Time) bool {
	hash := maphash.Bytes(hotKeySeed, key)
	slot := &h.slots[hash%uint64(len(h.slots))]
	old := unpackKeyCount(slot.Load())
	count := keyCount{interval: uint32(at.UnixNano() / int64(hotInterval)), fingerprint: uint16(hash >> 48)}
	if old.fingerprint == count.fingerprint {
		switch old.interval {
		case count.interval, count.interval + 1: // a later request may have overtaken this one
			count = old
		case count.interval - 1:
			count.previous = old.current
		}
	}
	if count.current < hotChecks {
		count.current++
		slot.Store(count.pack())
	}
	return max(count.current, count.previous) == hotChecks
}
