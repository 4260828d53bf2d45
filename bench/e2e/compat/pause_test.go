//go:build e2e

package compat

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/wire"
)

// releaseWithoutPauses is 0.5.0.
const releaseWithoutPauses = "add7aed7"

func restartAs(t *testing.T, c *proc.Cluster, n *proc.Node, binary string) {
	t.Helper()
	n.Binary = binary
	if err := errors.Join(n.Stop(proc.StartTimeout), c.Restart(n)); err != nil {
		t.Fatal(err)
	}
	kit.BecomesReady(t, n)
}

func TestAnOlderNodeSpendsNothingForAPause(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, releaseWithoutPauses)
	c := kit.StartCluster(t, 2)
	current, old := c.Nodes[0], c.Nodes[1]
	restartAs(t, c, old, released)
	if err := c.Agree(t.Context()); err != nil {
		t.Fatal(err)
	}
	keyAt := func(holder *proc.Node) (key string) {
		tried := 0
		kit.WaitFor(t, "a key at "+holder.Name, func() bool {
			tried++
			key = fmt.Sprint("k", tried)
			e := kit.Explain(t, current, "key="+key)
			return e.Holder == holder.Name && e.Home == holder.Name
		})
		return key
	}
	limits, hour := []string{"5/1h"}, time.Hour.Milliseconds()
	atOld, atCurrent := keyAt(old), keyAt(current)

	d := kit.Decide(t, current, wire.Check{Key: atOld, Limits: limits, PauseMS: &hour})
	if d.Paused == nil || *d.Paused || !strings.Contains(d.Error, "older release") {
		t.Errorf("with an older holder, a pause got %+v, want it to say that it has failed", d)
	}
	if got := kit.Metric(t, current, `stint_key_pauses_total{result="unsupported"}`); got != 1 {
		t.Errorf("the metric counts %v unsupported pauses, want 1", got)
	}
	if _, err := proc.Check(t.Context(), old.Checks(), wire.Check{Key: atCurrent, Limits: limits, PauseMS: &hour}); err == nil {
		t.Error("the older node has accepted a pause")
	}
	for _, n := range c.Nodes {
		at, err := client.New(client.Config{Addrs: []string{n.Checks()}, Timeout: time.Minute, Attempt: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		if err := at.Pause(t.Context(), atOld, time.Hour); !errors.Is(err, client.ErrNotPaused) {
			t.Errorf("at %s, Pause() = %v, want ErrNotPaused", n.Name, err)
		}
		at.Close()
	}
	for _, key := range []string{atOld, atCurrent} {
		if d := kit.Decide(t, current, wire.Check{Key: key, Limits: limits}); !d.Allowed || d.Remaining != 4 {
			t.Errorf("after the failed pauses, %s got %+v, want its first hit", key, d)
		}
	}

	kit.Decide(t, current, wire.Check{Key: atCurrent, PauseMS: &hour})
	if d := kit.Decide(t, old, wire.Check{Key: atCurrent, Limits: limits}); d.Allowed || d.Via == "unavailable" || d.RetryMS < hour/2 {
		t.Errorf("through the older node, a paused key got %+v, want its holder's denial", d)
	}
}

func TestAnOlderReleaseOpensASnapshotWithAPause(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, releaseWithoutPauses)
	c := kit.StartCluster(t, 1, "--data", filepath.Join(t.TempDir(), "data"))
	n, check := c.Nodes[0], wire.Check{Key: "k", Limits: []string{"5/1h"}}
	kit.Decide(t, n, check)
	kit.Decide(t, n, wire.Check{Key: "k", PauseMS: new(time.Hour.Milliseconds())})

	restartAs(t, c, n, released)
	if d := kit.Decide(t, n, check); !d.Allowed || d.Remaining != 3 {
		t.Errorf("after the rollback, a check got %+v, want the second hit", d)
	}
	restartAs(t, c, n, kit.Binary)
	kit.Expect(t, kit.ExitOK, "k is paused for", "explain", "k", "--admin", n.Admin())
	kit.Expect(t, kit.ExitOK, "the pause of k has ended", "reset", "k", "--admin", n.Admin())
	if d := kit.Decide(t, n, check); !d.Allowed || d.Remaining != 2 {
		t.Errorf("after the reset, a check got %+v, want the third hit", d)
	}
}
