package table

import (
	"math/big"
	"math/bits"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
)

// The reference models of the algorithms.

// A model is a simple limiter that stores the time of every hit. There is one for each entry. Where
// a real entry may be stricter (slots), the model returns a range for its count: minUsed is the
// truth, and maxUsed counts each hit for one slot longer.
type model interface {
	// used returns the least and the most that an entry may count at now.
	used(now bucket.Instant, l bucket.Limit) (minUsed, maxUsed uint64)
	spend(now bucket.Instant, l bucket.Limit, n uint64) bucket.Instant
	// refund takes out n hits that were spent when the clock said `when` and that count as spent at
	// `at`; -1: the oldest.
	refund(now, when, at bucket.Instant, l bucket.Limit, n uint64)
}

func newModel(l bucket.Limit, strict bucket.Instant) model {
	switch l.Algorithm {
	case bucket.FixedWindow, bucket.FirstHitWindow:
		return &modelFixed{w: l.Window, firstHit: l.Algorithm == bucket.FirstHitWindow, in: l.TimeZone.Location()}
	case bucket.TokenBucket:
		return &modelToken{span: int64(l.Window) * 1000, spent: new(big.Int)}
	}
	return &modelSliding{span: bucket.Instant(l.Window) * 1000, strict: strict}
}

// modelSliding has two lists, because a refund without a receipt takes the oldest hits: from one
// the oldest that really count, from the other the oldest that may still be counted.
type modelSliding struct {
	span, strict bucket.Instant
	truth, late  modelHits
	// until is when nothing counts any more: one window after the last hit, whatever the slots. If
	// the last hit was refunded, an entry only knows the slot of the hit before, not its time.
	until bucket.Instant
}

// modelHits is the time of every hit. Hits that were spent together are together.
type modelHits []modelHit

type modelHit struct {
	at, receipt bucket.Instant // the receipt is what spend returned
	count       uint64
}

func (d modelHits) after(t bucket.Instant) uint64 {
	n := uint64(0)
	for _, h := range d {
		if h.at > t {
			n += h.count
		}
	}
	return n
}

func (d modelHits) newest(now bucket.Instant) bucket.Instant {
	for _, h := range d {
		now = max(now, h.at)
	}
	return now
}

// drop removes n hits: those spent at `at`, or the oldest after past if at < 0. It returns how many
// of the n it did not find.
func (d *modelHits) drop(at, past bucket.Instant, n uint64) uint64 {
	for i := range *d {
		if h := &(*d)[i]; h.receipt == at || (at < 0 && h.at > past) {
			k := min(n, h.count)
			h.count -= k
			n -= k
		}
	}
	*d = slices.DeleteFunc(*d, func(h modelHit) bool { return h.count == 0 })
	return n
}

func (d *modelSliding) used(now bucket.Instant, _ bucket.Limit) (minUsed, maxUsed uint64) {
	minUsed = d.truth.after(d.truth.newest(now) - d.span)
	late := d.late.newest(now)
	maxUsed = d.late.after(late - d.span - d.strict)
	if now >= d.until {
		maxUsed = 0
	}
	return minUsed, maxUsed
}

func (d *modelSliding) spend(now bucket.Instant, _ bucket.Limit, n uint64) bucket.Instant {
	if now >= d.until {
		d.late = nil
	}
	// If the clock jumped back, hits count as spent when the last one was. A refund may have taken
	// that one, and only from the truth.
	truth, late := d.truth.newest(now), d.late.newest(now)
	d.until = late + d.span
	d.truth = append(d.truth, modelHit{truth, late, n})
	d.late = append(d.late, modelHit{late, late, n})
	d.late = slices.DeleteFunc(d.late, func(h modelHit) bool { return h.at <= late-d.span-d.strict })
	d.truth = slices.DeleteFunc(d.truth, func(h modelHit) bool { return h.at <= truth-d.span })
	return late
}

func (d *modelSliding) refund(now, when, at bucket.Instant, _ bucket.Limit, n uint64) {
	truth, late := d.truth.newest(now)-d.span, d.late.newest(now)-d.span
	if (at >= 0 && when <= late) || now >= d.until {
		return
	}
	if left := d.truth.drop(at, truth, n); at < 0 {
		// they may have counted until now, and would count again if the clock jumps back
		d.truth.drop(-1, truth-d.strict, left)
	}
	d.late.drop(at, late-d.strict, n)
	d.until = min(d.until, d.late.newest(0)+d.span+d.strict)
	if _, maxUsed := d.used(now, bucket.Limit{}); maxUsed == 0 {
		d.truth, d.late = nil, nil // nothing counts any more
	}
}

// modelFixed counts the hits of the window that the last hit was in: the calendar's, or one that a
// first hit began.
type modelFixed struct {
	w        bucket.Window
	firstHit bool
	in       *time.Location
	hits     uint64
	before   bucket.Instant // the end of the window before
	from     bucket.Instant
	end      bucket.Instant
}

func (d *modelFixed) used(now bucket.Instant, _ bucket.Limit) (minUsed, maxUsed uint64) {
	if now >= d.end {
		return 0, 0
	}
	return d.hits, d.hits
}

func (d *modelFixed) spend(now bucket.Instant, _ bucket.Limit, n uint64) bucket.Instant {
	if now >= d.end {
		d.before = d.end
		d.hits, d.from, d.end = 0, now, modelBoundary(d.w, now, d.in)
		if d.firstHit {
			d.end = now + d.w.Micros()
		}
	}
	d.hits += n
	begin := d.end - d.w.Micros()
	if d.firstHit {
		begin = d.before
	}
	if d.w == bucket.Month || d.in != time.UTC {
		for begin = d.end - 32*24*hour; modelBoundary(d.w, begin, d.in) < d.end; begin = modelBoundary(d.w, begin, d.in) {
		}
	}
	d.from = min(d.from, max(now, begin)) // the clock is behind
	return max(now, d.from)
}

func (d *modelFixed) refund(now, when, at bucket.Instant, _ bucket.Limit, n uint64) {
	if now < d.end && (at < 0 || when >= d.from) {
		d.hits = saturating.Sub(d.hits, n)
		if d.firstHit && d.hits == 0 {
			*d = modelFixed{w: d.w, firstHit: true, in: d.in} // the window has not begun
		}
	}
}

// modelBoundary finds the next boundary with package time.
func modelBoundary(w bucket.Window, now bucket.Instant, in *time.Location) bucket.Instant {
	t := time.UnixMicro(int64(now)).UTC()
	if in != time.UTC { // try each quarter of an hour until the clock on the wall shows another day, week or month
		first := func(t time.Time) int64 {
			y, m, d := t.In(in).Date()
			switch w {
			case bucket.Month:
				d = 1
			case week:
				d -= (int(t.In(in).Weekday()) + 6) % 7
			}
			return time.Date(y, m, d, 0, 0, 0, 0, time.UTC).Unix()
		}
		is := first(t)
		for first(t.Add(25*time.Hour)) == is {
			t = t.Add(24 * time.Hour)
		}
		for t = t.Truncate(15 * time.Minute); first(t) <= is; t = t.Add(15 * time.Minute) {
		}
		return bucket.Instant(t.UnixMicro())
	}
	switch w {
	case bucket.Month:
		t = t.AddDate(0, 0, 1).Truncate(24 * time.Hour)
		for t.Day() != 1 {
			t = t.AddDate(0, 0, 1)
		}
	case day:
		t = t.Truncate(24*time.Hour).AddDate(0, 0, 1)
	case week:
		t = t.Truncate(24*time.Hour).AddDate(0, 0, 1)
		for t.Weekday() != time.Monday {
			t = t.AddDate(0, 0, 1)
		}
	default:
		span := bucket.Instant(w) * 1000
		return (now/span + 1) * span
	}
	return bucket.Instant(t.UnixMicro())
}

// modelToken uses arbitrary precision, in parts of a token: as many as the window has µs. spent is
// the most that may be missing; it ignores refunds by receipt if something else was spent
// meanwhile. ideal has every spend, to compute what would be missing if the refunded hits had never
// been spent.
type modelToken struct {
	span  int64
	spent *big.Int
	at    bucket.Instant
	from  bucket.Instant // when it was last full
	full  bucket.Instant // when it will be full again, at the COUNT it was last written under
	ideal []tokens
	apart bool // ideal may be less than spent
	sums  bool // something was refunded while other generations counted too, which rewrites the entry
}

// tokens were spent at a time. A negative number was refunded, the oldest first.
type tokens struct {
	at bucket.Instant
	n  int64
}

func (d *modelToken) level(now bucket.Instant, l bucket.Limit) *big.Int {
	if now >= d.full {
		return new(big.Int)
	}
	return drained(d.spent, now-d.at, l.Count)
}

// drained returns what is still missing after some µs.
func drained(level *big.Int, after bucket.Instant, count uint32) *big.Int {
	back := new(big.Int).Mul(big.NewInt(int64(max(after, 0))), big.NewInt(int64(count)))
	back.Sub(level, back)
	if back.Sign() < 0 {
		return new(big.Int)
	}
	return back
}

// never returns what is missing in an ideal bucket where refunded hits were never spent.
func (d *modelToken) never(now bucket.Instant, l bucket.Limit) *big.Int {
	level, at := new(big.Int), bucket.Instant(0)
	for _, x := range d.ideal {
		level = drained(level, x.at-at, l.Count)
		at = x.at
		level.Add(level, new(big.Int).Mul(big.NewInt(x.n), big.NewInt(d.span)))
		if level.Sign() < 0 {
			level.SetInt64(0)
		}
	}
	return drained(level, now-at, l.Count)
}

// ceilDiv is a/b rounded up.
func ceilDiv(a *big.Int, b int64) *big.Int {
	q, r := new(big.Int).QuoRem(a, big.NewInt(b), new(big.Int))
	if r.Sign() > 0 {
		q.Add(q, big.NewInt(1))
	}
	return q
}

func (d *modelToken) used(now bucket.Instant, l bucket.Limit) (minUsed, maxUsed uint64) {
	n := ceilDiv(d.level(now, l), d.span).Uint64()
	if d.apart {
		return min(n, ceilDiv(d.never(now, l), d.span).Uint64()), n
	}
	return n, n
}

func (d *modelToken) write(now bucket.Instant, l bucket.Limit, level *big.Int) {
	d.spent, d.at = level, now
	d.full = now + bucket.Instant(ceilDiv(level, int64(l.Count)).Int64())
}

func (d *modelToken) spend(now bucket.Instant, l bucket.Limit, n uint64) bucket.Instant {
	if d.apart && d.never(now, l).Sign() == 0 {
		// all was refunded, so the entry may be gone. If the clock has jumped back since, hits count
		// from now
		d.ideal = nil
	}
	level, counts := d.level(now, l), now
	if now < d.full {
		now = max(now, d.at)
	}
	if !d.apart {
		counts = now
	}
	for _, x := range d.ideal {
		if x.n > 0 {
			counts = max(counts, x.at)
		}
	}
	if level.Sign() == 0 {
		d.from = now
		d.ideal, d.apart = nil, false
	}
	d.from = min(d.from, counts)
	d.sums = false
	d.ideal = append(d.ideal, tokens{counts, int64(n)})
	d.write(now, l, level.Add(level, new(big.Int).Mul(new(big.Int).SetUint64(n), big.NewInt(d.span))))
	return counts
}

func (d *modelToken) refund(now, when, at bucket.Instant, l bucket.Limit, n uint64) {
	if now >= d.full || (at >= 0 && when < d.from) {
		return
	}
	if at < 0 {
		d.ideal = append(d.ideal, tokens{max(now, d.at), -int64(n)})
	} else {
		// of two at the same instant, the older one may be refunded already
		for i := range slices.Backward(d.ideal) {
			if x := &d.ideal[i]; x.at == at && x.n == int64(n) {
				x.n = 0
				break
			}
		}
		if when < d.at || d.sums {
			d.apart = true
			if d.never(now, l).Sign() == 0 {
				d.ideal = nil // the bucket is full now, and stays so if the clock jumps back
			}
			return
		}
	}
	now = max(now, d.at)
	n = min(n, 1<<40)
	less := new(big.Int).Mul(new(big.Int).SetUint64(n), big.NewInt(d.span))
	if level := d.level(now, l); level.Cmp(less) <= 0 {
		*d = modelToken{span: d.span, spent: new(big.Int)} // nothing counts any more
		return
	}
	d.write(d.at, l, d.spent.Sub(d.spent, less)) // d.at must remain the time of the last spending
}

// strictness returns how much longer than its window a hit may count on an entry that saw these COUNTs.
func strictness(w bucket.Window, counts ...uint32) bucket.Instant {
	span := bucket.Instant(w) * 1000
	lo, hi := counter.Slots4, counter.Empty
	for _, c := range counts {
		k := counter.KindFor(&bucket.Limit{Count: c, Window: w})
		lo, hi = min(lo, k), max(hi, k)
	}
	if len(counts) > 1 {
		hi = max(hi, counter.Slots1)
	}
	s := bucket.Instant(0)
	for k := lo; k <= hi; k++ {
		switch k {
		case counter.Exact:
			s += 1<<max(bits.Len64(uint64(span))-31, 0) - 1 // a timestamp has 31 bits for the window
		case counter.Slots1:
			s += (span + 38) / 39
		case counter.Slots2:
			s += (span + 18) / 19
		case counter.Slots4:
			s += (span + 8) / 9
		}
	}
	return s
}
