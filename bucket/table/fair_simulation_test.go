package table

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

// A sender is the traffic of one tenant. Rates are in hits per window, as a fraction of COUNT.
type sender struct {
	rate    float64
	weight  uint16
	from    int  // the window in which it starts
	isBurst bool // it sends in bursts, a little more than a window apart; otherwise arrivals are a Poisson process

	sent, allowed float64 // hits since the end of the warm-up
}

const simulatedWindows, warmUpWindows = 43, 3

// simulateTenants runs the senders against one fair limit, and returns the fraction of the limit
// that they have used.
func simulateTenants(t *testing.T, limit bucket.Limit, cost uint32, senders []*sender) (utilization float64) {
	t.Helper()
	type arrival struct {
		at     bucket.Instant
		sender int
	}
	random, span := rand.New(rand.NewPCG(1, 2)), float64(limit.Window.Micros())
	var arrivals []arrival
	for i, s := range senders {
		requests := s.rate * float64(limit.Count) / float64(cost)
		for n, at := 0, float64(s.from); ; n++ {
			at += random.ExpFloat64() / requests
			if s.isBurst {
				at = float64(s.from) + 1.05*float64(n/int(requests)) + 0.5 + random.Float64()/50
			}
			if at >= simulatedWindows {
				break
			}
			arrivals = append(arrivals, arrival{noon + bucket.Instant(at*span), i})
		}
	}
	slices.SortFunc(arrivals, func(a, b arrival) int { return cmp.Compare(a.at, b.at) })

	p, plain := openPartition(1<<16), openPartition(10)
	var out bucket.Outcome
	for _, a := range arrivals {
		s := senders[a.sender]
		req := tenantRequest(limit, uint32(a.sender+1), s.weight)
		if err := p.Take(a.at, []LimitRequest{req}, cost, &out); err != nil {
			t.Fatal(err)
		}
		if out.Allowed {
			allowed(t, plain, a.at, cost, request(limit, "shared")) // fairness never exceeds the limit
		}
		if float64(a.at-noon) >= float64(s.from+warmUpWindows)*span {
			s.sent += float64(cost)
			if out.Allowed {
				s.allowed += float64(cost)
				utilization += float64(cost) / float64(limit.Count) / (simulatedWindows - warmUpWindows)
			}
		}
	}
	return utilization
}

func tenantRequest(limit bucket.Limit, id uint32, weight uint16) LimitRequest {
	reqs := []LimitRequest{request(limit, "shared")}
	SetTenant(reqs, Tenant{ID: id, Weight: weight})
	return reqs[0]
}

func repeatSender(n int, like sender) (senders []*sender) {
	for range n {
		senders = append(senders, new(like))
	}
	return senders
}

func totalOf(senders []*sender) (total sender) {
	for _, s := range senders {
		total.sent += s.sent
		total.allowed += s.allowed
	}
	return total
}

func TestLoudTenantsCannotStarveQuietOnes(t *testing.T) {
	for _, c := range []struct {
		limit                     string
		cost                      uint32
		minPassed, minUtilization float64
	}{
		{"120/1s", 1, 0.97, 0.85},
		{"1000/1h", 1, 0.97, 0.85},
		{"120/1m fixed_window", 1, 0.97, 0.85},
		{"120/1m first_hit_window", 1, 0.97, 0.85},
		{"120/1s token_bucket", 1, 0.97, 0.85},
		{"300/1s token_bucket burst=30", 1, 0.97, 0.85},
		{"1000000/1m", 4000, 0.97, 0.8},
	} {
		for _, pairs := range []int{1, 5} {
			for _, quietTenants := range []int{1, 4} {
				t.Run(fmt.Sprintf("%s, %d loud, %d quiet", c.limit, 2*pairs, quietTenants), func(t *testing.T) {
					share := 1 / float64(3*pairs+quietTenants)
					light := repeatSender(pairs, sender{rate: 8 * share, weight: 1})
					heavy := repeatSender(pairs, sender{rate: 5 * share, weight: 2})
					quiet := repeatSender(quietTenants, sender{rate: share / 2, weight: 1})
					utilization := simulateTenants(t, mustParse(t, c.limit), c.cost, slices.Concat(light, heavy, quiet))
					passed := totalOf(quiet).allowed / totalOf(quiet).sent
					ratio := totalOf(heavy).allowed / totalOf(light).allowed
					t.Logf("passed %.3f, utilization %.3f, ratio %.2f", passed, utilization, ratio)
					if passed < c.minPassed || utilization < c.minUtilization || ratio < 1.8 || ratio > 2.2 {
						t.Errorf("want at least %v passed, a utilization of %v, and a ratio of 1.8 to 2.2", c.minPassed, c.minUtilization)
					}
				})
			}
		}
	}
}

func TestFairShareUnderOtherTraffic(t *testing.T) {
	loud := func(n int) []*sender { return repeatSender(n, sender{rate: 3 / float64(n)}) }
	for _, c := range []struct {
		name, limit               string
		loud, quiet               []*sender
		minPassed, minUtilization float64
	}{
		{"quiet bursts", "120/1s", loud(2), repeatSender(1, sender{rate: 0.25, isBurst: true}), 0.97, 0.8},
		{"loud bursts", "120/1s", repeatSender(2, sender{rate: 2, isBurst: true}), repeatSender(1, sender{rate: 0.15}), 0.97, 0.5},
		{"loud newcomers", "120/1s", append(loud(2), &sender{rate: 1, from: 10}, &sender{rate: 1, from: 20}, &sender{rate: 1, from: 30}),
			repeatSender(2, sender{rate: 0.07}), 0.985, 0.75},
		{"rare requests", "120/1s", loud(1), repeatSender(1, sender{rate: 0.002}), 0.9, 0.85},
		{"a small limit", "10/1s", loud(2), repeatSender(1, sender{rate: 0.1}), 0.9, 0.7},
		{"a hundred loud tenants", "1000/1s", loud(100), repeatSender(10, sender{rate: 0.003}), 0.97, 0.85},
		{"more quiet tenants than are tracked", "1000/1s", loud(3), repeatSender(1000, sender{rate: 0.0003}), 0.97, 0.85},
		{"the same in a fixed window", "1000/1s fixed_window", loud(3), repeatSender(1000, sender{rate: 0.0003}), 0.97, 0.85},
	} {
		t.Run(c.name, func(t *testing.T) {
			utilization := simulateTenants(t, mustParse(t, c.limit), 1, slices.Concat(c.loud, c.quiet))
			passed := totalOf(c.quiet).allowed / totalOf(c.quiet).sent
			t.Logf("passed %.3f, utilization %.3f", passed, utilization)
			if passed < c.minPassed || utilization < c.minUtilization {
				t.Errorf("want at least %v passed, and a utilization of %v", c.minPassed, c.minUtilization)
			}
		})
	}
}
