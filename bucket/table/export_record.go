package table

import (
	"math/bits"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// A Record is the exported form of an entry: eight 64-bit words. It has durations instead of
// instants, so the clocks of two nodes need not agree.
type Record struct {
	ID ID
	// Header has, from the most significant bit: 52 bits for the µs from the export until the entry
	// expires, 8 bits param, 1 bit denying and 3 bits kind. 0 µs marks an expired or removed entry.
	Header uint64
	// Data depends on the kind:
	//   - exact: param ages. Each is the time from its hit to the last hit, in the window's units,
	//     rounded down, so an import never makes a hit older.
	//   - slots: the slots in order, ending with that of the last hit. param is the position of the
	//     last hit within its slot, in 256ths, rounded down. During a lease, the last hit is up to
	//     a slot after the export.
	//   - fixed: the hits; µs until the window ends (negative if it has ended); µs since it started.
	//     param is firstHit, inZone or 0. A ticket, an end record and a saved sighting also have their
	//     last two words. Others may have an original instant in the last (entry_original.go).
	//   - token: whole missing tokens; the fraction; µs since the bucket was full. The refill up to the
	//     export is already subtracted, at the COUNT of the entry's last write. Then what a refund
	//     needs, or 0 (exportSummary).
	//
	// In snapshots of releases up to 0.5.0, the last two words of these are 0 (import_earlier.go).
	Data [5]uint64
}

const recordParamShift = 4

func (r *Record) kind() kind { return kind(r.Header & kindMask) }

// left returns how long after the export the entry expires.
func (r *Record) left() bucket.Instant { return bucket.Instant(r.Header >> expiryShift) }
func (r *Record) family() family       { return families[r.Header&kindMask] }

// record exports an entry as of now.
func (gs *generationSet) record(e *entry, now bucket.Instant) Record {
	if gs.expired(e, now) {
		return Record{ID: e.id, Header: uint64(e.kind())}
	}
	r := e.record(now)
	if e.kind() == token {
		gs.tokenRecord(e, now, &r)
	}
	return r
}

// record is the part of generationSet.record that does not depend on other generations.
func (e *entry) record(now bucket.Instant) Record {
	r := Record{ID: e.id, Data: e.data}
	param := uint64(0)
	switch k := e.kind(); k {
	case exact:
		span := e.span()
		last, shift := e.expiry()-span, exactShift(span)
		now = max(now, last) // if the clock jumped backward, export as of the last hit
		left := e.exactExpired(now)
		param = e.param() - left
		m := entry{id: e.id}
		for i := range param {
			m.setExactStamp(i, uint32((last-e.exactTime(left+i, last, shift))>>shift))
		}
		r.Data = m.data
	case slots1, slots2, slots4:
		last, g := e.expiry()-e.span(), e.layout()
		newest := g.Slot(last)
		if now >= g.Start(newest+1) {
			g.ClearPassed(&r.Data, newest, g.Slot(now))
		} else if now < last-bucket.Instant(g.Width) {
			// The clock jumped backward. Less than a slot is not a jump, because a lease moves the
			// last hit into the future.
			now = last
		}
		r.Data = g.Rotated(&r.Data, newest+1)
		param = uint64(last-g.Start(newest)) << 8 / g.Width
	case fixed:
		param = e.param()
		r.Data = [5]uint64{e.data[fixedHits], uint64(e.clampToTwoWindows(e.fixedEnd() - now)), uint64(e.clampToTwoWindows(now - e.fixedStart()))}
		switch e.auxKind() {
		case auxTicket, auxSighting:
			r.Data[3], r.Data[auxEpoch] = e.data[3], e.exportOriginal()
		case auxEnd:
			if noteFlags(e.data[noteChange])&isAccounted != 0 {
				r.Data[noteChange], r.Data[noteOrigin] = e.data[noteChange], e.data[noteOrigin]
			}
		default:
			r.Data[auxEpoch] = e.exportOriginal()
		}
	}
	r.Header = uint64(max(e.expiry()-now, 0))<<expiryShift | param<<recordParamShift | e.header&(denyingMask|kindMask)
	return r
}

// clampToTwoWindows limits a duration in the record of a fixed window to two windows in either
// direction. The previous release rejects a larger one, and the whole partition with it. An entry
// can exceed the bound after compaction, after dropEntry, or if the clock jumped backward.
func (e *entry) clampToTwoWindows(d bucket.Instant) bucket.Instant {
	return min(max(d, -2*e.span()), 2*e.span())
}

// tokenRecord subtracts what was refilled. The bucket refills its generations in sequence
// (generation_sum.go), each for as long as its tokens take at the COUNT of its last write. The
// record has what is still missing of this generation, so the records of all generations add up.
func (gs *generationSet) tokenRecord(e *entry, now bucket.Instant, r *Record) {
	var buf [maxGenerations]*entry
	entries := gs.entriesOf(e.id, tokenFamily, buf[:0])
	sortByWrite(entries)
	now = max(now, e.writtenAt())
	var end, refills bucket.Instant
	for _, m := range entries {
		at := m.writtenAt()
		refills = m.expiry() - at
		end = max(end, at) + refills
		if m == e {
			break
		}
	}
	left := min(end-now, refills)
	whole, frac := portion(e.data[tokenWhole], e.data[tokenPart], left, refills, uint64(e.span()))
	r.Data = [5]uint64{whole, frac, uint64(max(now-e.notFullSince(), 0))}
	// The importer may refill the generations in another order, so each gets the summary of all.
	r.Data[3], r.Data[4] = e.exportSummary(now)
	if len(entries) > 1 {
		var all entry
		all.data[tokenWritten] = uint64(now)
		all.continueSummary(now, entries)
		r.Data[2] = uint64(max(now-all.notFullSince(), 0))
		r.Data[3], r.Data[4] = all.exportSummary(now)
	}
	r.Header = r.Header&(1<<expiryShift-1) | uint64(max(left, 0))<<expiryShift
}

// portion returns a/b of the tokens, rounded up. a is at most b.
func portion(whole, frac uint64, a, b bucket.Instant, span uint64) (uint64, uint64) {
	if a <= 0 {
		return 0, 0
	}
	x, y := uint64(a), uint64(b)
	hi, lo := bits.Mul64(whole, x)
	whole, rest := bits.Div64(hi, lo, y)
	hi, lo = bits.Mul64(rest, span)
	hi2, lo2 := bits.Mul64(frac, x)
	lo, c := bits.Add64(lo, lo2, 0)
	lo, c2 := bits.Add64(lo, y-1, 0)
	frac, _ = bits.Div64(hi+hi2+c+c2, lo, y)
	if frac >= span {
		whole, frac = whole+1, frac-span
	}
	return whole, frac
}

// entry converts the record to an entry on this node's clock. It returns false if the record is
// invalid.
func (r *Record) entry(now bucket.Instant) (entry, bool) {
	e := entry{id: r.ID, header: r.Header & (denyingMask | kindMask), data: r.Data}
	left := r.left()
	param := r.Header >> recordParamShift & 0xff
	w := r.ID.Window()
	k := e.kind()
	if w < bucket.MinWindow || (w > bucket.MaxWindow && (w != bucket.Month || k != fixed)) {
		return e, false
	}
	span := w.Micros()
	e.setExpiry(now + left)
	last := now + left - span
	ok := left <= span
	switch k {
	case exact:
		ok = ok && param <= maxExact && e.exactFromRecord(last, param)
	case slots1, slots2, slots4:
		// During a lease, the entry expires one window after the end of the lease.
		if g := slotring.New(k.slotSize(), uint64(span), 0); left > span && left <= span+bucket.Instant(g.Width) {
			ok = true
		}
		e.slotsFromRecord(last, param)
	case fixed:
		ok = true
		e.fixedFromRecord(now, param)
	case token:
		since := bucket.Instant(r.Data[2])
		ok = e.data[tokenWhole] <= maxMissing && e.data[tokenPart] < uint64(span) && 0 <= since && since <= maxExpiry
		e.data[tokenWritten], e.data[tokenNotFullSince] = uint64(now), uint64(max(now-since, 0))
		e.importSummary(now, r.Data[3], r.Data[4])
	default:
		ok = false
	}
	if ok && left == 0 {
		// The entry has expired, so even the end of a fixed window is irrelevant.
		e = entry{id: e.id, header: uint64(k)}
		e.setExpiry(now)
	}
	return e, ok
}

// exactFromRecord converts the ages of the hits to timestamps.
func (e *entry) exactFromRecord(last bucket.Instant, n uint64) bool {
	shift := exactShift(e.span())
	units := exactUnits(last, shift)
	before := uint32(1<<31 - 1)
	for i := range n {
		age := e.exactStamp(i)
		if age > before {
			return false
		}
		before = age
		e.setExactStamp(i, uint32(units)-age)
	}
	e.setParam(n)
	return true
}

// slotsFromRecord maps the record's slots to this node's clock. Each becomes a local slot that
// starts at the same time, or up to 1/128 of a slot later, because the phase is rounded up.
func (e *entry) slotsFromRecord(last bucket.Instant, into uint64) {
	span := e.span()
	width := slotring.New(e.kind().slotSize(), uint64(span), 0).Width
	begin := last - bucket.Instant(into*width>>8)
	// without a phase, it begins in our slot s
	s, off := uint64(begin+slotring.Bias)/width, uint64(begin+slotring.Bias)%width
	phase := (off<<slotring.PhaseBits + width - 1) / width
	if phase > paramMask { // the beginning of the next slot
		s, phase = s+1, 0
	}
	g := slotring.New(e.kind().slotSize(), uint64(span), phase)
	// The record's ring starts with local slot s+1, and the entry's with slot 0. So it is rotated
	// back by s+1 slots, which is (n-1)*(s+1) forward.
	e.data = g.Rotated(&e.data, (g.SlotCount()-1)*(s+1))
	e.header = e.header&(denyingMask|kindMask) | phase<<paramShift
	if last < g.Start(s) {
		// All hits of the newest slot precede its new start, so they belong to the slot before. Only
		// if they do not fit there is the last hit delayed, which can make a wait exceed the window.
		if both := g.Hits(&e.data, s-1) + g.Hits(&e.data, s); both <= g.MaxHits() {
			g.SetHits(&e.data, s-1, both)
			g.SetHits(&e.data, s, 0)
		} else {
			last = g.Start(s)
		}
	}
	e.setExpiry(last + span)
}

// fixedFromRecord preserves an end that is unaligned on this node's clock. If it is in the second
// half of a local window, the entry is kept until the local boundary (entry_fixed.go).
func (e *entry) fixedFromRecord(now bucket.Instant, param uint64) {
	// Earlier releases stored these without clamping.
	until, since := e.clampToTwoWindows(bucket.Instant(e.data[1])), e.clampToTwoWindows(bucket.Instant(e.data[2]))
	end := now + until
	e.data[fixedEnds], e.data[fixedBegan] = uint64(end), uint64(now-since)
	expiry := end
	switch start, next := e.id.Window().Bounds(end); {
	case param == firstHit:
		e.setParam(param)
		e.completeEarlierFormat()
	case param == inZone: // the boundary is not known here, but the two clocks do not differ by an hour
		e.setParam(param)
		expiry = end.Add(time.Hour)
	case inSecondHalf(end, start, next):
		expiry = next
	}
	e.setExpiry(expiry)
}
