package counter

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

var spacingRuns = flag.Int("spacing-runs", 120, "how many random counters TestSpacingIsBetweenTheLogAndTheSlots follows")

// A spacingTrial gives the same hits to an exact log, to a counter, and to one that never keeps a spacing.
type spacingTrial struct {
	t             *testing.T
	r             *rand.Rand
	now           bucket.Instant
	log           []TimedHits // in the window, oldest first
	spaced, plain *meter
}

func (x *spacingTrial) advance(d bucket.Instant) {
	x.now += d
	for len(x.log) > 0 && x.log[0].At+x.spaced.Span() <= x.now {
		x.log = x.log[1:]
	}
}

// spend charges hits that fit as of `at`, which is later than now for a lease.
func (x *spacingTrial) spend(at bucket.Instant, hits uint64) {
	want := x.spaced.used(x.now) + hits
	if want > uint64(x.spaced.limit.Count) {
		return
	}
	x.log = append(x.log, TimedHits{At: max(at, x.spaced.Expiry()-x.spaced.Span()), Count: hits})
	for _, m := range []*meter{x.spaced, x.plain} {
		if x.now >= m.Expiry() {
			m.spend(at, hits)
			continue
		}
		var v View
		m.View(&v, x.now)
		m.SpendInView(&v, at, m.limit.Count, hits)
	}
	x.plain.ForgetSpacing()
	x.spaced.wantUsed(x.t, x.now, want)
}

// refund returns some hits of an item of the log.
func (x *spacingTrial) refund(i int, at bucket.Instant) {
	if last := x.spaced.Expiry() - x.spaced.Span(); x.log[i].At+x.spaced.Span() <= last {
		return // hits that expire before a lease ends are not refunded
	}
	hits := 1 + x.r.Uint64N(x.log[i].Count)
	want := x.spaced.used(x.now) - hits
	if x.log[i].Count -= hits; x.log[i].Count == 0 {
		x.log = slices.Delete(x.log, i, i+1)
	}
	x.spaced.Refund(x.now, at, 0, hits)
	x.plain.Refund(x.now, at, 0, hits)
	x.spaced.wantUsed(x.t, x.now, want)
}

func (x *spacingTrial) handOff() {
	var raw Record
	var replica Entry
	if x.spaced.RawRecord(&raw, x.now) && (!raw.ImportRaw(&replica, x.now) || replica != *x.spaced.withoutSpacing()) {
		x.t.Errorf("RawRecord() gives %+v, want %+v", replica, x.spaced.withoutSpacing())
	}
	for _, m := range []*meter{x.spaced, x.plain} {
		if r := m.Record(x.now); !r.Import(&m.Entry, x.now) {
			x.t.Errorf("Import(%+v) = false", r)
		}
	}
}

// compare checks the counter at an instant from now on.
func (x *spacingTrial) compare(at bucket.Instant) {
	used := x.spaced.used(at)
	if least, most := idealUsed(x.spaced.limit, x.log, at, 0), x.plain.used(at); used < least || used > most {
		x.t.Fatalf("%v: Used(now + %d µs) = %d, want %d to %d", x.spaced.limit, at-x.now, used, least, most)
	}
	if used == 0 {
		return
	}
	if listed := x.spaced.HitsBefore(at, MaxInstant); listed != used {
		x.t.Fatalf("%v: Hits() lists %d, want %d", x.spaced.limit, listed, used)
	}
	need := 1 + x.r.Uint64N(used)>>x.r.IntN(10)
	if free := x.spaced.WaitUntil(at, 0, need); x.spaced.used(free) > used-need || x.spaced.used(free-1) <= used-need {
		x.t.Fatalf("%v: WaitUntil(%d of %d) is when %d are used, after %d", x.spaced.limit, need, used, x.spaced.used(free), x.spaced.used(free-1))
	}
}

func TestSpacingIsBetweenTheLogAndTheSlots(t *testing.T) {
	for seed := range *spacingRuns {
		r := rand.New(rand.NewPCG(uint64(seed), 7))
		count := []uint32{24, 120, 255, 900, 65535, 1e6, 4e9}[seed%7]
		text := fmt.Sprint(count, []string{"/1s", "/1m", "/1d", "/366d"}[r.IntN(4)])
		x := &spacingTrial{t: t, r: r, now: noon, spaced: newMeter(t, text), plain: newMeter(t, text)}
		span, checks := x.spaced.Span(), uint64(min(count, 150))
		for range 4 * checks {
			x.advance(bucket.Instant(r.Uint64N(2 * uint64(span) / checks)))
			cost := 1 + r.Uint64N(2*uint64(count)/checks)
			switch choice := r.IntN(200); {
			case choice < 20 && len(x.log) > 1 && seed%2 == 0:
				i := r.IntN(len(x.log)) >> r.IntN(8)
				x.refund(i, x.log[i].At)
			case choice < 20 && len(x.log) > 1:
				x.refund(0, UnknownTime)
			case choice < 30:
				x.spend(x.now+x.spaced.LongestLease(x.now, &x.spaced.limit, 0)>>r.IntN(4), cost)
			case choice < 33:
				x.spend(x.now, 1+r.Uint64N(uint64(count)/2))
			case choice < 36:
				x.spaced.limit.Count = count - r.Uint32N(count/2)
			case choice < 37 && seed%2 == 1 && x.now < x.spaced.Expiry():
				x.handOff()
			default:
				x.spend(x.now, cost)
			}
			x.compare(x.now)
			if len(x.log) > 0 {
				x.compare(x.log[r.IntN(len(x.log))].At + span - 1)
			}
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
	}
}

// spacedMeter returns a counter with a hit at the start of a slot, and another half a window later.
func spacedMeter(t *testing.T) (m *meter, start bucket.Instant) {
	m = newMeter(t, "100/1h")
	_, start = m.SlotAround(noon)
	m.spend(start, 1)
	m.spend(start+30*minute, 1)
	m.wantUsed(t, start+hour+2*second, 1)
	return m, start
}

func TestLateHitsCountUntilTheirSlotExpires(t *testing.T) {
	for _, after := range []bucket.Instant{10 * minute, 40 * minute} {
		m, start := spacedMeter(t)
		now := start + hour + 10*second
		at, end := m.SlotAround(start + after)
		m.SpendEarlier(now, at, &m.limit, 0, 10)
		m.wantUsed(t, now, 11)
		m.spend(now, 1)
		if before, then := m.used(end+hour-1), m.used(end+hour+second); before-then != 10 {
			t.Errorf("Used() falls from %d to %d when the slot of 10 late hits expires", before, then)
		}
	}
}

func TestTheLeaseOfAnotherGenerationExpiresNoHit(t *testing.T) {
	own, start := spacedMeter(t)
	own.spend(start+hour+minute, 1)
	own.spend(start+hour+30*minute, 1)
	now, leased := start+2*hour+minute-1, newMeter(t, "100/1h")
	leased.spend(now+10*second, 1)
	Sum{&own.Entry, &leased.Entry}.Spend(&own.Entry, now, &own.limit, 0, 10)
	own.wantUsed(t, now, 12)
}

func TestARaisedCountRevivesNoHit(t *testing.T) {
	m, start := spacedMeter(t)
	now := start + hour + 10*second
	m.limit.Count = 1000
	m.spend(now, 500)
	m.wantUsed(t, now, 501)
}

func TestAWaitForMoreThanIsUsedEndsWithTheEntry(t *testing.T) {
	m, start := spacedMeter(t)
	if got := m.WaitUntil(start+40*minute, m.limit.Count, 3); got != m.Expiry() {
		t.Errorf("WaitUntil(3 of 2) = %d, want the expiry %d", got, m.Expiry())
	}
}
