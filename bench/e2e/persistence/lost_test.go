//go:build e2e

package persistence

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const quotaKeys = 90

// spendQuotas spends the only hit of each key, and returns how many were allowed.
func spendQuotas(t *testing.T, n *proc.Node) int {
	t.Helper()
	return kit.CheckManyKeys(t, &proc.Cluster{Nodes: []*proc.Node{n}}, n, "quota", quotaKeys, "1/24h")
}

func exhaustKeys(t *testing.T, n *proc.Node) {
	t.Helper()
	if allowed := spendQuotas(t, n); allowed != quotaKeys {
		t.Fatalf("%s has allowed %d of %d new keys", n.Name, allowed, quotaKeys)
	}
}

func wantKeysExhausted(t *testing.T, n *proc.Node) {
	t.Helper()
	if allowed := spendQuotas(t, n); allowed != 0 {
		t.Errorf("%s has allowed %d of %d exhausted keys", n.Name, allowed, quotaKeys)
	}
}

func awaitHealth(t *testing.T, n *proc.Node, want string, flags ...string) {
	t.Helper()
	kit.Within(t, 2*time.Minute, func() error {
		out, _ := kit.Stint(t, append([]string{"health", "--admin", n.Admin()}, flags...)...)
		return kit.Unless(out == want+"\n", "stint health %v at %s prints %q, want only %q", flags, n.Name, out, want)
	})
}

func awaitNoWarning(t *testing.T, n *proc.Node) {
	t.Helper()
	awaitHealth(t, n, "ready")
}

// awaitSettled waits until the nodes are one settled cluster without warnings.
func awaitSettled(t *testing.T, nodes ...*proc.Node) {
	t.Helper()
	for _, n := range nodes {
		awaitNoWarning(t, n)
	}
	kit.AwaitMembers(t, nodes[0].Admin(), len(nodes))
	awaitHealth(t, nodes[0], "settled", "--settled")
	for _, n := range nodes {
		kit.WaitFor(t, "the end of on_split at "+n.Name, func() bool {
			return kit.Metric(t, n, `stint_split_members{which="visible"}`) == kit.Metric(t, n, `stint_split_members{which="whole"}`)
		})
	}
}

// wantWarning checks that a node has a warning as soon as it is ready.
func wantWarning(t *testing.T, n *proc.Node, cause, words string) {
	t.Helper()
	kit.BecomesReady(t, n)
	out, code := kit.Stint(t, "health", "--admin", n.Admin())
	t.Log(out)
	if code != kit.ExitOK || !strings.Contains(out, "warning: "+cause) || !strings.Contains(out, words) {
		t.Errorf("stint health exits with %d, want 0 and a warning of %s with %q", code, cause, words)
	}
	if metric := fmt.Sprintf("stint_cluster_warning{cause=%q}", cause); kit.Metric(t, n, metric) != 1 {
		t.Errorf("%s is not 1", metric)
	}
}

func TestHealthWarnsOfADroppedSnapshot(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, n := startWithData(t, dir)
	exhaustKeys(t, n)
	stop(t, n)
	if err := os.Truncate(filepath.Join(dir, "n0.snapshot"), 1000); err != nil {
		t.Fatal(err)
	}
	restartNode(t, c)
	wantWarning(t, n, "lost-counters", "n0.snapshot.damaged-")

	stop(t, n)
	restartNode(t, c)
	awaitNoWarning(t, n)

	stop(t, n)
	if err := os.Truncate(filepath.Join(dir, "n0.snapshot"), 0); err != nil {
		t.Fatal(err)
	}
	restartNode(t, c)
	wantWarning(t, n, "lost-counters", "missing or empty")

	stop(t, n)
	_, n = startWithData(t, dir, "--hash-key-file", kit.TempFile(t, "key", strings.Repeat("another key", 4)))
	wantWarning(t, n, "lost-counters", "hash key")
}

func TestHealthWarnsIfAHolderAndItsReplicaRestartAfterACrash(t *testing.T) {
	t.Parallel()
	h, data := newHosts(t), []string{t.TempDir(), t.TempDir(), t.TempDir()}
	nodes := make([]*proc.Node, len(data))
	start := func(i int) { nodes[i] = h.start(2+i, data[i], 2, 3, 4) }
	crash := func(count int) {
		for _, n := range nodes[:count] {
			kit.WaitFor(t, "a snapshot", func() bool { return kit.Metric(t, n, "stint_snapshot_bytes") > 0 })
		}
		spendQuotas(t, nodes[2])
		for _, n := range nodes[:count] {
			syscall.Kill(n.PID(), syscall.SIGKILL)
		}
		for i, n := range nodes[:count] {
			<-n.Done()
			start(i)
		}
	}
	for i := range nodes {
		start(i)
	}
	awaitSettled(t, nodes...)
	stop(t, nodes[1]) // its replicas of idle partitions then equal its snapshot, but are current
	start(1)
	awaitSettled(t, nodes...)
	crash(1)
	awaitSettled(t, nodes...)
	crash(2)
	kit.BecomesReady(t, nodes[0])
	kit.BecomesReady(t, nodes[1])
	awaitHealth(t, nodes[2], "settled", "--settled")
	kit.Within(t, time.Minute, func() error {
		var all string
		for _, n := range nodes {
			out, _ := kit.Stint(t, "health", "--admin", n.Admin())
			all += out
		}
		t.Log(all)
		return kit.Unless(strings.Contains(all, "warning: lost-counters"), "stint health prints %q, want lost-counters in it", all)
	})
}

func TestADeletedUsageFileIsAGap(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c, n := startWithData(t, dir)
	exhaustKeys(t, n)
	stop(t, n)
	if err := os.Remove(filepath.Join(dir, "n0.usage")); err != nil {
		t.Fatal(err)
	}
	restartNode(t, c)
	kit.Within(t, time.Minute, func() error { // the history loads in the background
		out, status := kit.Stint(t, "usage", "--strict", "--admin", n.Admin())
		return kit.Unless(status != 0 && strings.Contains(out, "damaged"), "stint usage --strict: status %d, want a gap:\n%s", status, out)
	})
}
