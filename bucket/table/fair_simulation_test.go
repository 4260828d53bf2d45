package table

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"
)

// These tests hold fair limits to what docs/guides/fair-share.md promises, with the tenants of
// fair_traffic_test.go.

var fairLimits = []string{
	"1000/1m", "120/10s", "1000/1m fixed_window", "1000/1m first_hit_window", "1000/1m token_bucket", "1000/1m token_bucket burst=200",
}

func TestLoudTenantsCannotStarveQuietOnes(t *testing.T) {
	for i, c := range []struct {
		limit              string
		cost               uint32
		minPassed, minUsed float64
	}{
		{"120/1s", 1, 0.97, 0.85},
		{"1000/1h", 1, 0.97, 0.85},
		{"120/1m fixed_window", 1, 0.97, 0.85},
		{"120/1m first_hit_window", 1, 0.97, 0.85},
		{"120/1s token_bucket", 1, 0.97, 0.85},
		{"300/1s token_bucket burst=30", 1, 0.97, 0.85},
		{"1000000/1m", 4000, 0.97, 0.8},
	} {
		for _, pairs := range variants(i, 1, 5) {
			for _, quietTenants := range variants(i/2, 1, 4) {
				t.Run(fmt.Sprintf("%s, %d loud, %d quiet", c.limit, 2*pairs, quietTenants), func(t *testing.T) {
					share := 1 / float64(3*pairs+quietTenants)
					light := repeatSender(pairs, sender{rate: 8 * share, weight: 1, cost: c.cost})
					heavy := repeatSender(pairs, sender{rate: 5 * share, weight: 2, cost: c.cost})
					quiet := repeatSender(quietTenants, sender{rate: share / 2, weight: 1, cost: c.cost})
					all := join(light, heavy, quiet)
					simulate(t, c.limit, "", all...)
					ratio := used(heavy...) / used(light...)
					t.Logf("passed %.3f, used %.3f, ratio %.2f", passed(quiet...), used(all...), ratio)
					if passed(quiet...) < c.minPassed || used(all...) < c.minUsed || ratio < 1.8 || ratio > 2.2 {
						t.Errorf("want at least %v passed, %v used, and a ratio of 1.8 to 2.2", c.minPassed, c.minUsed)
					}
				})
			}
		}
	}
}

func TestFairShareUnderOtherTraffic(t *testing.T) {
	loud := func(n int) []*sender { return repeatSender(n, sender{rate: 3 / float64(n)}) }
	for _, c := range []struct {
		name, limit        string
		loud, quiet        []*sender
		minPassed, minUsed float64
	}{
		{"quiet bursts", "120/1s", loud(2), repeatSender(1, sender{rate: 0.25, burstEvery: 1.05}), 0.97, 0.8},
		{"loud bursts", "120/1s", repeatSender(2, sender{rate: 2, burstEvery: 1.05}), repeatSender(1, sender{rate: 0.15}), 0.97, 0.5},
		{"loud newcomers", "120/1s", append(loud(2), &sender{rate: 1, from: 10}, &sender{rate: 1, from: 20}, &sender{rate: 1, from: 30}),
			repeatSender(2, sender{rate: 0.07}), 0.985, 0.75},
		{"rare requests", "120/1s", loud(1), repeatSender(1, sender{rate: 0.002}), 0.9, 0.85},
		{"a small limit", "10/1s", loud(2), repeatSender(1, sender{rate: 0.1}), 0.9, 0.7},
		{"a hundred loud tenants", "1000/1s", loud(100), repeatSender(10, sender{rate: 0.003}), 0.97, 0.85},
		{"more quiet tenants than are tracked", "1000/1s", loud(3), repeatSender(1000, sender{rate: 0.0003}), 0.97, 0.85},
		{"the same in a fixed window", "1000/1s fixed_window", loud(3), repeatSender(1000, sender{rate: 0.0003}), 0.97, 0.85},
		{"loud tenants that obey", "1000/1m", repeatSender(3, sender{rate: 5, obeys: true}), repeatSender(3, sender{rate: 0.05}), 0.97, 0.85},
		// The flood's own open reservations take a fifth of the limit.
		{"requests that reserve far more than they use", "200000/1m", repeatSender(1, sender{rate: 3, cost: 1000, reserves: 16384}),
			repeatSender(1, sender{rate: 0.03, cost: 1000, reserves: 16384}), 0.97, 0.55},
		{"the same beside a flood of small requests", "200000/1m", repeatSender(1, sender{rate: 3, cost: 500}),
			repeatSender(1, sender{rate: 0.03, cost: 1000, reserves: 16384}), 0.97, 0.7},
		{"rare large requests", "200000/1m", repeatSender(1, sender{rate: 3, cost: 500}),
			repeatSender(1, sender{rate: 0.1, cost: 20000, burstEvery: 4}), 0.97, 0.7},
	} {
		if len(c.loud)+len(c.quiet) > randomRuns(1200) {
			continue // a crowd takes seconds
		}
		t.Run(c.name, func(t *testing.T) {
			all := join(c.loud, c.quiet)
			simulate(t, c.limit, "", all...)
			t.Logf("passed %.3f, used %.3f", passed(c.quiet...), used(all...))
			if passed(c.quiet...) < c.minPassed || used(all...) < c.minUsed {
				t.Errorf("want at least %v passed, and %v used", c.minPassed, c.minUsed)
			}
		})
	}
}

func TestANewcomerThatObeysGetsAsMuchAsOneThatHammers(t *testing.T) {
	const joins = 5
	for _, limit := range alternate(0, fairLimits) {
		for _, rate := range variants(0, 1.0, 20) {
			t.Run(fmt.Sprintf("%s, sending %v times the limit", limit, rate), func(t *testing.T) {
				run := func(newcomer sender) *sender {
					newcomer.rate, newcomer.from, newcomer.until = rate, joins, joins+8
					simulate(t, limit, "", &sender{rate: 3, until: joins + 8}, &sender{rate: 0.01, until: joins + 8}, &newcomer)
					return &newcomer
				}
				hammers, obeys := run(sender{}), run(sender{obeys: true, wholeSeconds: true})
				const share = 0.99 / 2
				third, later := obeys.got(joins+2, joins+3), obeys.got(joins, joins+8)
				t.Logf("third window %.3f; in 8 windows %.3f, and hammering %.3f", third, later, hammers.got(joins, joins+8))
				// Retry-After is rounded up, and a slow sender cannot make up for that time.
				rounding := 0.01 + 0.5/mustParse(t, limit).Window.Longest().Seconds()
				if third < 0.85*share || later < (1-rounding)*hammers.got(joins, joins+8) {
					t.Errorf("want at least 85%% of %v in the third window, and as much as by hammering", share)
				}
			})
		}
	}
}

func TestWeightsHoldAmongTenantsThatObey(t *testing.T) {
	for _, limit := range alternate(1, fairLimits) {
		heavy, light := &sender{rate: 10, weight: 4, obeys: true, wholeSeconds: true}, &sender{rate: 10, obeys: true, wholeSeconds: true}
		simulate(t, limit, "", light, heavy)
		t.Logf("%s: ratio %.2f, used %.3f", limit, used(heavy)/used(light), used(heavy, light))
		if ratio := used(heavy) / used(light); ratio < 3.5 || ratio > 4.5 || used(heavy, light) < 0.85 {
			t.Errorf("%s: weights of 4:1 give %.2f and use %.3f, want 3.5 to 4.5 and at least 0.85", limit, ratio, used(heavy, light))
		}
	}
}

func TestABurstWithinTheHeadroomPassesWhole(t *testing.T) {
	for _, limit := range variants(0, "1000/1m", "1000/1m fixed_window", "1000/1m first_hit_window", "1000/1m token_bucket") {
		for i, headroom := range []string{"25%", "200"} {
			for _, floods := range variants(i, 1, 8) {
				bursty := &sender{rate: 0.2, from: 0.7, burstEvery: 5}
				simulate(t, limit, headroom, append(repeatSender(floods, sender{rate: 3 / float64(floods)}), bursty)...)
				if passed(bursty) < 1-1e-9 {
					t.Errorf("%s with a headroom of %s and %d floods: %.3f of the bursts passed, want all", limit, headroom, floods, passed(bursty))
				}
			}
		}
	}
}

// The tenants change every ten windows. Three windows later, each must have its ideal share of 85% of the limit.
func TestRandomTenantsGetTheirMaxMinShares(t *testing.T) {
	const phase = 10
	for seed := range uint64(max(randomRuns(2*len(fairLimits)), 2)) {
		random, limit := rand.New(rand.NewPCG(seed, 3)), fairLimits[int(seed)%len(fairLimits)]
		senders := []*sender{{rate: 2}}
		for range 2 + random.IntN(5) {
			s := &sender{rate: []float64{0.03, 0.1, 1, 4}[random.IntN(4)], weight: uint16(1 + random.IntN(4))}
			s.obeys, s.wholeSeconds = random.IntN(3) > 0, random.IntN(2) > 0
			s.from = float64(phase * random.IntN(3))
			s.until = s.from + float64(phase*(1+random.IntN(3)))
			senders = append(senders, s)
		}
		simulate(t, limit, "", senders...)
		for start := 0; start+phase <= simulatedWindows; start += phase {
			from, to := start+warmUpWindows, start+phase
			for i, ideal := range idealShares(senders, start, 0.85) {
				s := senders[i]
				chance := 2 * math.Sqrt(ideal/float64(mustParse(t, limit).Count)/float64(to-from)) // of random arrivals
				if got := s.got(from, to); got < ideal-chance && sum(s.allowed[from:to]) < 0.97*sum(s.sent[from:to]) {
					t.Errorf("seed %d, %s, windows %d to %d: tenant %d (rate %v, weight %d, obeys %v) got %.3f, want %.3f",
						seed, limit, from, to, i, s.rate, s.weight, s.obeys, got, ideal)
				}
			}
		}
	}
}

func TestANewcomerDoesNotShutOutTheIncumbent(t *testing.T) {
	for _, limit := range []string{"100/10s token_bucket", "1000/1h token_bucket", "100/10s"} {
		for _, obeys := range []bool{false, true} {
			incumbent, newcomer := &sender{rate: 1.5, until: 8}, &sender{rate: 10, from: 5, until: 8, obeys: obeys, wholeSeconds: true}
			simulate(t, limit, "", incumbent, newcomer)
			// A sliding window has room only as the incumbent's hits expire, so two windows count.
			if got := incumbent.got(5, 7); got < 0.35 || newcomer.got(5, 7) < 0.35 {
				t.Errorf("%s, obeying: %v: the incumbent got %.2f and the newcomer %.2f, want about half each", limit, obeys, got, newcomer.got(5, 7))
			}
		}
	}
}

func TestRequestsThatCostMoreThanAShareGetNoMoreThanIt(t *testing.T) {
	for _, limit := range []string{"100/10s", "100/10s fixed_window", "100/10s token_bucket"} {
		small, large := &sender{rate: 3}, &sender{rate: 30, cost: 52, obeys: true}
		simulate(t, limit, "", small, large)
		if used(large) > 0.53 || used(large) < 0.2 || used(small) < 0.35 {
			t.Errorf("%s: large requests got %.2f and small ones %.2f, want at most half for the large ones", limit, used(large), used(small))
		}
	}
}

func TestWeightsHoldUnderASmallBurst(t *testing.T) {
	heavy, light := &sender{rate: 30, weight: 4, obeys: true, wholeSeconds: true}, &sender{rate: 30, obeys: true, wholeSeconds: true}
	simulate(t, "100/10s token_bucket burst=15", "", light, heavy)
	if ratio := used(heavy) / used(light); ratio < 3.5 || ratio > 4.5 || used(heavy, light) < 0.85 {
		t.Errorf("weights of 4:1 give %.2f and use %.3f, want 3.5 to 4.5 and at least 0.85", ratio, used(heavy, light))
	}
}

// Each quiet tenant uses twice the headroom. A newcomer empties that, so some of their requests are denied.
func TestALargeQuietTenantRecoversFromADenial(t *testing.T) {
	const joins = 10
	for _, obeys := range variants(0, false, true) {
		quiet := repeatSender(2, sender{rate: 0.1, until: joins + 1})
		loud := []*sender{
			{rate: 1.6, weight: 1, until: joins + 1},
			{rate: 1.2, weight: 2, until: joins + 1},
			{rate: 0.8, from: joins, until: joins + 1, obeys: obeys},
		}
		simulate(t, "5000/1s", "", join(quiet, loud)...)
		if got := quiet[0].allowed[joins] / quiet[0].sent[joins]; got < 0.97 {
			t.Errorf("obeying: %v: a quiet tenant passed %.3f in the newcomer's first window, want at least 0.97", obeys, got)
		}
	}
}
