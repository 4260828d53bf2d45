package counter

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// This file has what works on both layouts of a sliding window (exact.go and slots.go), by listing its hits.

// TimedHits are hits of one entry, and the latest time at which they may have been spent.
type TimedHits struct {
	At    bucket.Instant
	Count uint64
}

// Hits lists the hits of a sliding entry that count at now, oldest first.
func (e *Entry) Hits(now bucket.Instant, buf *[40]TimedHits) []TimedHits {
	h := buf[:0]
	span := e.Span()
	last := e.Expiry() - span
	if e.Kind() == Exact {
		for i, n := e.exactExpired(now), e.param(); i < n; i++ {
			h = append(h, TimedHits{At: e.exactTime(i, last, exactShift(span)), Count: 1})
		}
		return h
	}
	var v View
	e.View(&v, now)
	for s := v.oldest(); s <= v.current; s++ {
		if n := v.usedIn(s); n > 0 {
			h = append(h, TimedHits{At: min(last, v.layout.Start(s+1)-1), Count: n})
		}
	}
	return h
}

// HitsBefore returns how many hits of a sliding window may have been spent before an instant.
func (e *Entry) HitsBefore(now, before bucket.Instant) (n uint64) {
	if e.Kind() != Exact {
		_, end := e.SlotAround(before)
		before = end - 1
	}
	var buf [40]TimedHits
	for _, h := range e.Hits(now, &buf) {
		if h.At <= before {
			n = saturating.Add(n, h.Count)
		}
	}
	return n
}

// Resolution returns the length of the time in which hits that Hits lists with one instant were spent.
func (e *Entry) Resolution() bucket.Instant {
	if e.Kind() == Exact {
		return 1 << exactShift(e.Span())
	}
	return bucket.Instant(e.layout().Width)
}

// SlotAround returns the start and the exclusive end of the slot that contains t. The entry must have slots.
func (e *Entry) SlotAround(t bucket.Instant) (start, end bucket.Instant) {
	g := e.layout()
	return g.Start(g.Slot(t)), g.Start(g.Slot(t) + 1)
}

// slidingSpendEarlier adds hits that may be older than the entry's last one.
func (e *Entry) slidingSpendEarlier(now, at bucket.Instant, limit *bucket.Limit, hits uint64) {
	last := e.Expiry() - e.Span()
	if at >= last {
		e.Spend(at, limit, 0, hits)
		return
	}
	if now >= e.Expiry() {
		return // they are older than hits that have expired
	}
	e.ForgetSpacing()
	var buf [40]TimedHits
	all := append(e.Hits(now, &buf), TimedHits{At: at, Count: hits})
	switch total := saturating.Add(e.Used(now, 0), hits); {
	case e.Kind() != Exact:
		e.setHits(e.Kind(), e.param(), last, all)
	case total > maxExact:
		e.setHits(max(slidingKind(uint64(limit.Count)), slidingKind(total)), 0, last, all)
	default:
		slices.SortFunc(all, func(a, b TimedHits) int { return cmp.Compare(a.At, b.At) })
		e.Clear(Exact)
		for _, h := range all {
			e.exactSpend(h.At, limit, h.Count)
		}
	}
}

// convert changes a sliding entry to kind k, or to a coarser one if its counts require that. param
// is the new phase. The entry must have no spacing.
//
// An entry is converted when COUNT was raised while it was live, and when generations are
// compacted. Its kind only becomes coarser until it expires. Every hit moves to the slot of the
// latest time at which it may have been spent. So no hit expires early, and none is extended by
// more than one slot of the new kind.
func (e *Entry) convert(k Kind, param uint64) {
	var buf [40]TimedHits
	last := e.Expiry() - e.Span()
	h := e.Hits(last, &buf)
	e.setHits(k, param, last, h)
}

// setHits makes the entry one of kind k or coarser, with these hits. last is the time of the last hit.
func (e *Entry) setHits(k Kind, param uint64, last bucket.Instant, h []TimedHits) {
	span := e.Span()
again:
	for {
		g := slotring.New(k.slotSize(), uint64(span), param)
		var m [5]uint64
		newest := g.Slot(last)
		for _, x := range h {
			s := g.Slot(x.At)
			if s+g.SlotCount() <= newest {
				continue
			}
			v := saturating.Add(g.Hits(&m, s), x.Count)
			if v > g.MaxHits() {
				if !g.IsWidest() {
					k, param = k+1, 0
					continue again
				}
				v = g.MaxHits()
			}
			g.SetHits(&m, s, v)
		}
		flags := e.header & denyingMask
		e.header = uint64(k) | flags | param<<paramShift
		e.data = m
		e.SetExpiry(last + span)
		return
	}
}
