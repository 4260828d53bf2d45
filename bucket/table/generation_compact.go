package table

import (
	"math/bits"
	"slices"
)

// If a partition has too many histories, the two oldest of the others are folded into one, line by
// line. That happens if it is claimed again and again within one window, or after a split.
//
// Compared with the two lines apart, the folded line obeys these laws:
//   - Nothing that counts leaves sooner.
//   - A hit in a sliding window counts for at most one slot longer, of the folded line's kind. Ten
//     hits and fewer stay exact.
//   - Two fixed windows that ran at the same time become one, with the later end. Their ends differ
//     only if the two holders' clocks did. If they did not run at the same time, the earlier one is
//     over.
//   - A token bucket is exact, except for what the older line refilled until the later one was written.
//     That is computed at the COUNT that the older one was last written under, as in a Record.
//
// The name of the result is computed from the two names, so nodes that fold the same histories
// agree on it. The two names are remembered as past: a later copy of either contains what is
// already counted here, so it is ignored. Hits that only that copy had are lost, which is the price
// of a fifth history.

// compactOldest folds the two others with the lowest names.
func (p *Partition) compactOldest() {
	slices.SortFunc(p.others, func(a, b *generation) int { return a.name.compare(b.name) })
	older, newer := p.others[0], p.others[1]
	past := []RetiredGeneration{{older.name, compactedSeq}, {newer.name, compactedSeq}}
	name := compactedName(older.name, newer.name)
	to, from := newer, older // the smaller one is put into the larger one
	if from.count > to.count {
		to, from = from, to
	}
	fewer := 0
	for i := range from.size() {
		switch e := from.at(i); {
		case e.empty():
		case e.kind() == attempts:
			fewer++
		default:
			m := to.find(e.id, e.family())
			if m == nil {
				*p.insertIn(to, e.id, e.kind()) = *e
				continue
			}
			p.compactEntry(m, e)
			fewer++
		}
	}
	p.release(fewer)
	p.freeEntries(from)
	twin := p.generationNamed(name)
	to.name, to.seq = name, addSat(older.seq, newer.seq)
	p.others = slices.DeleteFunc(p.others, func(h *generation) bool { return h == from })
	if twin != nil {
		// Another node has folded the same two, and its result was merged here. Of two copies of a
		// history the newer one counts. With both, no other node would take the partition.
		if twin.seq > to.seq {
			twin = to
		}
		p.release(twin.count)
		p.freeEntries(twin)
		p.others = slices.DeleteFunc(p.others, func(h *generation) bool { return h == twin })
	}
	p.retired.add(past...)
	p.table.compacted.Add(1)
	p.exportAllNext = true
	p.clearEvictHint()
}

// compactedName returns the name of two histories in one. Its epoch is that of the later one, and its
// start ID is no node's.
func compactedName(a, b GenerationName) GenerationName {
	x := (a.Epoch+1)*0x9e3779b97f4a7c15 ^ a.StartID
	x = bits.RotateLeft64(x*0xbf58476d1ce4e5b9, 31) ^ (b.Epoch+1)*0x94d049bb133111eb ^ b.StartID
	return GenerationName{max(a.Epoch, b.Epoch), x * 0x9e3779b97f4a7c15}
}

// compactEntry adds what l counts to m. Both are still in their histories.
func (gs *generationSet) compactEntry(m, e *entry) {
	flags := (m.header | e.header) & denyingMask
	switch m.kind() {
	case fixed:
		m.compactFixed(e)
	case token:
		gs.compactToken(m, e)
	default:
		m.compactSliding(e)
	}
	m.header |= flags
}

func (e *entry) compactSliding(o *entry) {
	var a, b [40]timedHits
	span := e.span()
	newer := e
	if o.expiry() > e.expiry() {
		newer = o
	}
	last := newer.expiry() - span
	h := append(e.hits(e.expiry()-span, &a), o.hits(o.expiry()-span, &b)...)
	k := max(e.kind(), o.kind())
	if k == exact {
		h = slices.DeleteFunc(h, func(x timedHits) bool { return x.at+span <= last })
	}
	if k == exact && len(h) <= maxExact {
		slices.SortFunc(h, func(x, y timedHits) int { return int(x.at - y.at) })
		e.clear(exact)
		for i, x := range h {
			e.setExactStamp(uint64(i), uint32(exactUnits(x.at, exactShift(span))))
		}
		e.setParam(uint64(len(h)))
		e.setExpiry(last + span)
		return
	}
	aux := uint64(0)
	if newer.kind() == k { // on the newer line's own grid its hits stay where they are
		aux = newer.param()
	}
	e.setHits(max(k, slots1), aux, last, h)
}

func (e *entry) compactFixed(o *entry) {
	if e.id.Window() == lockoutWindow {
		e.compactViolations(o)
		return
	}
	earlier, later := *e, *o
	if earlier.fixedEnd() > later.fixedEnd() {
		earlier, later = later, earlier
	}
	if later.fixedStart() < earlier.fixedEnd() {
		later.data[fixedHits] = addSat(earlier.data[fixedHits], later.data[fixedHits])
		later.data[fixedBegan] = uint64(min(earlier.fixedStart(), later.fixedStart()))
	}
	later.setExpiry(max(earlier.expiry(), later.expiry()))
	*e = later
}

// compactToken makes one line of two, written when the later one was. It has the later one's tokens,
// and so many of the older one's that the bucket takes as long to refill as before.
func (gs *generationSet) compactToken(m, e *entry) {
	older, newer := *e, *m
	if older.writtenAt() > newer.writtenAt() {
		older, newer = newer, older
	}
	at := newer.writtenAt()
	var buf [maxGenerations]*entry
	var before []*entry
	for _, other := range gs.entriesOf(e.id, tokenFamily, buf[:0]) {
		if other != e && other != m && other.writtenAt() <= at {
			before = append(before, other)
		}
	}
	without := max(fullAgainAt(before)-at, 0)
	with := max(fullAgainAt(append(before, &older))-at, 0)
	refills := older.expiry() - older.writtenAt()
	left := min(with-without, refills)
	if left > 0 {
		span := uint64(newer.span())
		whole, frac := portion(older.data[tokenWhole], older.data[tokenPart], left, refills, span)
		frac += newer.data[tokenPart]
		if frac >= span {
			whole, frac = whole+1, frac-span
		}
		newer.data[tokenWhole], newer.data[tokenPart] = min(addSat(newer.data[tokenWhole], whole), maxMissing), frac
		newer.data[tokenNotFullSince] = uint64(min(older.notFullSince(), newer.notFullSince()))
		newer.setExpiry(newer.expiry() + left)
	}
	*m = newer
}
