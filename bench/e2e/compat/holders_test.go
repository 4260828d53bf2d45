//go:build e2e

package compat

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/client"
)

// The Go client goes to the holders that it can identify. Every hit counts once through a rollback and an
// upgrade, and every check is decided when a holder stalls or crashes.
func TestClientFollowsHoldersBesideARelease(t *testing.T) {
	t.Parallel()
	const keys, limit = 120, 999 // too low for leases, so remaining is exact
	cluster := kit.StartCluster(t, 3)
	c, err := client.New(client.Config{
		Addrs: cluster.Checks(), Retry: client.RetryCounted, Timeout: time.Minute, Attempt: 2 * time.Second, MaxBackoff: time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	remaining := uint32(limit)
	checkAll := func(isExact bool) {
		t.Helper()
		time.Sleep(150 * time.Millisecond) // so that no key is hot
		remaining--
		for key := range keys {
			d, err := c.Allow(t.Context(), fmt.Sprint("key", key), fmt.Sprint(limit, "/1h"))
			if err != nil || (isExact && d.Remaining != remaining) {
				t.Fatalf("Allow(key%d) = %+v, %v; want %d remaining", key, d, err, remaining)
			}
		}
	}
	forwarded := func() (sum float64) {
		metrics := cluster.Sum(t.Context())
		for _, n := range cluster.Nodes {
			sum += metrics[`stint_peer_asks_total{peer="`+n.Name+`"}`]
		}
		return sum
	}
	forwardsInRound := func() float64 {
		before := forwarded()
		checkAll(true)
		return forwarded() - before
	}
	goesToHolders := func() bool { return forwardsInRound() <= 2 } // two keys may share an entry
	if n := forwardsInRound(); n < keys/3 {
		t.Fatalf("%v of the first %d checks were forwarded, want about two thirds", n, keys)
	}
	kit.WaitFor(t, "checks without a forward", goesToHolders)

	n := cluster.Nodes[1]
	restartAs(t, cluster, n, binaryOf(t, proc.Released))
	for range 3 {
		checkAll(true)
	}
	// Without another node to fail over to, the release must accept a request that asks for holders.
	ofRelease, err := client.New(client.Config{Addrs: []string{n.Checks(), "localhost:" + kit.PortOf(n.Checks())}, Timeout: time.Minute, Attempt: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	defer ofRelease.Close()
	if d, err := ofRelease.Allow(t.Context(), "other", "5/1h"); err != nil || d.Remaining != 4 {
		t.Errorf("Allow() at the release = %+v, %v; want 4 remaining", d, err)
	}
	restartAs(t, cluster, n, kit.Binary)
	kit.WaitFor(t, "checks without a forward after the upgrade", goesToHolders)

	if err := n.Pause(); err != nil {
		t.Fatal(err)
	}
	checkAll(false)
	n.Kill()
	checkAll(false)
}
