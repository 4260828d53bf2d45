package regions

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport"
)

func (r *region) put(v replica.Value) replica.Request {
	return replica.Push(replica.Raws(must(r.records.Put(time.Now(), v)))...)
}

func (r *region) block(key string) replica.Request {
	return r.put(&overrides.Record{Kind: overrides.Block, Key: key})
}

func (r *region) wantBlocked(key string, want bool) {
	r.w.Helper()
	if got := len(r.records.Overrides.OfKey(time.Now(), key)) > 0; got != want {
		r.w.Errorf("%s is blocked in %s: %t, want %t", key, r.name, got, want)
	}
}

func (m *member) wantPush(record replica.Request, wantMissed ...string) {
	m.w.Helper()
	if missed := m.service.Push(record); !slices.Equal(missed, wantMissed) {
		m.w.Errorf("Push has missed %v, want %v", missed, wantMissed)
	}
}

func TestOperatorsReachTheOtherRegion(t *testing.T) {
	whenJoined(t, func(w *world, eu, _ *member) {
		eu.wantPush(w.eu.block("user=pushed"))
		w.us.wantBlocked("user=pushed", true)
		w.eu.block("user=missed")
		time.Sleep(2 * time.Second)
		w.us.wantBlocked("user=missed", true)

		for rejection, want := range map[string][]string{"": nil, "a: no": {"region us: a: no"}} {
			w.change(func() { w.us.rejection = rejection })
			if got := eu.service.Try(w.Context(), &pushes.Preflight{}); !slices.Equal(got, want) {
				w.Errorf("Try = %q, want %q", got, want)
			}
		}
		usage := eu.service.Usage(w.Context())[0]
		got, err := usage.Query(w.Context(), "a&b", []byte("query"))
		if usage.Name != "us" || !slices.Equal(usage.Members.Live, []string{"a"}) || string(got) != "query at us/a&b" {
			w.Errorf("Usage = %+v, whose query returns %q and %v; want the node of us", usage, got, err)
		}
	})
}

func TestOperatorsDoNotWaitForARegionThatIsAway(t *testing.T) {
	whenJoined(t, func(w *world, eu, _ *member) {
		w.run(on(chargesRoute, cut), 2*time.Second)
		eu.wantPush(w.eu.block("user=0"))
		w.run(delay(20*time.Second), 0)
		eu.wantPush(w.eu.block("user=1"), "region us")
		time.Sleep(10 * time.Second)
		began := time.Now()
		eu.wantPush(w.eu.block("user=2"), "region us")
		rejections, usage := eu.service.Try(w.Context(), &pushes.Preflight{}), eu.service.Usage(w.Context())
		if len(rejections) > 0 || len(usage[0].Members.Live) > 0 || time.Since(began) > 0 {
			w.Errorf("Try = %q and Usage = %+v after %v, want nothing at once", rejections, usage, time.Since(began))
		}
		if got := eu.service.Compare(w.Context())[0]; got.Name != "us" || got.Error == "" {
			w.Errorf("Compare = %+v, want an error for us", got)
		}
	})
}

func TestAResetSparesOnlyLaterHits(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		eu.queueInCut(rate)
		eu.reset("k", rate)
		eu.spend("k", rate, 3)
		w.run(nil, 3*time.Second)
		eu.wantSpent("k", rate, 3)
		us.wantSpent("k", rate, 3)

		w.change(func() { w.us.hasNoHolders = true })
		eu.reset("k", rate)
		time.Sleep(3 * time.Second)
		w.change(func() { w.us.hasNoHolders = false })
		time.Sleep(2 * time.Second)
		us.wantSpent("k", rate, 0)
	})
}

func TestAResetThatReturnsToItsRegionChangesNothing(t *testing.T) {
	inWorld(t, func(w *world) {
		eu := w.eu.start("a")
		eu.spend("k", rate, 3)
		eu.service.ApplyReset(eu.service.Resets([]transport.Check{checkOf("k", rate, 0)})[0], true)
		eu.wantSpent("k", rate, 3)
	})
}

func TestAFirstJoinNeedsConsentToChangeTheOlderRegion(t *testing.T) {
	for _, consenting := range []string{"eu", "us"} {
		inWorld(t, func(w *world) {
			w.us.since++
			w.us.block("user=tried")
			eu, us := w.eu.start("a"), w.us.start("a")
			time.Sleep(time.Second)
			eu.wantLink(adminapi.RegionUnreachable, "stint region join us")
			us.wantPush(w.us.block("user=tried"), "region eu")
			w.eu.wantBlocked("user=tried", false)
			eu.wantDifferences("eu gets from us: the block of user=tried from 2000-01-01 12:00 UTC")

			r := map[string]*region{"eu": w.eu, "us": w.us}[consenting]
			r.put(facts.NewAdmission(r.other, facts.Order{}, time.Now().Add(5*time.Second)))
			time.Sleep(3 * time.Second)
			w.eu.wantBlocked("user=tried", true)
			eu.wantLink(adminapi.RegionConnected, "")
			us.wantLink(adminapi.RegionConnected, "")
			time.Sleep(5 * time.Second)
			w.reconnect() // the consent has expired, and is no longer needed
			eu.wantDifferences()
		})
	}
}

func TestANewRegionGetsTheRecordsOnceItsAgeIsKnown(t *testing.T) {
	inWorld(t, func(w *world) {
		w.us.since = 0
		w.eu.block("user=1")
		eu := w.eu.start("a")
		w.us.start("a")
		time.Sleep(time.Second)
		eu.wantLink(adminapi.RegionUnreachable, "the age of region us is not known")
		w.change(func() { w.us.since = time.Now().Unix() })
		time.Sleep(2 * time.Second)
		w.us.wantBlocked("user=1", true)
	})
}

func TestARetiredRegionJoinsAgain(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		w.run(cut, 2*time.Second)
		w.eu.put(facts.NewRetirement("us", facts.Order{}))
		w.us.block("user=1")
		w.run(nil, 1500*time.Millisecond)
		us.wantPush(w.us.block("user=1"), "region eu")
		eu.wantLink(adminapi.RegionUnreachable, "stint region join")
		w.eu.put(facts.NewAdmission("us", facts.Order{}, time.Now().Add(time.Minute)))
		time.Sleep(10 * time.Second)
		if m, joins := w.eu.records.Facts.Memberships()["us"], w.eu.records.Facts.Joins(); !m.Retired.IsZero() || len(joins) != 3 {
			w.Errorf("us is %+v with the joins %q, want it back with one more", m, joins)
		}
	})
}

func TestLastingDifferencesOfRulesAreReported(t *testing.T) {
	whenJoined(t, func(w *world, eu, _ *member) {
		time.Sleep(compareInterval / 2)
		w.change(func() {
			w.eu.rules = map[string]string{"api/a": "1/1s", "api/c": "1/1s", "api/d": "1/1s"}
			w.us.rules = map[string]string{"api/b": "1/1s", "api/c": "2/1s", "api/d": "1/1s"}
		})
		all := []string{"only eu shares the rule api/a", "only us shares the rule api/b", "the rule api/c has 1/1s in eu, and 2/1s in us"}
		eu.wantDifferences(all...)
		for i, want := range [][]string{nil, all, all} {
			time.Sleep(compareInterval)
			if got := eu.link().DifferingRules; !slices.Equal(got, want) {
				w.Errorf("after %d comparisons the link has %q, want %q", i+1, got, want)
			}
		}
		w.wantLogged(1, "region has other rules")
	})
}

func TestNewerChanges(t *testing.T) {
	source := Outline{Count: 5, Changes: []Change{
		{Kind: overrides.Block, Key: "k", Stamp: 1}, {Kind: policiesKind, Stamp: 2, Removed: true}, {Kind: facts.ResetKind, Stamp: 1},
	}}
	target := Outline{Changes: []Change{{Kind: overrides.Block, Key: "k", Stamp: 2, Removed: true}, {Kind: policiesKind, Stamp: 1}}}
	want := []string{
		"us gets from eu: the removal of the pushed policies from 1970-01-01 00:00 UTC",
		"us gets from eu: a reset from 1970-01-01 00:00 UTC",
		"eu has 2 more records, which were not compared",
	}
	if got := newerChanges("eu", "us", &source, &target); !slices.Equal(got, want) {
		t.Errorf("newerChanges = %q, want %q", got, want)
	}
}

func TestAMemberWithOtherSettingsIsNamed(t *testing.T) {
	inWorld(t, func(w *world) {
		w.eu.withoutRegions = "b"
		eu, odd := w.eu.start("a"), w.eu.start("b")
		time.Sleep(3 * time.Second)
		if got, want := eu.service.Status().Differing, map[string]string{"b": "no --regions"}; !maps.Equal(got, want) {
			w.Errorf("the differing members are %v, want %v", got, want)
		}
		odd.stop()
		time.Sleep(2 * time.Second)
		if got := eu.service.Status().Differing; len(got) > 0 || eu.service.Settings() != "region eu with us" {
			w.Errorf("after it has left, %v differ from %q, want none", got, eu.service.Settings())
		}
		w.wantLogged(1, "members have other region settings")
	})
}
