//go:build e2e

package integrations

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/client"
)

// TestClientOnARealCluster calls three real nodes from 64 goroutines, and compares the number of
// admitted hits exactly. Then it kills one of the nodes.
func TestClientOnARealCluster(t *testing.T) {
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	defer cancel()
	cl := kit.StartCluster(t, 3)
	c, err := client.New(client.Config{Addrs: cl.Checks(), Conns: 3, Timeout: 10 * time.Second, Attempt: 10 * time.Second, DeniedCache: -1})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	// 64 goroutines hit each of 20 keys 100 times. Each key has a limit of 250 hits.
	var admitted [20]atomic.Int64
	var wg sync.WaitGroup
	for i := range 64 {
		wg.Go(func() {
			for n := range 100 {
				key := (i + n) % len(admitted)
				d, err := c.Allow(ctx, fmt.Sprint("exact", key), "250/1h")
				if err != nil {
					t.Errorf("Allow() = %+v, %v; want no error", d, err)
				} else if d.Allowed {
					admitted[key].Add(1)
				}
			}
		})
	}
	wg.Wait()
	for i := range admitted {
		if n := admitted[i].Load(); n != 250 {
			t.Errorf("key %d: %d admitted, want 250", i, n)
		}
	}
	// One node crashes. Every call still returns a decision with its source, and soon all calls are
	// decided again.
	cl.Nodes[1].Kill()
	for good := 0; good < 300; good++ {
		if ctx.Err() != nil {
			t.Fatal("checks are still undecided long after a node was killed")
		}
		d, err := c.Allow(ctx, fmt.Sprint("after", good), "1000/1h")
		if (err != nil) != (d.Via == transport.ViaUnavailable) || !d.Allowed {
			t.Fatalf("Allow() = %+v, %v; want it allowed, with an error only if undecided", d, err)
		}
		if err != nil {
			good = 0
		}
	}
	if s := c.Stats(); s.Skipped == 0 {
		t.Errorf("Stats() = %+v, want Skipped above 0", s)
	}
	avoidIsolatedNode(t, cl.Nodes[0].Checks())
}

// avoidIsolatedNode starts a node whose seed does not exist. A client that also knows a healthy node
// gets its first check decided.
func avoidIsolatedNode(t *testing.T, healthy string) {
	ports := kit.FreePorts(t, 2)
	isolated, seed := kit.Loopback(ports[0]), kit.Loopback(ports[1])
	args := []string{"serve", "--name", "isolated", "--port", strconv.Itoa(ports[0]), "--join", seed, "--drain", "0"}
	node, err := kit.NewGroup(t).Start(proc.Spec{Name: "isolated", Path: kit.Binary, Args: args})
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Listening(t.Context(), isolated); err != nil {
		t.Fatal(err)
	}
	firstCheck := func(addrs ...string) (client.Decision, client.Stats, error) {
		c, err := client.New(client.Config{Addrs: addrs, Timeout: 20 * time.Second, Attempt: 10 * time.Second})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		d, err := c.Allow(t.Context(), "isolated", "1000/1h")
		return d, c.Stats(), err
	}
	if _, _, err := firstCheck(isolated); !errors.Is(err, client.ErrUndecided) {
		t.Fatalf("Allow at a node that reaches no other: got error %v, want ErrUndecided", err)
	}
	// A client chooses its first node at random. Repeat until one has begun with the isolated node.
	kit.Within(t, time.Minute, func() error {
		d, stats, err := firstCheck(isolated, healthy)
		if err != nil || !d.Allowed {
			t.Fatalf("Allow with a healthy node in the list: got %+v, %v, want it allowed", d, err)
		}
		return kit.Unless(stats.Skipped > 0, "no client began with the isolated node: %+v", stats)
	})
}
