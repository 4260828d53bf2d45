//go:build e2e

package kit

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
)

// How the tests wait for other processes. There is no signal to wait for, so they ask again and again.

// Within waits until there is no error. If the time is over first, the test ends with the last one.
func Within(t *testing.T, limit time.Duration, try func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := proc.Until(ctx, try); err != nil {
		t.Fatal(err)
	}
}

// Unless returns an error with this text, unless something is so.
func Unless(so bool, format string, args ...any) error {
	if so {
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

// BecomesHealthy waits as an operator does, with stint health. So it needs no flags for a node with
// TLS or tokens.
func BecomesHealthy(t *testing.T, admin string, node *proc.Process) {
	t.Helper()
	if out, code := Stint(t, "health", "--wait", "25s", "--admin", admin); code != ExitOK {
		t.Fatalf("%s\n%s", out, node.Tail(20))
	}
}
