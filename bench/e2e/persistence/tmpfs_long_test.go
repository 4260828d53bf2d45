//go:build e2e && linux && long

package persistence

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The files on a tmpfs count against the memory limit, and a save needs room for two snapshots.
func TestAFullNodeSurvivesItsSnapshotsOnATmpfs(t *testing.T) {
	dir := t.TempDir()
	kit.Mount(t, "tmpfs", dir, 0, "size=1g")
	memory := kit.NewMemoryGroup(t, 512<<20)
	n := &proc.Node{Name: "n0", Host: "127.0.0.1", Port: kit.FreePorts(t, 1)[0]}
	var err error
	n.Process, err = kit.NewGroup(t).Start(proc.Spec{Name: n.Name, Path: "/bin/sh", Args: []string{
		"-c", memory.Enter() + `; exec "$0" "$@"`, kit.Binary, "serve", "--name", n.Name, "--port", strconv.Itoa(n.Port), "--data", dir,
	}})
	if err != nil {
		t.Fatal(err)
	}
	kit.BecomesReady(t, n)
	c := &proc.Cluster{Nodes: []*proc.Node{n}}
	capacity := int(kit.Metric(t, n, "stint_lines_max"))
	t.Logf("the node holds %d counters", capacity)
	kit.CheckManyKeys(t, c, n, "first", capacity, "100/30d")
	awaitSave(t, n)
	for round := range 3 { // the journal grows, and is replaced
		kit.CheckManyKeys(t, c, n, fmt.Sprint("round", round), capacity/10, "100/30d")
		awaitSave(t, n)
	}
	stop(t, n)
	if n.Err() != nil {
		t.Errorf("the node has ended with %v, want a clean stop\n%s", n.Err(), n.Tail(10))
	}
}
