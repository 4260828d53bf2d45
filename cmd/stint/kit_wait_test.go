package main

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
)

// How the tests wait for other processes. There is no signal to wait for, so they ask again and again.

// within waits until there is no error. If the time is over first, the test ends with the last one.
func within(t *testing.T, limit time.Duration, try func() error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := proc.Until(ctx, try); err != nil {
		t.Fatal(err)
	}
}

// unless returns an error with this text, unless something is so.
func unless(so bool, format string, args ...any) error {
	if so {
		return nil
	}
	return fmt.Errorf(format, args...)
}

func waitFor(t *testing.T, what string, f func() bool) {
	t.Helper()
	within(t, 10*time.Second, func() error { return unless(f(), "never came: %s", what) })
}

func becomesReady(t *testing.T, n *proc.Node) {
	t.Helper()
	within(t, proc.StartTimeout, func() error { return n.Ready(t.Context()) })
}

// becomesHealthy waits as an operator does, with stint health. So it needs no flags for a node with TLS or tokens.
func becomesHealthy(t *testing.T, admin string, node *proc.Process) {
	t.Helper()
	if out, code := stint(t, "health", "--wait", "25s", "--admin", admin); code != exitOK {
		t.Fatalf("%s\n%s", out, node.Tail(20))
	}
}
