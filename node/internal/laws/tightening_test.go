package laws

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// Tightening never loosens. Lowering a limit, blocking, or adding a rule that selects no particular requests lets no
// more requests through than the same day without that step.
//
// Exception: an override with despite_blocks lifts the block of a wider group.
func TestTighteningNeverLoosens(t *testing.T) {
	forEachShop(t, func(t *testing.T, g shopGenerator) {
		policy := g.policy()
		if policy.main().Fields == "" && !policy.has("quota") && g.IntN(2) == 0 {
			policy.Rules[0].Fields = "match: otherwise"
		}
		policy.Rules[0].Rates[0].Window = "20s" // simulated time takes real time too
		spent, pause := g.IntN(12), time.Duration(g.IntN(22))*time.Second
		isNetworkBlocked := g.IntN(4) == 0
		tighten := g.tightening(policy, isNetworkBlocked)
		passes := func(step func(*shop)) (passed int) {
			runShop(t, policy, func(s *shop) {
				s.send(itemsRoute, spent)
				time.Sleep(pause)
				if isNetworkBlocked {
					s.order("PUT /v1/blocks", adminapi.ChangeRequest{Key: customerNetwork})
				}
				step(s)
				passed = s.send(itemsRoute, burst)
			})
			return passed
		}
		if without, with := passes(func(*shop) { settle() }), passes(tighten); with > without {
			t.Errorf("%d requests pass after the step, and %d without it", with, without)
		}
	})
}

// tightening returns a step that takes as long as settle.
func (g shopGenerator) tightening(policy shopPolicy, isNetworkBlocked bool) func(*shop) {
	lower := pick(g, policy.main().Rates...).by(-1 - g.IntN(4))
	rule, lasts := pick(g, "", "api"), pick(g, 0, time.Hour)
	added := pick(g,
		shopRule{Name: "scanners", Fields: "key: [ip], outcomes: 404, lockout: 1d", Rates: []rate{{Count: 50, Window: "1m"}}},
		shopRule{Name: "total", Fields: "key: [everyone]", Rates: []rate{{Count: 1000, Window: "1m"}}},
	)
	if isNetworkBlocked && policy.has("address") {
		return func(s *shop) {
			s.order("PUT /v1/overrides", adminapi.ChangeRequest{Key: "ip=" + customerAddress, Limits: []string{"5/1h"}})
		}
	}
	return pick(g,
		func(s *shop) { s.override(rule, lower, lasts) },
		func(s *shop) {
			edited := policy.with()
			edited.Rules[0].Overrides = []rate{lower}
			s.push(edited)
		},
		func(s *shop) { s.push(policy.with(added)) },
		func(s *shop) { s.order("PUT /v1/blocks", adminapi.ChangeRequest{Key: customerKey}) },
	)
}
