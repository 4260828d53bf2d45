package backlog

import (
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A holder acknowledges a settlement before it has replicated it. If it crashes then, its replica
// still has the job's slot and its reservation. So the node that sent the settlement remembers it for
// a moment, and sends it again if the holder disappears. The same goes for a refund with an ID.

const (
	// keepRecent is how long a settlement is remembered at least. Replication takes 50 ms and a round
	// trip.
	keepRecent = 300 * time.Millisecond
	// maxRecent bounds the settlements that are remembered for one holder.
	maxRecent = 1024
	// maxResendAge is well below the minute for which a holder recognizes a repeated settlement.
	maxResendAge = 10 * time.Second
)

// Recent has the latest settlements that one holder has acknowledged. It is safe for concurrent use,
// and allocates nothing at a steady rate. The zero value is empty.
type Recent struct {
	mu     sync.Mutex
	ring   []acknowledged
	oldest int // index in ring
}

type acknowledged struct {
	at    bucket.Instant
	check transport.Check // its Tenant is nil; fair shares do not move with a partition
}

// Add remembers a copy of a settlement.
func (r *Recent) Add(now bucket.Instant, c *transport.Check) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.ring) == 0 || (len(r.ring) < maxRecent && now.Sub(r.ring[r.oldest].at) < keepRecent) {
		r.ring = slices.Insert(r.ring, r.oldest, acknowledged{})
	}
	slot := &r.ring[r.oldest]
	r.oldest = (r.oldest + 1) % len(r.ring)
	key, limits := append(slot.check.Key[:0], c.Key...), append(slot.check.Limits[:0], c.Limits...)
	slot.at, slot.check = now, *c
	slot.check.Key, slot.check.Limits = key, limits
	slot.check.Address, slot.check.Tenant = nil, nil
}

// MoveTo empties r into a backlog, because its holder may have crashed.
func (r *Recent) MoveTo(b *Backlog, now bucket.Instant) {
	r.mu.Lock()
	ring := r.ring
	r.ring, r.oldest = nil, 0
	r.mu.Unlock()
	for i := range ring {
		if now.Sub(ring[i].at) < maxResendAge {
			b.Keep(time.Now(), &ring[i].check)
		}
	}
}
