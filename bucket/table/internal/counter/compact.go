package counter

import (
	"slices"

	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
)

// Compact adds what o counts to e. They are two entries of the counter `all`. The flags of e are undefined
// afterward.
//
// Compared with the two separate entries, the compacted one has these properties:
//   - No hit expires sooner.
//   - A hit in a sliding window counts for at most one slot longer, of the compacted entry's kind. Up
//     to ten hits stay exact. Before that, both entries lose their spacing.
//   - Two overlapping fixed windows become one, with the later end. Their ends differ only by the
//     clock skew of the holders. If they do not overlap, the earlier one has ended.
//   - A token bucket is exact, except for what the older entry refilled until the newer one was
//     written. That is computed at the COUNT of the older one's last write, as in a Record.
func (e *Entry) Compact(o *Entry, all Sum) {
	switch e.Kind() {
	case Fixed:
		e.compactWindows(o)
	case Token:
		e.compactToken(o, all)
	default:
		e.ForgetSpacing()
		e.compactSliding(o.withoutSpacing())
	}
}

func (e *Entry) compactSliding(o *Entry) {
	var a, b [40]TimedHits
	span := e.Span()
	newer := e
	if o.Expiry() > e.Expiry() {
		newer = o
	}
	last := newer.Expiry() - span
	h := append(e.Hits(e.Expiry()-span, &a), o.Hits(o.Expiry()-span, &b)...)
	k := max(e.Kind(), o.Kind())
	if k == Exact {
		h = slices.DeleteFunc(h, func(x TimedHits) bool { return x.At+span <= last })
	}
	if k == Exact && len(h) <= maxExact {
		slices.SortFunc(h, func(x, y TimedHits) int { return int(x.At - y.At) })
		e.Clear(Exact)
		for i, x := range h {
			e.setExactStamp(uint64(i), uint32(exactUnits(x.At, exactShift(span))))
		}
		e.setParam(uint64(len(h)))
		e.SetExpiry(last + span)
		return
	}
	var phase uint64
	switch {
	case k == Exact:
	case e.Kind() == o.Kind():
		phase = laterPhase(e.param(), o.param())
	case newer.Kind() == k: // so that its hits do not move
		phase = newer.param()
	}
	e.setHits(max(k, Slots1), phase, last, h)
}

// laterPhase returns the phase whose slots end less than half a slot after those of the other. Each
// transfer delays a phase slightly, so the other one would extend hits by nearly a slot at each restart.
func laterPhase(a, b uint64) uint64 {
	if (a-b)&paramMask <= paramMask/2 {
		return a
	}
	return b
}

func (e *Entry) compactWindows(o *Entry) {
	earlier, later := *e, *o
	if earlier.FixedEnd() > later.FixedEnd() {
		earlier, later = later, earlier
	}
	if later.FixedStart() < earlier.FixedEnd() {
		later.data[fixedHits] = saturating.Add(earlier.data[fixedHits], later.data[fixedHits])
		first, isKnown := earlier.Original()
		second, _ := later.Original()
		later.data[fixedBegan] = uint64(min(earlier.FixedStart(), later.FixedStart()))
		if isKnown && later.Alignment() == FirstHit {
			later.SetOriginal(min(first, second))
		}
	}
	later.SetExpiry(max(earlier.Expiry(), later.Expiry()))
	*e = later
}

// compactToken combines two token entries as of the later write. The result has the newer entry's
// missing tokens, plus enough of the older one's that the refill takes as long as before.
func (e *Entry) compactToken(o *Entry, all Sum) {
	older, newer := *o, *e
	if older.WrittenAt() > newer.WrittenAt() {
		older, newer = newer, older
	}
	at := newer.WrittenAt()
	var before Sum
	for _, other := range all {
		if other != e && other != o && other.WrittenAt() <= at {
			before = append(before, other)
		}
	}
	without := max(before.FullAgainAt()-at, 0)
	with := max(append(before, &older).FullAgainAt()-at, 0)
	refills := older.Expiry() - older.WrittenAt()
	left := min(with-without, refills)
	if left > 0 {
		span := uint64(newer.Span())
		whole, frac := portion(older.data[tokenWhole], older.data[tokenPart], left, refills, span)
		frac += newer.data[tokenPart]
		if frac >= span {
			whole, frac = whole+1, frac-span
		}
		newer.data[tokenWhole], newer.data[tokenPart] = min(saturating.Add(newer.data[tokenWhole], whole), MaxMissing), frac
		newer.addSummary(&older)
		newer.SetExpiry(newer.Expiry() + left)
	}
	*e = newer
}
