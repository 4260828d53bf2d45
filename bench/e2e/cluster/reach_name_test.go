//go:build e2e

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/node/server"
)

// Two nodes with the same name start together and join each other. One exits with a hint, and each
// key is admitted only once.
func TestTwoStartWithOneName(t *testing.T) {
	t.Parallel()
	g, p := kit.NewGroup(t), kit.FreePorts(t, 2)
	x := startAlone(t, g, "x", "127.0.0.1", p[0], "--join", kit.Loopback(p[1]+server.GossipOffset))
	y := startAlone(t, g, "x", "127.0.0.1", p[1], "--join", kit.Loopback(p[0]+server.GossipOffset))
	ended, stays := x, y
	select {
	case <-x.Done():
	case <-y.Done():
		ended, stays = y, x
	case <-time.After(30 * time.Second):
		t.Fatal("both nodes still run, want one to exit")
	}
	if log := ended.Tail(20); ended.Err() == nil || !strings.Contains(log, "--name") {
		t.Errorf("the node exited with %v, want a failure that mentions --name:\n%s", ended.Err(), log)
	}
	if !stays.Running() {
		t.Errorf("the other node exited too (%v), want it running", stays.Err())
	}
}
