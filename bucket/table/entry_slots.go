package table

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// A sliding window with COUNT above 10 counts its hits in time slots: 40 slots of one byte, 20 of
// two or 10 of four, whichever is the smallest that can count to COUNT.
//
// The n slots form a ring (package slotring). Each lasts window/(n−1), rounded up, and a hit counts
// for n slots from the start of its own. That is at least the window, so there is no
// over-admission, and at most one slot more. Slots of window/n would be too short: a hit at the end
// of a slot would expire after n−1 slots, and up to twice COUNT could be allowed. No hit counts
// after the entry has expired, so Retry never exceeds the window.
//
// param/128 is the phase: the fraction of a slot by which all slots are shifted. It is 0 in a new
// entry. An imported entry keeps the phase that it had on the other node, rounded up. So k
// transfers make it stricter by k/128 of a slot, not by k slots.

// slotSize is for the kinds that have slots. For attempts it is above FourBytes, which slotring.New
// treats as FourBytes.
func (k kind) slotSize() slotring.Size { return slotring.Size(k - slots1) }

func (e *entry) layout() slotring.Layout {
	return slotring.New(e.kind().slotSize(), uint64(e.span()), e.param())
}

// A slotView is a copy of an entry's slots at one instant, without the expired hits. A check
// computes it once, and uses it to count, to spend and to compute waits.
type slotView struct {
	layout  slotring.Layout
	data    [5]uint64
	current uint64 // the number of the slot that the instant is in
	valid   bool   // false: the view was not made, or the entry has changed since
}

// view fills in v. If now is before the last hit, the view is of the last hit's instant.
func (e *entry) view(v *slotView, now bucket.Instant) {
	v.layout = e.layout()
	v.valid = true
	v.data = e.data
	last := e.expiry() - e.span()
	if now <= last {
		v.current = v.layout.Slot(last)
		return
	}
	v.current = v.layout.Slot(now)
	if last >= v.layout.Start(v.current) {
		return
	}
	v.layout.ClearPassed(&v.data, v.layout.Slot(last), v.current)
}

func (v *slotView) wait(need uint64, expiry bucket.Instant) bucket.Instant {
	return v.layout.Wait(&v.data, v.current, need, expiry)
}

func (e *entry) slotsUsed(now bucket.Instant) uint64 {
	var v slotView
	e.view(&v, now)
	return v.layout.Sum(&v.data)
}

func (e *entry) slotsWait(now bucket.Instant, need uint64) bucket.Instant {
	var v slotView
	e.view(&v, now)
	return v.wait(need, e.expiry())
}

func (e *entry) slotsSpend(now bucket.Instant, hits uint64) {
	var v slotView
	e.view(&v, now)
	e.slotsAdd(&v, now, hits)
}

// slotsAdd spends hits on the entry, and keeps its view up to date.
func (e *entry) slotsAdd(v *slotView, now bucket.Instant, hits uint64) {
	span := e.span()
	now = max(now, e.expiry()-span)
	e.setExpiry(now + span)
	for {
		n := addSat(v.layout.Hits(&v.data, v.current), hits)
		if n > v.layout.MaxHits() {
			if !v.layout.IsWidest() {
				// The slot overflows: COUNT was raised on the live entry, or generations were
				// compacted.
				e.data = v.data
				e.convert(max(e.kind()+1, slidingKind(n)), 0)
				e.view(v, now)
				continue
			}
			n = v.layout.MaxHits()
		}
		v.layout.SetHits(&v.data, v.current, n)
		e.data = v.data
		return
	}
}

// slotsRefund keeps expired hits: if the clock jumps backward, they count again.
func (e *entry) slotsRefund(now, at bucket.Instant, hits uint64) bool {
	g := e.layout()
	span := e.span()
	last := e.expiry() - span
	now = max(now, last)
	first, end := g.Slot(now)-(g.SlotCount()-1), g.Slot(last)
	take := func(s uint64) {
		v := g.Hits(&e.data, s)
		d := min(v, hits)
		g.SetHits(&e.data, s, v-d)
		hits -= d
	}
	if at >= 0 {
		s := g.Slot(at)
		if at+span <= now || s < first || at > last {
			return true // the hits have expired, or the entry has been reset since
		}
		for i := s; i <= min(s+1, end); i++ { // convert may have moved the hits to s+1
			take(i)
		}
	}
	for s := first; hits > 0 && s <= end; s++ {
		take(s)
	}
	for s := end; s > end-g.SlotCount(); s-- {
		if g.Hits(&e.data, s) > 0 {
			// The hits that are left were spent before their slot ended.
			e.setExpiry(min(last, g.Start(s+1)-1) + span)
			return true
		}
	}
	return false
}

// timedHits are hits of one entry, and the latest time at which they may have been spent.
type timedHits struct {
	at    bucket.Instant
	count uint64
}

// hits lists the hits of a sliding entry that count at now, oldest first.
func (e *entry) hits(now bucket.Instant, buf *[40]timedHits) []timedHits {
	h := buf[:0]
	span := e.span()
	last := e.expiry() - span
	if e.kind() == exact {
		for i, n := e.exactExpired(now), e.param(); i < n; i++ {
			h = append(h, timedHits{e.exactTime(i, last, exactShift(span)), 1})
		}
		return h
	}
	var v slotView
	e.view(&v, now)
	for s := v.current - (v.layout.SlotCount() - 1); s <= v.current; s++ {
		if n := v.layout.Hits(&v.data, s); n > 0 {
			h = append(h, timedHits{min(last, v.layout.Start(s+1)-1), n})
		}
	}
	return h
}

// convert changes a sliding entry to kind k, or to a coarser one if its counts require that. param
// is the new phase.
//
// An entry is converted when COUNT was raised while it was live, and when generations are
// compacted. Its kind only becomes coarser until it expires. Every hit moves to the slot of the
// latest time at which it may have been spent. So no hit expires early, and none is extended by
// more than one slot of the new kind.
func (e *entry) convert(k kind, param uint64) {
	var buf [40]timedHits
	last := e.expiry() - e.span()
	h := e.hits(last, &buf)
	e.setHits(k, param, last, h)
}

// setHits makes the entry one of kind k or coarser, with these hits. last is the time of the last hit.
func (e *entry) setHits(k kind, param uint64, last bucket.Instant, h []timedHits) {
	span := e.span()
again:
	for {
		g := slotring.New(k.slotSize(), uint64(span), param)
		var m [5]uint64
		newest := g.Slot(last)
		for _, x := range h {
			s := g.Slot(x.at)
			if s+g.SlotCount() <= newest {
				continue
			}
			v := addSat(g.Hits(&m, s), x.count)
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
		e.setExpiry(last + span)
		return
	}
}
