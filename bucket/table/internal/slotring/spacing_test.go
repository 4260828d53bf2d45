package slotring

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

func TestDeadlinesOfThePackageExample(t *testing.T) {
	const span, second = 1800e6, 1e6
	g := New(TwoBytes, span, 0)
	var m [5]uint64
	p, s := g.SpacingFor(span, 900, &m, 3), g.Slot(0)
	for _, at := range []bucket.Instant{1 * second, 3.5 * second, 5 * second} {
		g.Add(p, &m, new([5]uint64), s, 1, g.Start(s)+at)
	}
	for k, want := range []bucket.Instant{1.5 * second, 3.5 * second, 5.5 * second} {
		if got := g.HitLeavesAt(p, &m, s, uint64(k)) - span - g.Start(s); max(got-want, want-got) > second/25 {
			t.Errorf("the deadline of hit %d is %d µs into the slot, want about %d", k, got, want)
		}
	}
}

func TestSpacingForUsesTheFewestBits(t *testing.T) {
	for _, c := range []struct {
		size       Size
		hits, want uint64
	}{
		{OneByte, 0, 1}, {OneByte, 7, 3}, {OneByte, 8, 4}, {OneByte, 63, 6}, {OneByte, 64, 0},
		{TwoBytes, 1, 3}, {TwoBytes, 1<<14 - 1, 14}, {TwoBytes, 1 << 14, 0},
		{FourBytes, 1, 18}, {FourBytes, 1<<29 - 1, 29}, {FourBytes, 1 << 29, 0},
	} {
		g := New(c.size, 60e6, 0)
		for s := range g.SlotCount() {
			var m [5]uint64
			g.SetHits(&m, s, c.hits)
			if got := g.SpacingFor(60e6, 100, &m, 0).CountBits; got != c.want {
				t.Errorf("size %d, %d hits in slot %d: CountBits = %d, want %d", c.size, c.hits, s, got, c.want)
			}
		}
	}
}

func TestASpacingSuitsOnlyItsCountAndItsFullestSlot(t *testing.T) {
	g := New(TwoBytes, 60e6, 0)
	ringOf := func(hits uint64) *[5]uint64 {
		var m [5]uint64
		g.SetHits(&m, 7, hits)
		return &m
	}
	for _, c := range []struct {
		madeFor, count, inRing, inCurrent uint64
		want                              bool
	}{
		{madeFor: 50, count: 900, inRing: 32, inCurrent: 1, want: true},
		{madeFor: 50, count: 900, inRing: 1, inCurrent: 63, want: true},
		{madeFor: 7, count: 900, inRing: 1, inCurrent: 1, want: true},
		{madeFor: 50, count: 900, inRing: 31, inCurrent: 1},
		{madeFor: 50, count: 900, inRing: 50, inCurrent: 64},
		{madeFor: 50, count: 910, inRing: 50, inCurrent: 1},
		{madeFor: 50, count: 890, inRing: 50, inCurrent: 1},
	} {
		p := g.SpacingFor(60e6, 900, ringOf(c.madeFor), 1)
		if got := g.Suits(p, 60e6, c.count, ringOf(c.inRing), c.inCurrent); got != c.want {
			t.Errorf("%+v: Suits() = %v for a spacing of 900/1m", c, got)
		}
	}
}

func TestChangesDelayTheLastHitNoMoreThanNeeded(t *testing.T) {
	const span, second = 1900e6, 1e6 // slots of 100 s
	g := New(TwoBytes, span, 0)
	s := g.Slot(0)
	for _, c := range []struct {
		name                   string
		hits, refund, newCount uint64
		want                   bucket.Instant // the delay
	}{
		{name: "a refund", hits: 11, refund: 5, newCount: 1900},
		{name: "a refund from a burst", hits: 200, refund: 5, newCount: 1900},
		{name: "half the gap", hits: 11, newCount: 3800},
		{name: "twice the gap", hits: 11, newCount: 950, want: 10 * second},
		{name: "a gap that makes it a burst", hits: 11, newCount: 100},
		{name: "a gap that keeps it a burst", hits: 200, newCount: 2000},
	} {
		var m, counts [5]uint64
		from, to := g.SpacingFor(span, 1900, &counts, c.hits), g.SpacingFor(span, c.newCount, &counts, c.hits)
		g.Add(from, &m, &counts, s, c.hits, g.Start(s)+second)
		before := g.HitLeavesAt(from, &m, s, c.hits-1)
		g.Remove(from, &m, &counts, s, c.refund)
		g.ChangeSpacing(from, to, &m, 0)
		if got := g.HitLeavesAt(to, &m, s, c.hits-c.refund-1) - before; max(got-c.want, c.want-got) > second/10 {
			t.Errorf("%s delays the last hit by %d µs, want about %d", c.name, got, c.want)
		}
	}
}

// This is the invariant of the package comment. Windows of a few milliseconds expose errors of one microsecond.
func TestEveryHitMeetsItsDeadline(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for run := range 3000 {
		size, phase := Size(run%3), r.Uint64N(1<<PhaseBits)
		span := []uint64{1e3, 1e4, 1e6, 86400e6, uint64(bucket.MaxWindow.Micros())}[r.IntN(5)]
		g := New(size, span, phase)
		s := g.Slot(0) + r.Uint64N(100)
		var m, counts [5]uint64
		var p Spacing
		var hits []bucket.Instant
		now := g.Start(s)
		for range 20 {
			n, before := 1+r.IntN(3), uint64(len(hits))
			switch {
			case !p.Fits(before+uint64(n)) || r.IntN(8) == 0:
				count := 1 + r.Uint64N([]uint64{500, 5000, 1 << 32}[r.IntN(3)])
				to := g.SpacingFor(span, count, &counts, (before+3)<<r.IntN(2))
				if exact := max(span<<gapShift/count, 1); to.IsSet() && (to.Gap > exact || to.Gap < exact-exact/128) {
					t.Fatalf("SpacingFor(%d µs, %d).Gap = %d, want up to 1/128 below %d", span, count, to.Gap, exact)
				}
				g.ChangeSpacing(p, to, &m, phase)
				p = to
			case n <= len(hits) && r.IntN(4) == 0:
				i := r.IntN(len(hits) - n + 1)
				hits = slices.Delete(hits, i, i+n)
				g.Remove(p, &m, &counts, s, uint64(n))
			default:
				now = min(now+bucket.Instant(r.Uint64N(g.Width/6)), g.Start(s+1)-1)
				hits = append(hits, slices.Repeat([]bucket.Instant{now}, n)...)
				g.Add(p, &m, &counts, s, uint64(n), now)
			}
			var stored [5]uint64
			g.Counts(p, &m, &stored)
			if stored != counts || g.Sum(&counts) != uint64(len(hits)) {
				t.Fatalf("run %d: Counts() = %x and their copy is %x, want %d hits in both", run, stored, counts, len(hits))
			}
			if gotGap, gotPhase := ReadSpare(size, &m); p.IsSet() && (gotGap != p.Gap || gotPhase != phase) {
				t.Fatalf("run %d: ReadSpare() = %d, %d; want %d, %d", run, gotGap, gotPhase, p.Gap, phase)
			}
			expired := func(at bucket.Instant) int { return int(g.Expired(p, &m, s, at)) }
			for k, at := range hits {
				leaves := g.HitLeavesAt(p, &m, s, uint64(k))
				if earliest := g.LeavesAt(s-1) + at - g.Start(s); leaves < earliest || leaves > g.LeavesAt(s) {
					t.Fatalf("run %d: HitLeavesAt(%d) = %d, want %d to %d", run, k, leaves, earliest, g.LeavesAt(s))
				}
				if expired(leaves-1) > k || (leaves < g.LeavesAt(s) && expired(leaves) <= k) {
					t.Fatalf("run %d: Expired() does not pass hit %d at %d, when it leaves", run, k, leaves)
				}
			}
		}
	}
}

func TestManyLongGapsDoNotOverflow(t *testing.T) {
	g := New(FourBytes, uint64(bucket.MaxWindow.Micros()), 0)
	var m [5]uint64
	p, s := Spacing{Gap: 1 << 54, CountBits: 20}, g.Slot(0)
	g.Add(p, &m, new([5]uint64), s, 1025, g.Start(s))
	if first, second := g.HitLeavesAt(p, &m, s, 0), g.HitLeavesAt(p, &m, s, 1); first != second {
		t.Errorf("the first hits leave at %d and %d, want a burst that leaves at once", first, second)
	}
}
