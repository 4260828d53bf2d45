package laws

import (
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// A command that succeeds has done it, and one that is refused has done nothing. The commands here may match nothing,
// match only in part, or repeat an earlier one.
//
// Exception: an override that another one hides is stored all the same. The response says so, and the command exits with 1.
func TestACommandThatSucceedsHasDoneIt(t *testing.T) {
	forEachShop(t, func(t *testing.T, g shopGenerator) {
		runShop(t, g.policy(), func(s *shop) {
			for range 8 {
				s.send(itemsRoute, 1)
				before := s.allowances()
				line, request, isDone := g.anyCommand(s)
				result, isAccepted := s.try(line, request)
				switch after := s.allowances(); {
				case !isAccepted && !maps.Equal(after, before):
					s.Fatalf("the refused command has changed %v to %v", before, after)
				case isAccepted && !result.Effect.Overruled && !isDone(after):
					s.Fatalf("the command has succeeded, but the caller has %v", after)
				}
				s.try("DELETE /v1/blocks", adminapi.ChangeRequest{Key: customerKey})
			}
		})
	})
}

// anyCommand also returns how to tell that the command has done what it says.
func (g shopGenerator) anyCommand(s *shop) (line string, request adminapi.ChangeRequest, isDone func(map[string]allowance) bool) {
	request = adminapi.ChangeRequest{Key: customerKey, Rule: pick(g, "", "", "api", "login", "quota", "nosuch")}
	switch g.IntN(6) {
	case 0:
		return "PUT /v1/blocks", adminapi.ChangeRequest{Key: customerKey}, func(map[string]allowance) bool { return s.send(itemsRoute, 1) == 0 }
	case 1:
		return "PUT /v1/reset", request, func(after map[string]allowance) bool {
			return !slices.ContainsFunc(slices.Collect(maps.Keys(after)), func(name string) bool {
				return after[name].Spent > 0 && strings.HasPrefix(name, request.Rule) && !strings.HasPrefix(name, "address")
			})
		}
	case 2:
		return "DELETE /v1/overrides", request, func(map[string]allowance) bool {
			var list adminapi.Records
			s.admin("GET /v1/steering", nil, &list)
			return !slices.ContainsFunc(list.Records, func(r adminapi.Record) bool { return r.Rule == request.Rule })
		}
	}
	var rates []rate
	for _, i := range g.Perm(4)[:1+g.IntN(2)] {
		rates = append(rates, rate{Count: 20 + g.IntN(20), Window: []string{"1m", "1h", "1d", "month"}[i]})
		request.Limits = append(request.Limits, rates[len(rates)-1].String())
	}
	request.KeepOthers = pick(g, nil, nil, nil, new(true), new(false))
	request.ForMS = pick(g, 0, time.Hour, 24*time.Hour).Milliseconds()
	return "PUT /v1/overrides", request, func(after map[string]allowance) bool {
		isMissing := func(r rate) bool {
			isInForce := func(rule shopRule) bool { return after[limitName(rule.Name, r.Window)].Limit == r.Count }
			return !slices.ContainsFunc(s.policy.Rules, isInForce)
		}
		return !slices.ContainsFunc(rates, isMissing)
	}
}

func TestAnOverrideInPlaceOfTheOnlyLimitHidesNoLaterOne(t *testing.T) {
	runShop(t, shopPolicy{TimeZone: "UTC"}.with(shopRule{Name: "api", Rates: []rate{{Count: 10, Window: "1h"}}}), func(s *shop) {
		s.override("", rate{Count: 30, Window: "1d"}, time.Hour)
		s.override("", rate{Count: 5, Window: "1h"}, 0)
		if passed := s.send(itemsRoute, burst); passed != 5 {
			s.Errorf("%d requests pass, want 5", passed)
		}
		s.order("DELETE /v1/overrides", adminapi.ChangeRequest{Key: customerKey})
		s.order("PUT /v1/overrides", adminapi.ChangeRequest{Key: customerKey, Limits: []string{"20/1h requests"}})
		if passed := s.send(itemsRoute, burst); passed != 20 {
			s.Errorf("%d requests pass under another unit, want 20", passed)
		}
	})
}
