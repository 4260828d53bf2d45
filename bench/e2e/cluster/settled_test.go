//go:build e2e

package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// Nodes are killed one after the other under load, each as soon as `stint health --settled`
// succeeds. No key that was denied a second earlier is allowed again.
func TestKillWhenSettled(t *testing.T) {
	t.Parallel()
	const denied = 500 // for each node that is killed
	c, err := kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{Binary: kit.Binary, Nodes: 5, Args: []string{"--patience", "3"}})
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	for _, n := range c.Nodes[:2] { // these two are never killed
		a := kit.NewChecker(t, n.Checks(), true)
		callers.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				keys := make([]string, 100)
				for k := range keys {
					keys[k] = fmt.Sprint("busy-", (i*len(keys)+k)%5000)
				}
				if _, err := a.Check(keys, "1000/1h"); err != nil {
					t.Error(err)
					return
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
	for i := 4; i >= 2; i-- {
		if n := kit.CheckManyKeys(t, c, c.Nodes[0], fmt.Sprint("denied by ", i), denied, "1/1h"); n != denied {
			t.Fatalf("%d of %d new keys were allowed, want all", n, denied)
		}
		time.Sleep(time.Second) // hits admitted just before a crash may be lost
		if out, code := kit.Stint(t, "health", "--settled", "--wait", "1m", "--admin", c.Nodes[1].Admin()); code != kit.ExitOK || !strings.HasSuffix(out, "settled\n") {
			t.Fatalf("health --settled: exit %d, want 0: %s\n%s", code, out, c.Tails(20))
		}
		c.Nodes[i].Kill()
		if out, code := kit.Stint(t, "health", "--settled", "--admin", c.Nodes[1].Admin()); code != kit.ExitFailed {
			t.Errorf("health --settled just after a crash: exit %d, want 1: %s", code, out)
		}
	}
	for i := 2; i < 5; i++ {
		if n := kit.CheckManyKeys(t, c, c.Nodes[0], fmt.Sprint("denied by ", i), denied, "1/1h"); n != 0 {
			t.Errorf("%d of %d denied keys were allowed again after %s was killed, want none\n%s", n, denied, c.Nodes[i].Name, c.Tails(20))
		}
	}
}
