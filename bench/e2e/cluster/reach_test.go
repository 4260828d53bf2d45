//go:build e2e

package cluster

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The tests in reach_* start nodes that cannot reach the others, or that the others cannot reach.
// No exhausted key may be admitted again. bench/fault tests the same with firewalls, under load.

// reachLimit is exhausted by one hit.
const reachLimit = "1/1h"

// manyKeys returns enough keys for every node to hold some.
func manyKeys(prefix string) (keys []string) {
	for i := range 40 {
		keys = append(keys, prefix+strconv.Itoa(i))
	}
	return keys
}

// countAdmitted checks each key once at a node, and returns how many checks were admitted and how
// many were undecided. An undecided check does not count as admitted.
func countAdmitted(t *testing.T, addr string, keys []string) (admitted, unavailable int) {
	t.Helper()
	got, err := kit.NewChecker(t, addr, false).Check(keys, reachLimit)
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range got.Decisions {
		switch {
		case d.Via == "unavailable":
			unavailable++
		case d.Allowed:
			admitted++
		}
	}
	return admitted, unavailable
}

// spentKeys returns keys that a cluster has admitted once, and denies from now on.
func spentKeys(t *testing.T, addr string) []string {
	t.Helper()
	keys := manyKeys(t.Name())
	if n, failed := countAdmitted(t, addr, keys); n != len(keys) || failed > 0 {
		t.Fatalf("%d of %d new keys were admitted, %d undecided; want all admitted", n, len(keys), failed)
	}
	return keys
}

// startAlone starts `stint serve` with only these flags, on its own port. It stops when the test ends.
func startAlone(t *testing.T, g *proc.Group, name, host string, port int, flags ...string) *proc.Node {
	t.Helper()
	args := append([]string{"serve", "--name", name, "--port", strconv.Itoa(port), "--bind", host, "--admin-bind", host, "--patience", "5"}, flags...)
	p, err := g.Start(proc.Spec{Name: name, Path: kit.Binary, Args: args})
	if err != nil {
		t.Fatal(err)
	}
	n := &proc.Node{Process: p, Name: name, Host: host, Port: port}
	if err := n.Listening(t.Context(), n.Checks()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(n.Tail(20))
		}
	})
	return n
}

// checkStaysUnready checks exhausted keys at a node for some seconds. The node must admit none,
// stay unready, and name the address in /readyz.
func checkStaysUnready(t *testing.T, n *proc.Node, keys []string, address string) {
	t.Helper()
	page, undecided := "", 0
	for range 25 {
		admitted, failed := countAdmitted(t, n.Checks(), keys)
		if admitted > 0 {
			t.Fatalf("%d of %d exhausted keys were admitted again, want none", admitted, len(keys))
		}
		undecided = failed
		status, body, err := proc.Page(t.Context(), "http://"+n.Admin()+"/readyz")
		if err == nil && status == 200 {
			t.Fatal("GET /readyz = 200, want the node unready")
		}
		page = string(body)
		time.Sleep(200 * time.Millisecond) // nothing may change for as long as startup takes
	}
	if undecided > 0 {
		t.Errorf("%d of %d checks were undecided, want all forwarded to a serving member", undecided, len(keys))
	}
	if !strings.Contains(page, address) {
		t.Errorf("/readyz does not name %s: %q", address, page)
	}
}
