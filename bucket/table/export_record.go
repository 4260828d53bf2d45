package table

import (
	"math/bits"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/slotring"
)

// A Record is one line, ready to be sent: eight words of 64 bits. It has durations instead of
// instants, so the clocks of two nodes need not agree.
type Record struct {
	ID ID
	// Header has from the top: 52 bits, the time in µs from the export until the line expires; 8
	// bits aux; 1 bit denying; 3 bits kind. 0 µs says that the line counts no more.
	Header uint64
	// Data depend on the kind:
	//   - exact: aux marks. Each is how long before the last hit its own hit was, in the window's
	//     units, rounded down. So no hit is older on arrival than it was.
	//   - slots: the slots in order, that of the last hit at the end. aux says how far into its
	//     slot the last hit was, in 256ths, rounded down. If hits are lent, the last hit is up to a
	//     slot ahead of the export.
	//   - fixed: hits; µs until the window ends (negative: it has ended, but its end is remembered); µs
	//     since it began. aux is firstHit, inZone or 0.
	//   - token: whole tokens that are missing; the fraction; µs since the bucket was full. What was
	//     refilled until the export is subtracted already, at the COUNT that the line was last written
	//     under.
	Data [5]uint64
}

const recordParamShift = 4

func (r *Record) kind() kind { return kind(r.Header & kindMask) }

// left returns how long after the export the line expires.
func (r *Record) left() bucket.Instant { return bucket.Instant(r.Header >> expiryShift) }
func (r *Record) family() family       { return families[r.Header&kindMask] }

// record returns the line as it is at now.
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

// record is the part of Partition.record that needs no other line.
func (e *entry) record(now bucket.Instant) Record {
	r := Record{ID: e.id, Data: e.data}
	param := uint64(0)
	switch k := e.kind(); k {
	case exact:
		span := e.span()
		last, shift := e.expiry()-span, exactShift(span)
		now = max(now, last) // if the clock jumped back, it counts as being at the last hit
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
			// The clock jumped back. (Less than a slot is no jump: if hits are lent, the line has
			// seen an instant ahead.)
			now = last
		}
		r.Data = g.Rotated(&r.Data, newest+1)
		param = uint64(last-g.Start(newest)) << 8 / g.Width
	case fixed:
		param = e.param()
		r.Data = [5]uint64{e.data[fixedHits], uint64(e.clampToTwoWindows(e.fixedEnd() - now)), uint64(e.clampToTwoWindows(now - e.fixedStart()))}
	}
	r.Header = uint64(max(e.expiry()-now, 0))<<expiryShift | param<<recordParamShift | e.header&(denyingMask|kindMask)
	return r
}

// clampToTwoWindows cuts a time of a fixed window to two windows before or after the export. Nodes of the
// release before refuse a record with more, and with it the whole partition. A line has more if it
// was folded, if it was just dropped (dropLine), or if the clock jumped back.
func (e *entry) clampToTwoWindows(d bucket.Instant) bucket.Instant {
	return min(max(d, -2*e.span()), 2*e.span())
}

// tokenRecord subtracts what was refilled. The bucket refills its histories one after the other
// (sum.go), each for as long as its tokens take at the COUNT that its line was written under. So
// the copy says what is missing of this history after its turn so far. Then copies of several
// histories add up to what is missing of all.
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

// entry returns the line of the record, with instants of this node's clock. It returns false for a
// record that no export makes.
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
		// If hits are lent until an instant ahead, the line expires a window after that.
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
		e.data[tokenWritten], e.data[tokenNotFullSince] = uint64(now), uint64(now-since)
		e.resetMissing(now)
	default:
		ok = false
	}
	if ok && left == 0 {
		// The line counts no more. Of a fixed window, the end does not matter then.
		e = entry{id: e.id, header: uint64(k)}
		e.setExpiry(now)
	}
	return e, ok
}

// exactFromRecord turns the ages of the hits into marks.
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

// slotsFromRecord lays the slots out on a grid of this node's clock. Each slot of the record
// becomes one of ours, which begins with it, or up to 1/128 of a slot later: a phase is rounded up.
// If the last hit came before that, it counts as the first one of its slot.
func (e *entry) slotsFromRecord(last bucket.Instant, into uint64) {
	span := e.span()
	width := slotring.New(e.kind().slotSize(), uint64(span), 0).Width
	begin := last - bucket.Instant(into*width>>8)
	s, off := uint64(begin+slotring.Bias)/width, uint64(begin+slotring.Bias)%width // without a phase, it begins in our slot s
	phase := (off<<slotring.PhaseBits + width - 1) / width
	if phase > paramMask { // the beginning of the next slot
		s, phase = s+1, 0
	}
	g := slotring.New(e.kind().slotSize(), uint64(span), phase)
	// The record's ring begins with our slot s+1, and ours with slot 0. So it is turned back by s+1
	// slots, which is (n-1)*(s+1) forward.
	e.data = g.Rotated(&e.data, (g.SlotCount()-1)*(s+1))
	e.header = e.header&(denyingMask|kindMask) | phase<<paramShift
	e.setExpiry(max(last, g.Start(s)) + span)
}

// fixedFromRecord keeps an end that is not aligned to our clock. If it lies in the second half of
// our window, it keeps the line until our own boundary (fixed.go).
func (e *entry) fixedFromRecord(now bucket.Instant, param uint64) {
	// earlier releases have stored them uncut
	until, since := e.clampToTwoWindows(bucket.Instant(e.data[1])), e.clampToTwoWindows(bucket.Instant(e.data[2]))
	end := now + until
	e.data[fixedEnds], e.data[fixedBegan] = uint64(end), uint64(now-since)
	expiry := end
	switch start, next := e.id.Window().Bounds(end); {
	case param == firstHit:
		e.setParam(param)
	case param == inZone: // the boundary is not known here, but the two clocks do not differ by an hour
		e.setParam(param)
		expiry = end.Add(time.Hour)
	case inSecondHalf(end, start, next):
		expiry = next
	}
	e.setExpiry(expiry)
}
