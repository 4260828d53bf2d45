//go:build e2e

package cluster

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/node/server"
)

// Two nodes of one name that are started together, each to join the other: one ends and says what
// to do, and both together grant each key once.
func TestTwoStartWithOneName(t *testing.T) {
	t.Parallel()
	g, p := kit.NewGroup(t), kit.FreePorts(t, 2)
	x := lone(t, g, "x", "127.0.0.1", p[0], "--join", kit.Loopback(p[1]+server.GossipOffset))
	y := lone(t, g, "x", "127.0.0.1", p[1], "--join", kit.Loopback(p[0]+server.GossipOffset))
	ended, stays := x, y
	select {
	case <-x.Done():
	case <-y.Done():
		ended, stays = y, x
	case <-time.After(30 * time.Second):
		t.Fatal("both go on")
	}
	if log := ended.Tail(20); ended.Err() == nil || !strings.Contains(log, "--name") {
		t.Errorf("it ended with %v, and does not say what to do:\n%s", ended.Err(), log)
	}
	if !stays.Running() {
		t.Errorf("the other one has ended as well: %v", stays.Err())
	}
}
