package regions

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// roundTime covers the pause before a round, and the round.
const roundTime = 25 * time.Second

// reconnect takes the links down, which makes the regions compare their totals.
func (w *world) reconnect() {
	w.run(cut, 2*time.Second)
	w.run(nil, roundTime)
}

func (m *member) wantDifferences(want ...string) {
	m.w.Helper()
	got := m.service.Compare(m.w.Context())[0]
	if got.Error != "" || !slices.EqualFunc(got.Differences, want, strings.Contains) {
		m.w.Errorf("Compare = %+v, want the differences %q", got, want)
	}
}

func TestANewRegionCatchesUp(t *testing.T) {
	inWorld(t, func(w *world) {
		const keys, local = 5000, "1000/2h"
		w.us.unshared = []charges.Class{{Window: must(bucket.Parse(local)).Window}}
		eu := w.eu.start("a")
		w.eu.start("b")
		for key := range keys {
			eu.spendUnsent(fmt.Sprint(key), quota, int64(1+key%9))
		}
		eu.spendUnsent("k", local, 5)
		us := w.us.start("a")
		w.us.start("b")
		time.Sleep(2 * time.Second)
		us.wantDifferences("has only just connected")
		time.Sleep(7 * time.Second)
		us.wantDifferences("the quotas are catching up")
		time.Sleep(roundTime)
		for key := 0; key < keys && !w.Failed(); key++ {
			us.wantSpent(fmt.Sprint(key), quota, uint64(1+key%9))
		}
		us.wantSpent("k", local, 0)
		us.wantDifferences()
		if got := us.link().Received["raised"]; got != keys {
			w.Errorf("%d counters were raised, want %d", got, keys)
		}
		w.wantLogged(2, "raised the counters")
	})
}

func TestHitsThatAreUnderWayCountOnce(t *testing.T) {
	inWorld(t, func(w *world) {
		eu, us := w.eu.start("a"), w.us.start("a")
		w.run(on(chargesRoute, delay(400*time.Millisecond)), 0)
		eu.spendUnsent("k", quota, 100)
		for range 300 {
			eu.spend("k", quota, 1)
			time.Sleep(sendInterval)
		}
		time.Sleep(2 * time.Minute)
		eu.wantSpent("k", quota, 400)
		us.wantSpent("k", quota, 400)
	})
}

func TestALostMemberStartsARoundEverywhere(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		lost := w.eu.start("b")
		time.Sleep(3 * time.Minute) // rounds have become rare
		lost.spendUnsent("sent", quota, 5)
		us.spendUnsent("received", quota, 7)
		lost.crash()
		time.Sleep(roundTime)
		us.wantSpent("sent", quota, 5)
		eu.wantSpent("received", quota, 7)
	})
}

func TestTotalsWaitForEveryMember(t *testing.T) {
	for want, change := range map[string]func(*regionState){
		"region us: c: it is missing":       func(s *regionState) { s.missing = []node.MissingMember{{Name: "x", HasExited: true}, {Name: "c"}} },
		"region us: b: it has no --regions": func(s *regionState) { s.withoutRegions = "b" },
		"no response":                       func(s *regionState) { s.isSilent = func([]byte) bool { return true } },
	} {
		inWorld(t, func(w *world) {
			eu, us := w.eu.start("a"), w.us.start("a")
			w.us.start("b")
			eu.spendUnsent("k", quota, 5)
			time.Sleep(8 * time.Second) // the round has found the counter
			before := w.us.state()
			w.change(func() { change(&w.us.regionState) })
			time.Sleep(obstacleLogAfter)
			early := eu.service.Status().TotalsWait
			time.Sleep(obstacleLogAfter)
			us.wantSpent("k", quota, 0)
			late := eu.service.Status().TotalsWait
			w.wantLogged(1, "cannot compare their quotas")
			w.change(func() { w.us.regionState = before })
			time.Sleep(roundTime)
			us.wantSpent("k", quota, 5)
			if after := eu.service.Status().TotalsWait; early != "" || !strings.Contains(late, want) || after != "" {
				w.Errorf("the status has %q, then %q, then %q; want %q only once it has lasted", early, late, after, want)
			}
		})
	}
}

func TestARoundIsRepeatedWhilePartitionsMove(t *testing.T) {
	for _, isAtSender := range []bool{true, false} {
		inWorld(t, func(w *world) {
			w.eu.hasNoHolders, w.us.hasNoHolders = isAtSender, !isAtSender
			eu, us := w.eu.start("a"), w.us.start("a")
			eu.spendUnsent("k", quota, 5)
			time.Sleep(100 * time.Second)
			w.change(func() { w.eu.hasNoHolders, w.us.hasNoHolders = false, false })
			time.Sleep(roundTime)
			us.wantSpent("k", quota, 5)
		})
	}
}

func TestAMissedEndIsTakenBack(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		us.spend("refund", quota, 50)
		us.spend("reset", quota, 50)
		time.Sleep(time.Minute)
		us.spendUnsent("refund", quota, -40)
		us.spendUnsent("reset", quota, -bucket.MaxHits)
		us.spendUnsent("reset", quota, 7)
		w.reconnect()
		time.Sleep(10 * time.Second)
		for _, m := range []*member{eu, us} {
			m.wantSpent("refund", quota, 10)
			m.wantSpent("reset", quota, 7)
		}
		w.wantLogged(1, "lowered the counters")
	})
}

// Each history leaves both regions with 10 hits. Then one of them spends 40, whose charge is lost.
func TestLostHitsAreNotTakenForAMissedRefund(t *testing.T) {
	all := []string{quota, "1000/1d", "1000/1d first_hit_window", "1000/366d token_bucket burst=100"}
	type spend func(hits int64)
	for name, c := range map[string]struct {
		limits  []string
		history func(w *world, sent, lost, request spend)
	}{
		"a quick refund":              {all, func(_ *world, sent, _, _ spend) { sent(40); sent(-40) }},
		"a slow refund":               {all, func(_ *world, sent, _, _ spend) { sent(40); time.Sleep(time.Second); sent(-40) }},
		"a partly quick one":          {all, func(_ *world, sent, _, _ spend) { sent(30); time.Sleep(time.Second); sent(10); sent(-40) }},
		"a quick rollback":            {all, func(_ *world, _, _, request spend) { request(40); request(0) }},
		"a slow rollback":             {all, func(_ *world, _, _, request spend) { request(40); time.Sleep(time.Second); request(0) }},
		"a refund lost with its hits": {all[:1], func(w *world, _, lost, _ spend) { lost(40); lost(-40); w.reconnect() }},
		"a refund in a saved queue": {all, func(w *world, sent, _, _ spend) {
			w.run(cut, 2*time.Second)
			sent(40)
			sent(-40)
			stopping := w.eu.live()[0]
			w.eu.start("b")
			stopping.stop()
			w.run(nil, 0)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			whenJoined(t, func(w *world, eu, us *member) {
				each := func(do func(key, limit string, hits int64), keys ...string) spend {
					return func(hits int64) {
						for _, limit := range c.limits {
							for _, key := range keys {
								do(key, limit, hits)
							}
						}
					}
				}
				each(eu.spend, "here", "there")(10)
				c.history(w, each(eu.spend, "here", "there"), each(eu.spendUnsent, "here", "there"), each(eu.recordRequest, "here", "there"))
				time.Sleep(2 * time.Second)
				each(eu.spendUnsent, "here")(40)
				each(us.spendUnsent, "there")(40)
				w.reconnect()
				each(func(key, limit string, hits int64) {
					eu.wantSpent(key, limit, uint64(hits))
					us.wantSpent(key, limit, uint64(hits))
				}, "here", "there")(50)
			})
		})
	}
}

// recordRequest records that a request of 40 hits runs, or with a cost of 0 that it has reached no backend.
func (m *member) recordRequest(key, limit string, cost int64) {
	r := &lifetime.Record{Checks: []transport.Check{checkOf(key, limit, 40)}, Decisions: []transport.Decision{{Outcome: bucket.Outcome{Allowed: true}}}}
	if cost > 0 {
		r.Scope = lifetime.Running
	} else {
		r.Ending, r.WasAnnounced, r.Costs = lifetime.NotForwarded, true, []int64{0}
	}
	m.service.Collector().Record(r)
}

func TestPollsDuringAnObstacleDoNotGrowWithTheRegion(t *testing.T) {
	for peers, want := range map[int]time.Duration{0: 2 * time.Second, 6: 2 * time.Second, 12: 4 * time.Second, 300: 100 * time.Second} {
		if got := pollPauseWith(peers); got != want {
			t.Errorf("pollPauseWith(%d) = %v, want %v", peers, got, want)
		}
	}
}
