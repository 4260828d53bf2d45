package laws

import (
	"fmt"
	"maps"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// A change touches only what it names. Raising one limit by N allows N more, and every other limit and count stays.
//
// Exceptions, which the operator asks for: --replace-all lifts the other rates. A rate with a new window replaces a
// caller's only one, and starts a count of its own.
func TestAChangeTouchesOnlyWhatItNames(t *testing.T) {
	forEachShop(t, func(t *testing.T, g shopGenerator) {
		policy := g.policy()
		runShop(t, policy, func(s *shop) {
			s.send(loginRoute, 1)
			s.send(itemsRoute, g.IntN(5))
			want := s.allowances()
			isFileNext := g.IntN(3) == 0 // an operator's override would win over a later one in the file
			scope := pick(g, "", "api")
			for step := range 4 {
				rule := pick(g, policy.Rules...)
				if rule.Name != "quota" {
					rule = policy.main()
				}
				old := pick(g, rule.Rates...)
				name := limitName(rule.Name, old.Window)
				old.Count = want[name].Limit
				raised := old.by(1 + g.IntN(3))
				if isFileNext && rule.Name == "api" && step == 0 {
					edited := policy.with()
					edited.Rules[0].Overrides = []rate{raised}
					s.push(edited)
				} else {
					s.override(map[string]string{"api": scope}[rule.Name], raised, pick(g, 0, time.Hour, 24*time.Hour, 30*24*time.Hour))
				}
				want[name] = allowance{raised.Count, want[name].Spent}
				if got := s.allowances(); !maps.Equal(got, want) {
					s.Fatalf("the caller has %v, want %v", got, want)
				}
			}
			left := burst
			for _, rule := range []string{"api", "quota"} {
				for _, window := range []string{"1h", "1d", "month"} {
					if a, exists := want[limitName(rule, window)]; exists {
						left = min(left, a.Limit-a.Spent)
					}
				}
			}
			if passed := s.send(itemsRoute, burst); passed != left {
				s.Errorf("%d more requests pass, want %d under %v", passed, left, want)
			}
		})
	})
}

func TestTheEndOfAnOverrideTouchesOnlyWhatItHasNamed(t *testing.T) {
	forEachShop(t, func(t *testing.T, g shopGenerator) {
		policy := g.policy()
		policy.Rules[0].Rates = []rate{g.rate("1h", 6), g.rate("1w", 6)}
		limitsAfter := func(s *shop, pause time.Duration) map[string]int {
			time.Sleep(pause)
			limits := map[string]int{}
			for name, a := range s.allowances() {
				limits[name] = a.Limit
			}
			return limits
		}
		runShop(t, policy, func(s *shop) {
			for range 3 {
				s.override("", pick(g, policy.main().Rates...).by(1+g.IntN(9)), pick(g, 0, time.Hour, 24*time.Hour))
			}
			before := limitsAfter(s, 0)
			boost := pick(g, policy.main().Rates[0].by(20).String(), policy.main().Rates[1].by(20).String(), "unlimited")
			s.order("PUT /v1/overrides", adminapi.ChangeRequest{Key: customerKey, Limits: []string{boost}, ForMS: 2000})
			if after := limitsAfter(s, time.Second); !maps.Equal(after, before) {
				s.Errorf("the caller has %v after the boost, and had %v before", after, before)
			}
		})
	})
}

func TestAnUnlimitedPlanLiftsWhatAnUnlimitedOverrideLifts(t *testing.T) {
	forEachShop(t, func(t *testing.T, g shopGenerator) {
		policy := g.policy()
		passes := func(policy shopPolicy, step func(*shop)) (text string) {
			runShop(t, policy, func(s *shop) {
				step(s)
				text = fmt.Sprint(s.send(legacyRoute, 5), s.send(loginRoute, 5), s.send(itemsRoute, burst))
			})
			return text
		}
		byPlan := passes(policy.with(shopRule{Name: "enterprise", Fields: "when: { plan: enterprise }, limits: unlimited"}),
			func(s *shop) { s.plan = "enterprise" })
		byOverride := passes(policy, func(s *shop) {
			s.order("PUT /v1/overrides", adminapi.ChangeRequest{Key: customerKey, Limits: []string{"unlimited"}})
		})
		if byPlan != byOverride {
			t.Errorf("of the requests for the blocked route, the login and the items, %s pass under the plan and %s under the override", byPlan, byOverride)
		}
	})
}

func TestAResetTouchesOnlyTheCallerThatItNames(t *testing.T) {
	forEachShop(t, func(t *testing.T, g shopGenerator) {
		policy := g.policy().with(shopRule{Name: "networks", Fields: "key: [network]", Rates: []rate{g.rate("1d", 60)}})
		runShop(t, policy, func(s *shop) {
			s.send(itemsRoute, 1+g.IntN(5))
			key := pick(g, customerKey, "ip="+customerAddress)
			want := s.allowances()
			if _, isAccepted := s.try("PUT /v1/reset", adminapi.ChangeRequest{Key: key}); isAccepted {
				for name, a := range want {
					if isOfAddress := name == limitName("address", "1h"); name != limitName("networks", "1d") && isOfAddress == (key != customerKey) {
						want[name] = allowance{Limit: a.Limit}
					}
				}
			}
			if got := s.allowances(); !maps.Equal(got, want) {
				s.Errorf("the caller has %v, want %v", got, want)
			}
		})
	})
}
