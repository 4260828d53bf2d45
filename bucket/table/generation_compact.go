package table

import (
	"math/bits"
	"slices"
)

// If a partition has too many generations, the two oldest are compacted into one, entry by entry.
// That happens if it is claimed repeatedly within one window, or after a network partition. The own
// generation is never compacted, and a claim spares the one before it.
//
// Compared with the two separate entries, the compacted one has these properties:
//   - No hit expires sooner.
//   - A hit in a sliding window counts for at most one slot longer, of the compacted entry's kind. Up
//     to ten hits stay exact.
//   - Two overlapping fixed windows become one, with the later end. Their ends differ only by the
//     clock skew of the holders. If they do not overlap, the earlier one has ended.
//   - A token bucket is exact, except for what the older entry refilled until the newer one was
//     written. That is computed at the COUNT of the older one's last write, as in a Record.
//
// The name of the result is derived from the two names, so nodes that compact the same generations
// agree on it. Both names are retired: a later export of either overlaps with what is counted here,
// so it is ignored. Hits that only that export had are lost, which is the price of a fifth
// generation.

// compactOldest compacts the two other generations with the lowest names.
func (p *Partition) compactOldest() {
	slices.SortFunc(p.others, func(a, b *generation) int { return a.name.compare(b.name) })
	older, newer := p.others[0], p.others[1]
	retired := []RetiredGeneration{{older.name, compactedSeq}, {newer.name, compactedSeq}}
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
		// Another node compacted the same two, and its result was merged here. Keep the newer one:
		// other nodes reject a partition that has a name twice.
		if twin.seq > to.seq {
			twin = to
		}
		p.release(twin.count)
		p.freeEntries(twin)
		p.others = slices.DeleteFunc(p.others, func(h *generation) bool { return h == twin })
	}
	p.retired.add(retired...)
	p.table.compacted.Add(1)
	p.exportAllNext = true
	p.clearEvictHint()
}

// compactedName returns the name of two compacted generations. It has the later epoch, and a hash
// instead of a start ID.
func compactedName(a, b GenerationName) GenerationName {
	x := (a.Epoch+1)*0x9e3779b97f4a7c15 ^ a.StartID
	x = bits.RotateLeft64(x*0xbf58476d1ce4e5b9, 31) ^ (b.Epoch+1)*0x94d049bb133111eb ^ b.StartID
	return GenerationName{max(a.Epoch, b.Epoch), x * 0x9e3779b97f4a7c15}
}

// compactEntry adds what e counts to m. Both are still in their generations.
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
	var phase uint64
	switch {
	case k == exact:
	case e.kind() == o.kind():
		phase = laterPhase(e.param(), o.param())
	case newer.kind() == k: // so that its hits do not move
		phase = newer.param()
	}
	e.setHits(max(k, slots1), phase, last, h)
}

// laterPhase returns the phase whose slots end less than half a slot after those of the other. Each
// transfer delays a phase slightly, so the other one would extend hits by nearly a slot at each restart.
func laterPhase(a, b uint64) uint64 {
	if (a-b)&paramMask <= paramMask/2 {
		return a
	}
	return b
}

func (e *entry) compactFixed(o *entry) {
	switch e.auxKind() {
	case auxLockout:
		e.compactViolations(o)
	case auxMark:
		e.compactMarks(o)
	case auxEnd:
		e.compactEnds(o)
	default:
		e.compactWindows(o)
	}
}

func (e *entry) compactWindows(o *entry) {
	earlier, later := *e, *o
	if earlier.fixedEnd() > later.fixedEnd() {
		earlier, later = later, earlier
	}
	if later.fixedStart() < earlier.fixedEnd() {
		later.data[fixedHits] = addSat(earlier.data[fixedHits], later.data[fixedHits])
		first, isKnown := earlier.original()
		second, _ := later.original()
		later.data[fixedBegan] = uint64(min(earlier.fixedStart(), later.fixedStart()))
		if isKnown && later.param() == firstHit {
			later.setOriginal(min(first, second))
		}
	}
	later.setExpiry(max(earlier.expiry(), later.expiry()))
	*e = later
}

// compactToken combines two token entries as of the later write. The result has the newer entry's
// missing tokens, plus enough of the older one's that the refill takes as long as before.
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
		newer.addSummary(&older)
		newer.setExpiry(newer.expiry() + left)
	}
	*m = newer
}
