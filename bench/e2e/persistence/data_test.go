//go:build e2e

package persistence

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// Nodes with snapshots, here all in one directory, keep their counters when the whole cluster
// stops: exactly after a graceful shutdown, and up to the last snapshot after a kill. They do so
// under a new secret, although the hash key was derived from the first one.
func TestDataOutlivesTheCluster(t *testing.T) {
	t.Parallel()
	dir, secret := t.TempDir(), kit.TempFile(t, "secret", "the secret that the cluster begins with")
	c := kit.StartCluster(t, 3, "--data", dir, "--secret-file", secret)
	const keys, limit = 100, "25/1h"
	var names []string
	for k := range keys {
		names = append(names, fmt.Sprint("key", k))
	}
	admitted := make([]int, keys)
	spend := func(times int) {
		t.Helper()
		for i := range times {
			a := kit.NewChecker(t, c.Nodes[i%3].Checks(), i%2 == 0)
			out, err := a.Check(names, limit)
			if err != nil {
				t.Fatal(err)
			}
			for k, d := range out.Decisions {
				if d.Allowed {
					admitted[k]++
				}
				if d.Via == "unavailable" {
					t.Errorf("key %d is undecided, want a decision", k)
				}
			}
		}
	}
	restartCluster := func() {
		t.Helper()
		for _, n := range c.Nodes {
			if err := c.Restart(n); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Agree(context.Background()); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string, want int) {
		t.Helper()
		for k, n := range admitted {
			if n != want {
				t.Fatalf("%s: key %d was admitted %d times, want %d", when, k, n, want)
			}
		}
	}
	spend(10)
	if err := c.Stop(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(secret, []byte("the secret that takes its place"), 0o600); err != nil {
		t.Fatal(err)
	}
	restartCluster()
	spend(5)
	check("after a stop", 15)

	// Every node saves its snapshot every ten seconds. Then simulate a power failure.
	spentAt := time.Now()
	for _, n := range c.Nodes {
		kit.Within(t, proc.StartTimeout, func() error {
			age := kit.Metric(t, n, "stint_snapshot_age_seconds")
			return kit.Unless(age < time.Since(spentAt).Seconds(), "the snapshot of %s is %.1f s old", n.Name, age)
		})
	}
	c.Kill()
	for _, n := range c.Nodes {
		<-n.Done()
	}
	restartCluster()
	spend(30)
	check("in the end", 25)
	list, err := os.ReadDir(dir)
	list = slices.DeleteFunc(list, func(f os.DirEntry) bool { return filepath.Ext(f.Name()) == ".denials" })       // only after a denial
	list = slices.DeleteFunc(list, func(f os.DirEntry) bool { return filepath.Ext(f.Name()) == ".usage-journal" }) // only between commits
	list = slices.DeleteFunc(list, func(f os.DirEntry) bool { return filepath.Ext(f.Name()) == ".journal" })       // only between snapshots
	// NAME.node, NAME.roster, NAME.snapshot, NAME.steering and NAME.usage
	if err != nil || len(list) != 5*len(c.Nodes) {
		t.Errorf("the directory has %v, %v; want five files for each node", list, err)
	}
}

// A node rejoins a cluster that kept running. Its stale snapshot is neither added to the counters
// nor replaces them.
func TestStaleSnapshotIsIgnored(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := kit.StartCluster(t, 3, "--data", dir)
	var names []string
	for k := range 100 {
		names = append(names, fmt.Sprint("key", k))
	}
	remaining := func(i int, want int64) {
		t.Helper()
		out, err := kit.NewChecker(t, c.Nodes[i].Checks(), true).Check(names, "1000/1h")
		if err != nil {
			t.Fatal(err)
		}
		for k, d := range out.Decisions {
			if d.Remaining != want || d.Via == "unavailable" {
				t.Fatalf("key %d at n%d: %d remaining by %s, want %d", k, i, d.Remaining, d.Via, want)
			}
		}
	}
	remaining(0, 999)
	remaining(1, 998)
	remaining(2, 997)
	// Its snapshot has only replicas, because it has handed off its partitions.
	if err := c.Nodes[2].Stop(proc.StopTimeout); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(dir, "n2.snapshot")); err != nil {
		t.Fatal(err)
	}
	remaining(0, 996)
	remaining(1, 995)
	if err := c.Restart(c.Nodes[2]); err != nil {
		t.Fatal(err)
	}
	if err := c.Agree(context.Background()); err != nil {
		t.Fatal(err)
	}
	if kit.Metric(t, c.Nodes[2], "stint_snapshot_restored_partitions") == 0 {
		t.Error("no partition was restored, want at least one for the test to be meaningful")
	}
	remaining(2, 994)
	remaining(0, 993)
}
