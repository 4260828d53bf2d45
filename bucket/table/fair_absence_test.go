package table

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

var algorithmNames = []string{"sliding_window", "fixed_window", "first_hit_window", "token_bucket", "token_bucket burst=40"}

// visitors returns n tenants that arrive evenly within `over` windows, and each leave after some requests.
func visitors(n, requests int, from, over float64) (senders []*sender) {
	for i := range n {
		senders = append(senders, &sender{rate: 10, from: from + over*float64(i)/float64(n), requests: requests})
	}
	return senders
}

// passedIn returns the fraction of the senders' hits that were allowed in some windows.
func passedIn(from, to int, senders ...*sender) float64 {
	var sent, allowed float64
	for _, s := range senders {
		sent, allowed = sent+sum(s.sent[from:to]), allowed+sum(s.allowed[from:to])
	}
	return allowed / sent
}

// The crowd comes and goes in window 5. Those of it that were denied might still return in the first
// second of a fixed window, so a little is lost there.
func TestTheSharesOfACrowdThatHasLeftAreLent(t *testing.T) {
	for i, algorithm := range algorithmNames {
		for _, c := range variants(i, []struct{ tenants, requests int }{{150, 1}, {300, 1}, {1000, 1}, {100, 3}, {10, 30}}...) {
			for _, trickle := range variants(i, 0, 10) { // further visitors per window
				t.Run(fmt.Sprintf("%s, %+v, then %d", algorithm, c, trickle), func(t *testing.T) {
					run := func(s *sender) *sender {
						s.until = 10
						others := join(visitors(c.tenants, c.requests, 5.3, 0.1), visitors(5*trickle, 1, 5, 5))
						simulate(t, "200/10s "+algorithm, "", append(others, s)...)
						return s
					}
					steady, loud := run(&sender{rate: 0.5}), run(&sender{rate: 3})
					if next, later := passedIn(6, 7, steady), passedIn(7, 10, steady); next < 0.8 || later < 1-1e-9 {
						t.Errorf("a steady tenant passed %.2f in the next window and %.2f later, want at least 0.8 and all", next, later)
					}
					if got := loud.got(6, 7); got < 0.8 {
						t.Errorf("a loud tenant got %.2f of the next window, want at least 0.8", got)
					}
				})
			}
		}
	}
}

func TestTheShareOfATenantThatHasLeftIsLent(t *testing.T) {
	for i, algorithm := range alternate(1, algorithmNames) {
		for _, rate := range variants(i, 0.4, 3) {
			stays := &sender{rate: 5, until: 8}
			simulate(t, "1000/1m "+algorithm, "", stays, &sender{rate: rate, until: 5.9})
			if got := stays.got(6, 7); got < 0.8 {
				t.Errorf("%s: after a tenant with a rate of %v has left, the other got %.2f of the next window, want at least 0.8", algorithm, rate, got)
			}
		}
	}
}

// Each visitor is gone at once, but together they are a steady demand. It must count once.
func TestAStreamOfVisitorsKeepsWhatItUses(t *testing.T) {
	for i, algorithm := range alternate(0, algorithmNames) {
		for _, c := range variants(i, []struct{ perWindow, requests int }{{5, 1}, {60, 1}, {20, 3}}...) {
			stream := visitors(c.perWindow*simulatedWindows, c.requests, 0, simulatedWindows)
			random := rand.New(rand.NewPCG(3, 4))
			for _, s := range stream {
				s.from = simulatedWindows * random.Float64()
			}
			all := append(repeatSender(2, sender{rate: 3}), stream...)
			simulate(t, "200/10s "+algorithm, "", all...)
			t.Logf("%s, %+v: passed %.3f, used %.3f", algorithm, c, passed(stream...), used(all...))
			if passed(stream...) < 0.95 || used(all...) < 0.85 {
				t.Errorf("%s, %+v: want at least 0.95 passed, and 0.85 used", algorithm, c)
			}
		}
	}
}

func TestSlowTenantsAreNotTakenForAbsent(t *testing.T) {
	for _, algorithm := range variants(1, algorithmNames...) {
		for name, slow := range map[string][]*sender{
			"one request in two windows": repeatSender(100, sender{rate: 0.0025}),
			"two requests a window":      repeatSender(40, sender{rate: 0.01}),
		} {
			simulate(t, "200/10s "+algorithm, "", join(slow, repeatSender(2, sender{rate: 3}))...)
			t.Logf("%s, %s: passed %.3f", algorithm, name, passed(slow...))
			if passed(slow...) < 0.95 {
				t.Errorf("%s, %s: want at least 0.95 passed", algorithm, name)
			}
		}
	}
}

// The batch is twice the headroom, and comes late in the window. The floods would have taken its share by then.
func TestAShareIsKeptForARegularBatch(t *testing.T) {
	for _, limit := range []string{"200/10s fixed_window", "200/10s first_hit_window", "200/10s token_bucket"} {
		batch := &sender{rate: 0.15, from: 0.6, burstEvery: 1}
		simulate(t, limit, "", append(repeatSender(2, sender{rate: 3}), batch)...)
		if passed(batch) < 1-1e-9 {
			t.Errorf("%s: %.3f of the batches passed, want all", limit, passed(batch))
		}
	}
}

func TestAShareIsKeptUntilARetryIsOverdue(t *testing.T) {
	limit := mustParse(t, "100/1m first_hit_window")
	p, loud, late := openPartition(1000), tenantRequest(limit, 1, 1), tenantRequest(limit, 2, 1)
	allowed(t, p, noon, 100, loud)
	retryAt := noon.Add(denied(t, p, noon, 1, late).Retry)
	wantShare := func(now bucket.Instant, want uint32) {
		t.Helper()
		if got := take(t, p, now, 0, loud).Share.Hits; got != want {
			t.Errorf("%v after the other tenant's retry time, the share is %d, want %d", now.Sub(retryAt), got, want)
		}
	}
	wantShare(retryAt.Add(time.Second), 45) // Retry-After is rounded up
	wantShare(retryAt.Add(2*time.Second), 90)
	allowed(t, p, retryAt.Add(3*time.Second), 1, late)
	wantShare(retryAt.Add(4*time.Second), 45)
}

// Beside the crowd, the tenant's share is one token per window, and it takes 20 from the headroom.
func TestADebtDoesNotGrowWithTheShare(t *testing.T) {
	limit, p := mustParse(t, "200/1m token_bucket burst=400"), openPartition(1<<16)
	for id := range uint32(250) {
		allowed(t, p, noon, 1, tenantRequest(limit, id+2, 1))
	}
	stays := tenantRequest(limit, 1, 1)
	allowed(t, p, noon, 20, stays)
	take(t, p, noon+minute, 1, stays)
	if hits, _ := flood(t, p, noon+2*minute, stays); hits < 150 {
		t.Errorf("a window after its share rose to 200, the tenant got %d hits, want at least 150", hits)
	}
}
