//go:build e2e

package compat

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// tooOld is the release before the last, and the latest that has no peer protocol in common with this one.
const tooOld = "1e7d7152"

// One node of three gets a binary that skips a release. It stays unready and says why, the others say so
// too and keep all counters, and it joins again with its former binary.
func TestANodeThatSkipsAReleaseIsRefused(t *testing.T) {
	old, previous := binaryOf(t, tooOld), binaryOf(t, proc.Released)
	version := strings.TrimSpace(kit.ReleasedFile(t, "cmd/stint/version.txt"))
	advice := map[string]string{
		kit.Binary: "upgrade all older nodes to " + version + " first",
		old:        "upgrade all nodes to an intermediate release first",
	}
	for name, x := range map[string]struct{ cluster, second, joiner string }{
		"old joins new":           {kit.Binary, kit.Binary, old},
		"new joins old":           {old, old, kit.Binary},
		"new joins half upgraded": {old, previous, kit.Binary},
	} {
		t.Run(name, func(t *testing.T) {
			c, err := kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{
				Binary: x.cluster, Nodes: 3, Args: []string{"--patience", "5", "--join-wait", "1s"},
			})
			if err != nil {
				t.Fatal(err)
			}
			member, joiner := c.Nodes[0], c.Nodes[2]
			if x.second != x.cluster {
				restartAs(t, c, c.Nodes[1], x.second)
			}
			spendAll(t, member, 9)
			joiner.Binary = x.joiner
			if err := errors.Join(joiner.Stop(proc.StartTimeout), c.Restart(joiner)); err != nil {
				t.Fatal(err)
			}
			expectRefusal(t, joiner, "health", advice[x.joiner])
			expectRefusal(t, member, "members", advice[x.cluster])
			// This outlasts --join-wait, and the time for which a node waits for the rings to agree.
			for end := time.Now().Add(10 * time.Second); time.Now().Before(end); time.Sleep(200 * time.Millisecond) {
				if status, _ := kit.AdminPage(t, joiner, "/readyz"); status == http.StatusOK {
					t.Fatalf("the refused node is ready:\n%s", c.Tails(20))
				}
			}
			spendAll(t, member, 8)
			spendAll(t, c.Nodes[1], 7)
			restartAs(t, c, joiner, x.cluster)
			spendAll(t, joiner, 6)
		})
	}
}

// expectRefusal waits until a command and the log of a node give some advice.
func expectRefusal(t *testing.T, n *proc.Node, command, advice string) {
	t.Helper()
	var out string
	kit.Within(t, proc.StartTimeout, func() error {
		out, _ = kit.Stint(t, command, "--admin", n.Admin())
		log := n.Tail(200)
		return kit.Unless(strings.Contains(out, advice) && strings.Contains(log, advice),
			"stint %s prints %q, and %s logs\n%s\nwant %q in both", command, out, n.Name, log, advice)
	})
	t.Logf("stint %s at %s:\n%s", command, n.Name, out)
}

// spendAll spends one hit of enough keys to reach every holder.
func spendAll(t *testing.T, n *proc.Node, wantRemaining int) {
	t.Helper()
	for i := range 30 {
		d := kit.Decide(t, n, wire.Check{Key: fmt.Sprint("k", i), Limits: []string{"10/1h"}})
		if !d.Allowed || int(d.Remaining) != wantRemaining {
			t.Errorf("at %s, k%d got %+v, want %d remaining", n.Name, i, d, wantRemaining)
		}
	}
}
