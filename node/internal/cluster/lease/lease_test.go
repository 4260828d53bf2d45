package lease

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// heat sends some checks of one hit to the holder, and returns how many hits they ask for together.
func (b *fixture) heat(checks int) (requested uint32) {
	for range checks {
		requested += b.HitsToBorrow(b.now, b.limits, 1)
	}
	return requested
}

func TestLeasedHitsCountAsRemaining(t *testing.T) {
	b := newFixture(t)
	check := func(when string, reported, want uint32) {
		t.Helper()
		o := allowed(reported)
		o.Each = []bucket.State{o.State}
		b.AddLeasedHits(b.now, b.limits, o)
		if state := allowed(want).State; o.State != state || o.Each[0] != state {
			t.Errorf("%s: AddLeasedHits() gives %+v, want %+v", when, o, state)
		}
	}
	check("without a lease", 4000, 4000)
	b.grant(100, Term)
	b.check(30, FromLease)
	check("with 70 hits left", 4000, 4070)
	check("after a reset of the counter", 9990, 10_000)
	b.now += sec
	check("after the lease", 4000, 4000)
}

func TestAPauseEndsTheLeasesOfItsKey(t *testing.T) {
	b := newFixture(t)
	b.Cache = New(1) // all keys share a set
	other := b.limits
	b.grant(50, Term)
	b.limits = limitsOf(t, "paused", "10000/1h")
	b.grant(60, Term)
	b.EndLeases(b.limits[0].ID.Key)
	b.check(1, Miss)
	b.wantUnused(60)
	b.limits = other
	b.check(1, FromLease)
}

func TestAllWaysToDecideAgree(t *testing.T) {
	b := newFixture(t)
	check := func(when string, hits uint32, want Source) {
		t.Helper()
		b.check(hits, want)
		fromLease := b.DecideFromLease(b.now, b.limits, hits, new(bucket.Outcome), new(HoldID))
		fromDenial := b.DecideFromDenial(b.now, b.limits, hits, new(bucket.Outcome), new(HoldID))
		if fromLease != (want == FromLease) || fromDenial != (want == FromDenial) {
			t.Errorf("%s: DecideFromLease() = %v and DecideFromDenial() = %v, want the source %d", when, fromLease, fromDenial, want)
		}
		each := &bucket.Outcome{Each: make([]bucket.State, 1)}
		source, _ := b.Decide(b.now, b.limits, hits, each, new(HoldID))
		if source != Miss || b.DecideFromLease(b.now, b.limits, hits, each, new(HoldID)) {
			t.Errorf("%s: a check that needs the state of each limit is decided without them", when)
		}
	}
	b.LeaseRefused(b.now, b.limits)
	check("at first", 1, Miss)
	b.grant(50, Term)
	b.deny(1, time.Hour)
	b.deny(1, time.Millisecond) // does not shorten the other
	check("during the lease", 1, FromLease)
	check("beyond the lease", 60, Miss)
	b.now += 500 * ms
	check("after the lease", 1, FromDenial)
	b.deny(1, time.Hour)
	b.now += 999 * ms
	check("after the denial was repeated", 1, FromDenial)
	b.now += ms
	check("after the denial", 1, Miss)
}

func TestADenialKeepsItsOwnStates(t *testing.T) {
	b := newFixture(t)
	o := denied(time.Hour)
	o.Each = []bucket.State{o.State}
	b.AddDenial(b.StartRequest(b.now), b.now, b.limits, 1, o, holder)
	clear(o.Each)
	if source, _ := b.Decide(b.now, b.limits, 1, o, new(HoldID)); source != FromDenial || o.Each[0].Retry != time.Hour {
		t.Errorf("Decide() = %d with %+v, want the denial with its states", source, o.Each)
	}
}

func TestWhichChecksMayBorrow(t *testing.T) {
	for name, change := range map[string]func(*fixture){
		"a shadow limit":  func(b *fixture) { b.limits[0].Shadow = true },
		"counted denials": func(b *fixture) { b.limits[0].CountDenied = true },
		"a lockout":       func(b *fixture) { b.limits = limitsOf(t, "k", "10000/1h lockout=1h") },
		"too many limits": func(b *fixture) { b.limits = slices.Repeat(b.limits, MaxLimits+1) },
	} {
		b := newFixture(t)
		change(b)
		if got := b.heat(20); got != 0 {
			t.Errorf("checks with %s ask for %d hits, want 0", name, got)
		}
		b.grant(50, Term)
		b.wantUnused(50)
	}
}

func TestARequestFollowsTheDemand(t *testing.T) {
	const oneInterval = 1 << intervalBits
	for name, x := range map[string]struct {
		then func(b *fixture) // after 80 checks
		want uint32
	}{
		"in the next interval": {func(b *fixture) { b.now += oneInterval }, 100},
		"after a quiet one":    {func(b *fixture) { b.now += oneInterval; b.heat(1); b.now += oneInterval }, 0},
		"after a silent one":   {func(b *fixture) { b.now += oneInterval; b.heat(9); b.now += 2 * oneInterval }, 0},
		"after a stall":        {func(b *fixture) { b.now += oneInterval; b.Drop() }, 0},
		"a lease is in use":    {func(b *fixture) { b.grant(200, Term); b.check(79, FromLease) }, 200},
		"it runs out early":    {func(b *fixture) { b.grant(200, Term); b.check(150, FromLease) }, 800},
		"it runs out late":     {func(b *fixture) { b.grant(200, Term); b.check(150, FromLease); b.now += oneInterval }, 400},
		"a refusal beside a lease": {func(b *fixture) {
			b.grant(200, Term)
			b.heat(3)
			b.LeaseRefused(b.now, b.limits)
		}, 105},
		"a refusal after a lease": {func(b *fixture) {
			b.grant(200, 50*time.Millisecond)
			b.now += oneInterval
			b.heat(1)
			b.LeaseRefused(b.now, b.limits)
		}, 0},
	} {
		b := newFixture(t)
		b.heat(80)
		x.then(b)
		if got := b.heat(1); got != x.want {
			t.Errorf("%s: HitsToBorrow() = %d, want %d", name, got, x.want)
		}
	}
}

func TestAFullCacheReusesExpiredEntriesFirst(t *testing.T) {
	b := newFixture(t)
	b.Cache = New(1)
	oldest := b.limits
	b.deny(1, time.Hour)
	for i := range 3 * setEntries {
		b.now += 10 * ms
		b.limits = limitsOf(t, fmt.Sprint(i), "10000/1h")
		b.grant(5, 5*time.Millisecond)
		b.deny(9, 5*time.Millisecond)
	}
	b.limits = oldest
	b.check(1, FromDenial)
	if got := b.Stats().Evicted; got != 0 {
		t.Errorf("%d entries count as evicted, want none", got)
	}
}
