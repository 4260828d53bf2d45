//go:build e2e

package kit

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
)

// Other processes send no signal to wait for, so the tests poll.

// Within polls try until it returns nil. After the time limit, the test fails with the last error.
func Within(t *testing.T, limit time.Duration, try func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := proc.Until(ctx, try); err != nil {
		t.Fatal(err)
	}
}

// Unless returns nil if ok is true, and otherwise an error with this text.
func Unless(ok bool, format string, args ...any) error {
	if ok {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func WaitFor(t *testing.T, what string, f func() bool) {
	t.Helper()
	Within(t, 30*time.Second, func() error { return Unless(f(), "never came: %s", what) })
}

func BecomesReady(t *testing.T, n *proc.Node) {
	t.Helper()
	Within(t, proc.StartTimeout, func() error { return n.Ready(t.Context()) })
}

// BecomesHealthy waits with stint health, as an operator does. It therefore needs no flags for a
// node with TLS or tokens.
func BecomesHealthy(t *testing.T, admin string, node *proc.Process) {
	t.Helper()
	if out, code := Stint(t, "health", "--wait", "25s", "--admin", admin); code != ExitOK {
		t.Fatalf("stint health failed, want the node ready: %s\n%s", out, node.Tail(20))
	}
}
