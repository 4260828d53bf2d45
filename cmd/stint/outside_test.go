package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
)

// The tests of outside_*, exact_*, seeds_* and hostile_* start the real binary as real processes on loopback and look at it
// from outside, as a caller does.

// The exit codes, as scripts know them.
const (
	exitOK          = 0
	exitDenied      = 1
	exitFailed      = 1
	exitUse         = 2
	exitUnavailable = 3
)

// binary is built once for all tests.
var binary string

func TestMain(m *testing.M) {
	// Nodes mostly wait: more tests at once than there are processors. -parallel says otherwise.
	if err := flag.Set("test.parallel", strconv.Itoa(2*runtime.GOMAXPROCS(0))); err != nil {
		panic(err)
	}
	if os.Getenv(authoritiesAlone) != "" {
		os.Exit(m.Run()) // TestAuthorities, again: it needs no binary
	}
	code := func() int {
		dir, err := os.MkdirTemp("", "stint-test-")
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
		defer cancel()
		if binary, err = proc.BuildStint(ctx, dir); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		return m.Run()
	}()
	os.Exit(code)
}

// group returns a group of processes that ends with the test.
func group(t *testing.T) *proc.Group {
	t.Helper()
	g, err := proc.NewGroup()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
	return g
}

// cluster starts n nodes that end with the test, and waits until they agree.
func cluster(t *testing.T, n int, args ...string) *proc.Cluster {
	t.Helper()
	if n > 1 {
		// A machine that runs tests may stall a node for longer than 80 ms, and then a hit may count twice: what is tested is what is promised
		// where nodes do not stall. What stalls cost is bench faults' to tell.
		args = append([]string{"--patience", "5"}, args...)
	}
	c, err := group(t).StartCluster(context.Background(), proc.ClusterConfig{Binary: binary, Nodes: n, Args: args})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(c.Tails(20))
		}
	})
	return c
}

// restartAll stops all nodes at the same time, and starts them again.
func restartAll(t *testing.T, c *proc.Cluster) {
	t.Helper()
	if err := c.Stop(); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.Nodes {
		if err := c.Restart(n); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Nodes {
		becomesReady(t, n)
	}
}

// file writes a file that goes with the test, and returns its path.
func file(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	write(t, path, text)
	return path
}

func write(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
