//go:build !race

// The race detector makes sync.Pool drop items at random, which allocates.

package client

import (
	"context"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// allocsForAResponse are those of http.ReadResponse and of the limit on its body.
const allocsForAResponse = 12

// In steady state only the response to a request allocates, however many checks that has. The test runs over
// loopback and counts the allocations of the whole process, including the server.
func TestNothingIsAllocatedForACheck(t *testing.T) {
	s := serveAllowAll(t)
	// so that a busy machine does not fail checks
	c, err := New(Config{Addrs: []string{s.addr}, Timeout: time.Minute, Attempt: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for name, ctx := range map[string]context.Context{"without a deadline": context.Background(), "with one": ctx} {
		per := testing.AllocsPerRun(2000, func() {
			if d, err := c.Allow(ctx, "account:42", "100/1m", "1000/1h"); err != nil || !d.Allowed {
				t.Fatalf("Allow() = %+v, %v; want allowed", d, err)
			}
		})
		if per > allocsForAResponse {
			t.Errorf("%s: %.2f allocations for a request of one check, want at most %d", name, per, allocsForAResponse)
		}
	}
	r := transport.Request{Deadline: time.Now().Add(time.Minute)}
	for range 100 {
		r.Checks = append(r.Checks, transport.Check{Key: []byte("account:42"), Hits: 1, Limits: []transport.Limit{limit("", transport.Inline, "100/1m")}})
	}
	per := testing.AllocsPerRun(200, func() {
		c.Check(&r)
		if !r.Decisions[99].Allowed {
			t.Fatal("the last check was denied, want allowed")
		}
	})
	if per >= allocsForAResponse+10 { // both ends empty their pools now and then; one allocation for each check would be 100
		t.Errorf("%.2f allocations for a request of 100", per)
	}
	denialCache := newDenialCache(16)
	c.denied = denialCache
	s.deny.Store(true)
	if _, err := c.Allow(ctx, "denied", "100/1m"); err != nil {
		t.Fatal(err)
	}
	per = testing.AllocsPerRun(100, func() {
		if d, _ := c.Allow(ctx, "denied", "100/1m"); d.Allowed {
			t.Fatal("Allow() was allowed, want a denial")
		}
	})
	if per >= 1 {
		t.Errorf("%.2f allocations for a denial that is remembered", per)
	}
}
