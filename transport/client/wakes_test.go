package client

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// runJobs runs 24 jobs of 7 ms at once, under a limit of one slot.
func runJobs(t *testing.T, c *Client) {
	var jobs sync.WaitGroup
	for range 24 {
		jobs.Go(func() {
			err := c.Acquire(t.Context(), Check{Key: "k", Limits: []string{"1 concurrent max=1m"}}, func(context.Context, *Job) error {
				time.Sleep(7 * time.Millisecond)
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
	jobs.Wait()
}

func TestAReleasedSlotGoesToTheNextWaiterAtOnce(t *testing.T) {
	inNetwork(t, Config{}, func(t *testing.T, _ *network, c *Client) {
		within(t, 24*7*time.Millisecond, 24*7*time.Millisecond, func() { runJobs(t, c) })
		if dials := c.Stats().Dials; dials != 2 {
			t.Errorf("the client has opened %d connections, want one for checks and one for wakes", dials)
		}
	})
}

func TestCheckerWakesAWaiter(t *testing.T) {
	inNetwork(t, Config{}, func(t *testing.T, _ *network, c *Client) {
		l, err := bucket.Parse("1/1m")
		if err != nil {
			t.Fatal(err)
		}
		limits, wake := []transport.Limit{transport.NewLimit("api", "all", l)}, make(chan struct{}, 1)
		check := func(hits int64, w *transport.Waiter) transport.Decision {
			r := transport.Request{Deadline: time.Now().Add(time.Second)}
			r.Checks = []transport.Check{{Key: []byte("k"), Limits: limits, Hits: hits, Waiter: w}}
			c.Check(&r)
			return r.Decisions[0]
		}
		check(1, nil)
		if d := check(1, &transport.Waiter{ID: 7, Left: 2 * time.Minute, Wake: wake}); d.Turn != bucket.Queued {
			t.Fatalf("the waiter got %+v, want a place", d)
		}
		check(-1, nil)
		if synctest.Wait(); len(wake) != 1 {
			t.Error("a refund has not woken the waiter")
		}
	})
}
