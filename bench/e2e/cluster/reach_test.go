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

// The tests of reach_* start nodes that do not reach the others, or that the others do not reach.
// No key that is spent may be granted again. bench/fault has the same with firewalls, under load.

// reachLimit is spent by one hit.
const reachLimit = "1/1h"

// manyKeys are enough that every node would hold some.
func manyKeys(prefix string) (keys []string) {
	for i := range 40 {
		keys = append(keys, prefix+strconv.Itoa(i))
	}
	return keys
}

// granted asks a node once for each key, and returns how many hits it has admitted. What nobody
// could decide is not admitted: it is in unavailable.
func granted(t *testing.T, addr string, keys []string) (admitted, unavailable int) {
	t.Helper()
	got, err := kit.NewChecker(t, addr, false).Ask(keys, reachLimit)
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
	if n, failed := granted(t, addr, keys); n != len(keys) || failed > 0 {
		t.Fatalf("%d of %d new keys were admitted, %d undecided", n, len(keys), failed)
	}
	return keys
}

// lone starts `stint serve` with these flags alone, at a port of its own. It ends with the test.
func lone(t *testing.T, g *proc.Group, name, host string, port int, flags ...string) *proc.Node {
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

// staysOut asks a node for keys that are spent, for some seconds. It grants none, is not ready, and
// names an address on its page.
func staysOut(t *testing.T, n *proc.Node, keys []string, address string) {
	t.Helper()
	page, undecided := "", 0
	for range 25 {
		admitted, failed := granted(t, n.Checks(), keys)
		if admitted > 0 {
			t.Fatalf("%d of %d spent keys were granted again", admitted, len(keys))
		}
		undecided = failed
		status, body, err := proc.Page(t.Context(), "http://"+n.Admin()+"/readyz")
		if err == nil && status == 200 {
			t.Fatal("ready")
		}
		page = string(body)
		time.Sleep(200 * time.Millisecond) // nothing is to happen, for as long as a start takes
	}
	if undecided > 0 {
		t.Errorf("%d of %d checks are not put to a member that serves", undecided, len(keys))
	}
	if !strings.Contains(page, address) {
		t.Errorf("/readyz does not name %s: %q", address, page)
	}
}
