package laws

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

// A change stays made. An override keeps its effect through any edit that keeps its rule and limit, and takes nothing
// from the rules that it has left alone. Otherwise the edit names it, and so does health.
//
// Exception: whether an override applies to a rule that was added after it follows from the policy of the day. It does
// unless that rule is narrow or for single routes.
func TestAChangeStaysMade(t *testing.T) {
	forEachShop(t, func(t *testing.T, g shopGenerator) {
		policy := g.policy()
		limit := policy.main().Rates[0].by(20).String()
		if len(policy.main().Rates) == 1 && !policy.has("quota") {
			limit = pick(g, limit, limit, "30/2h") // in place of the only limit
		}
		limit = pick(g, limit, limit, limit, "unlimited")
		runShop(t, policy, func(s *shop) {
			s.order("PUT /v1/overrides", adminapi.ChangeRequest{Key: customerKey, Limits: []string{limit}})
			made := s.allowances()
			deploy := pick(g, s.restart, func(edited shopPolicy) { s.push(edited) })
			for range 2 {
				deploy(g.edit(s.policy))
				s.wantLimitsOf(made, limit == "unlimited")
			}
		})
	})
}

// edit keeps the main rule and its first limit.
func (g shopGenerator) edit(policy shopPolicy) shopPolicy {
	edited := policy.with()
	switch kind := g.IntN(5); {
	case kind == 0 && !policy.has("yearly"):
		return policy.with(shopRule{Name: "yearly", Rates: []rate{{Count: 1000, Window: "52w"}}})
	case kind == 1 && !policy.has("export"):
		return policy.with(shopRule{Name: "export", Fields: "match: POST /export", Rates: []rate{{Count: 901, Window: "1h"}}})
	case kind == 4 && len(policy.main().Rates) == 1:
		edited.Rules[0].Rates = append(slices.Clone(policy.main().Rates), rate{Count: 900, Window: "1w"})
	case kind == 2 && len(policy.Rules) > 1:
		i := 1 + g.IntN(len(policy.Rules)-1)
		edited.Rules = slices.Delete(edited.Rules, i, i+1)
	case policy.main().Fields == "":
		edited.Rules[0].Fields = "match: /v1/"
	default:
		edited.Rules[0].Fields = "match: /v1/items" // the login is no longer narrower
	}
	return edited
}

// wantLimitsOf requires the limits that an override has made, and those of the policy for all that has been added since.
func (s *shop) wantLimitsOf(made map[string]allowance, isUnlimited bool) {
	got := s.allowances()
	for _, rule := range s.policy.Rules {
		for _, window := range []string{"", "1h", "2h", "1d", "month"} {
			if name := limitName(rule.Name, window); rule.Name != "yearly" && rule.Name != "export" && got[name] != made[name] {
				s.Errorf("%s has %v after the edit, and had %v before", name, got[name], made[name])
			}
		}
		for _, r := range rule.Rates {
			if name := limitName(rule.Name, r.Window); r.Count >= 900 && (!isUnlimited || rule.Name == "export") && got[name].Limit != r.Count {
				s.Errorf("the new limit %s is %v, want %d", name, got[name], r.Count)
			}
		}
	}
}

func TestAnEditNamesTheOverrideThatItEnds(t *testing.T) {
	forEachShop(t, func(t *testing.T, g shopGenerator) {
		policy := g.policy()
		runShop(t, policy, func(s *shop) {
			s.override(pick(g, "", "api"), policy.main().Rates[0].by(20), pick(g, 0, time.Hour))
			edited := policy.with()
			edited.Rules[0].Rates = slices.Clone(policy.main().Rates)
			isKept := g.IntN(3) == 0
			edited.Rules[0].Rates[0].Count++
			if !isKept {
				edited.Rules[0].Rates[0].Window = "10m"
			}
			isNamedByPush := s.push(edited).Effect.UnmatchedTotal == 1
			isNamedByHealth := strings.Contains(s.health(), "unmatched: ")
			if isNamedByPush == isKept || isNamedByHealth == isKept {
				s.Errorf("the override is named by the push: %v, by health: %v; want %v", isNamedByPush, isNamedByHealth, !isKept)
			}
		})
	})
}

// Release 0.12.0 has stored neither the rules of an override nor its algorithm, and every override has lifted wider blocks.
func TestAnOverrideOfTheLastReleaseStaysMade(t *testing.T) {
	policy := shopPolicy{TimeZone: "UTC"}.with(shopRule{Name: "api", Fields: "match: /v1/", Rates: []rate{{10, "1h", "fixed_window"}}})
	runShop(t, policy, func(s *shop) {
		var set adminapi.ChangeResult
		request := adminapi.ChangeRequest{Key: customerKey, Limits: []string{"20/1h"}}
		s.admin("PUT /v1/overrides", request, &set)
		request.IfStamp = set.Record.Stamp
		request.Restores = &overrides.Extent{KeepOthers: true, Amends: true, InPlaceOf: overrides.SameWindow, SkipsNarrowRules: true}
		s.order("PUT /v1/overrides", request)
		s.order("PUT /v1/blocks", adminapi.ChangeRequest{Key: "customer=a*"})
		s.send(itemsRoute, 5) // in a sliding window

		s.restart(policy)
		s.restart(policy.with(shopRule{Name: "quota", Rates: []rate{{1000, "month", "fixed_window"}}}))
		if passed := s.send(itemsRoute, 12); passed != 12 {
			s.Errorf("%d of 12 requests pass after a quota is added, want all", passed)
		}
		s.order("DELETE /v1/blocks", adminapi.ChangeRequest{Key: "customer=a*"})
		s.override("", rate{Count: 2000, Window: "month"}, 0)
		s.override("", rate{Count: 25, Window: "1h"}, 0)
		if passed := s.send(itemsRoute, burst); passed != 8 {
			s.Errorf("%d more requests pass under 25/1h, want 8", passed)
		}
	})
}
