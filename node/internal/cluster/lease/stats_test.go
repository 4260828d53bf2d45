package lease

import (
	"testing"
	"time"
)

func (b *fixture) deny(hits uint32, retry time.Duration) {
	b.AddDenial(b.StartRequest(b.now), b.now, b.limits, hits, denied(retry), holder)
}

func TestStatsAccountForEveryHitAndDenial(t *testing.T) {
	for name, x := range map[string]struct {
		do   func(b *fixture)
		want Stats
	}{
		"a lease is requested and renewed": {func(b *fixture) {
			b.heat(40)
			b.grant(100, Term)
			b.check(70, FromLease)
			b.check(10, Miss)
		}, Stats{Requested: 2, Leases: 1, Granted: 100, Spent: 70, Entries: 1, Live: 1}},
		"a lease comes late": {func(b *fixture) { b.grant(100, time.Millisecond) }, Stats{Leases: 1, Granted: 100}},
		"a lease comes after Close": {func(b *fixture) {
			b.Close()
			b.grant(100, Term)
			b.deny(1, time.Hour)
		}, Stats{Leases: 1, Granted: 100}},
		"a stall loses what is leased, queued and in flight": {func(b *fixture) {
			b.grant(1, Term)
			b.grant(20, Term)
			start := b.StartRequest(b.now)
			b.Drop()
			b.AddLease(start, b.now, b.limits, Grant{300, Term, 7, holder}, allowed(5000))
		}, Stats{Leases: 3, Granted: 321, Lost: 321, Entries: 1}},
		"a stall ends the leases": {func(b *fixture) {
			b.grant(20, Term)
			b.Drop()
		}, Stats{Leases: 1, Granted: 20, Lost: 20, Entries: 1}},
		"too many leases wait to be returned": {func(b *fixture) {
			for range maxUnused + 3 {
				b.grant(1, 0)
			}
		}, Stats{Leases: maxUnused + 3, Granted: maxUnused + 3, Lost: 3}},
		"a denial counts again only after it has expired": {func(b *fixture) {
			b.deny(2, time.Hour)
			b.deny(1, time.Hour)
			b.now += sec
			b.deny(5, time.Hour)
			b.check(5, FromDenial)
		}, Stats{Denials: 2, Denied: 1, Entries: 1}},
		"a denied peek and a late denial take no entry": {func(b *fixture) {
			b.deny(0, time.Hour)
			b.AddDenial(b.StartRequest(b.now-sec), b.now, b.limits, 1, denied(time.Hour), holder)
		}, Stats{}},
	} {
		b := newFixture(t)
		x.do(b)
		if got := b.Stats(); got != x.want {
			t.Errorf("%s: Stats() = %+v, want %+v", name, got, x.want)
		}
	}
}

func TestExplainListsEachShapeOfOneKey(t *testing.T) {
	b := newFixture(t)
	b.Cache = New(1) // all keys share a set
	for _, key := range []string{"other", "k"} {
		b.limits = limitsOf(t, key, "10000/1h")
		b.grant(50, Term)
		b.limits = limitsOf(t, key, "5/1m")
		b.deny(2, time.Hour)
	}
	if got := b.Explain(b.now, b.limits[0].ID.Key); len(got) != 2 || got[0].Left != 50 || got[1].DeniedHits != 2 {
		t.Errorf("Explain() = %+v, want a lease of 50 and a denial of 2", got)
	}
}
