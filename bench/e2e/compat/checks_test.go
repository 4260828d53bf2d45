//go:build e2e

package compat

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// Every kind of check works when a node of one release forwards it to a holder of the other.
func TestChecksCrossReleases(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, proc.Released)
	c := kit.StartCluster(t, 2)
	current, old := c.Nodes[0], c.Nodes[1]
	restartAs(t, c, old, released)
	for name, test := range map[string]func(t *testing.T, at *proc.Node, key string){
		"renewal": testRenewalDay,
		"fair":    testFairShare,
		"waiting": testWaiting,
		"pause":   testPause,
		"slots":   testFreeingSlots,
	} {
		t.Run(name+" to the release", func(t *testing.T) { test(t, current, keyAt(t, old, name)) })
		t.Run(name+" from the release", func(t *testing.T) { test(t, old, keyAt(t, current, name)) })
	}
}

func testRenewalDay(t *testing.T, at *proc.Node, key string) {
	renewal := time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, 10)
	limit := fmt.Sprintf("1/month fixed_window renews_on=%d", renewal.Day())
	for i, allowed := range []bool{true, false} {
		d := kit.Decide(t, at, wire.Check{Key: key, Limits: []string{limit}})
		reset := time.Now().Add(time.Duration(d.ResetMS) * time.Millisecond).Round(time.Hour)
		if d.Allowed != allowed || !reset.Equal(renewal) {
			t.Errorf("check %d: %+v resets at %v, want allowed=%t and %v", i+1, d, reset, allowed, renewal)
		}
	}
}

func testFairShare(t *testing.T, at *proc.Node, key string) {
	limits := []string{"9/1h"}
	kit.Decide(t, at, wire.Check{Key: key, Limits: limits, Tenant: "quiet"})
	allowed := 0
	for range 12 {
		if kit.Decide(t, at, wire.Check{Key: key, Limits: limits, Tenant: "loud"}).Allowed {
			allowed++
		}
	}
	if allowed != 6 {
		t.Errorf("the loud tenant got %d of the 8 hits that were left, want 6", allowed)
	}
}

func testWaiting(t *testing.T, at *proc.Node, key string) {
	check := fmt.Sprintf(`{"key":%q,"limits":["1/300ms token_bucket"],"tenant":"a","headroom":"25%%"}`, key)
	got := kit.PostToNode(t, at, wire.Path, `{"checks":[`+check+`,`+check+`,`+check+`],"wait_ms":60000}`)
	if strings.Count(got, `"allowed":true`) != 3 || strings.Contains(got, "unavailable") {
		t.Errorf("three checks with wait_ms got %s, want all allowed by the holder", got)
	}
}

func testPause(t *testing.T, at *proc.Node, key string) {
	check := wire.Check{Key: key, Limits: []string{"5/1h"}}
	hour := time.Hour.Milliseconds()
	kit.Decide(t, at, wire.Check{Key: key, PauseMS: &hour})
	if d := kit.Decide(t, at, check); d.Allowed || d.RetryMS < hour/2 {
		t.Errorf("a paused key got %+v, want a denial for about an hour", d)
	}
	kit.Expect(t, kit.ExitOK, key+" is paused for", "explain", key, "--admin", at.Admin())
	kit.Expect(t, kit.ExitOK, "the pause of "+key+" has ended", "reset", key, "--admin", at.Admin())
	if d := kit.Decide(t, at, check); !d.Allowed || d.Remaining != 4 {
		t.Errorf("after the reset, a check got %+v, want the first hit", d)
	}
}

func testFreeingSlots(t *testing.T, at *proc.Node, key string) {
	const limit = "1 concurrent max=1h"
	reserve := func(id string, want bool) {
		t.Helper()
		if d := kit.Decide(t, at, wire.Check{Key: key, Limits: []string{limit}, ID: id, Reserve: true}); d.Allowed != want {
			t.Errorf("the job %s got %+v, want allowed=%t", id, d, want)
		}
	}
	reserve("first", true)
	kit.Expect(t, kit.ExitOK, "1 concurrency slot stays taken", "reset", key, "--limit", limit, "--admin", at.Admin())
	reserve("second", false)
	kit.Expect(t, kit.ExitOK, "freed 1 concurrency slot\n", "reset", key, "--limit", limit, "--slots", "--admin", at.Admin())
	reserve("third", true)
}
