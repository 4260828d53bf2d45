//go:build e2e

package gateways

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/chart"
	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// A wiring is one setup of the catalogue, and what stint verify must say about it.
type wiring struct {
	name   string
	front  hop      // what clients connect to; nil: stint proxy
	proxy  hop      // if set, stint proxy follows front, and this follows stint proxy
	policy []string // changes to the README's policy, as pairs of an old and a new text
	// imported selects the policy of the guide for the ratelimit filter instead.
	imported bool
	isAlone  bool     // it has its own node, because the traffic of other setups could change its result
	routes   []string // nil: GET /items and POST /login

	fails   string // the checks that fail, in alphabetical order
	notes   string // the checks with a note
	unknown string // the checks of which the command must say that it cannot tell
	skips   string // the checks that it skips
	warns   string // the cause that health must name after ordinary requests; "": none if nothing fails
}

// In a correct setup, stint verify finds nothing, and neither its requests nor ordinary ones raise a warning.
func TestCorrectSetups(t *testing.T) {
	t.Parallel()
	runCatalogue(t, kit.Sample(correctSetups(), 4), 3)
}

func TestMistakenSetups(t *testing.T) {
	t.Parallel()
	runCatalogue(t, kit.Sample(mistakenSetups(), 4), 1)
}

// runCatalogue starts one cluster for each policy. That of the README's own policy has size nodes.
func runCatalogue(t *testing.T, catalogue []wiring, size int) {
	shop := serveLocally(t, http.HandlerFunc(lenientShop))
	readme, imported := starter{source: "README.md"}.policy(t), importedPolicy(t)
	clusters := map[string][]*proc.Node{}
	nodesFor := func(policy string, size int) []*proc.Node {
		if clusters[policy] == nil {
			clusters[policy] = kit.StartCluster(t, size, "--policy", kit.TempFile(t, "api.yaml", policy), "--grpc", "--drain", "0s").Nodes
		}
		return clusters[policy]
	}
	nodesFor(readme, size)
	for _, w := range catalogue {
		b := backplane{policy: replace(t, readme, w.policy...)}
		if w.imported {
			b.policy = imported
		}
		if w.isAlone || w.warns != "" {
			b.policy += "# " + w.name + "\n"
		}
		t.Run(w.name, func(t *testing.T) {
			if w.proxy == nil {
				b.nodes = nodesFor(b.policy, 1)
			}
			t.Parallel()
			address := shop
			if w.proxy != nil {
				backend := chart.NewService(t) // middleware needs the proxy's node before it has an address
				proxy := startProxy(t, b.policy, backend.Address)
				b.nodes = proxy.nodes
				backend.SetEndpoints([]string{w.proxy(t, b, shop)})
				address = proxy.address
			}
			if w.front != nil {
				address = w.front(t, b, address)
			}
			w.expectFindings(t, address, b.nodes[0])
			w.expectHealth(t, address, b.nodes)
		})
	}
}

func (w wiring) expectFindings(t *testing.T, address string, node *proc.Node) {
	args := []string{"verify", "--json", "--admin", node.Admin(), "-H", "Host: " + host}
	if w.routes == nil {
		w.routes = []string{"GET /items", "POST /login"}
	}
	for _, route := range w.routes {
		args = append(args, strings.Replace(route, " ", " http://"+address, 1))
	}
	if slices.ContainsFunc(w.routes, func(route string) bool { return strings.HasPrefix(route, "POST ") }) {
		args = append(args, "-d", `{"email":"ann@example.com"}`)
	}
	cmd := exec.CommandContext(t.Context(), kit.Binary, args...)
	var said strings.Builder
	cmd.Stderr = &said
	out, _ := cmd.Output() // its exit code is compared below
	var report struct {
		URLs []struct {
			URL     string
			Results []struct{ Check, Status, Text, Fix string }
		}
	}
	if err := json.Unmarshal(out, &report); err != nil || len(report.URLs) != len(w.routes) {
		t.Fatalf("stint %q printed %s%s, want a report for each URL: %v", args, out, &said, err)
	}
	checks := map[string][]string{} // by status
	for _, u := range report.URLs {
		fmt.Fprintln(&said, u.URL)
		for _, r := range u.Results {
			fmt.Fprintf(&said, "  %s %s: %s %s\n", r.Status, r.Check, r.Text, r.Fix)
			checks[r.Status] = append(checks[r.Status], r.Check)
			if r.Status == "fail" && r.Fix == "" {
				t.Errorf("the finding %q has no fix", r.Text)
			}
		}
	}
	t.Log(&said)
	having := func(status string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(checks[status]))), " ")
	}
	if got := having("fail"); got != w.fails {
		t.Errorf("the failed checks are %q, want %q", got, w.fails)
	}
	if got := having("note"); w.fails == "" && got != w.notes {
		t.Errorf("the checks with a note are %q, want %q", got, w.notes)
	}
	if got := having("unknown"); w.fails == "" && got != w.unknown {
		t.Errorf("the unknown checks are %q, want %q", got, w.unknown)
	}
	if got := having("skipped"); w.fails == "" && got != w.skips {
		t.Errorf("the skipped checks are %q, want %q", got, w.skips)
	}
	if got, want := cmd.ProcessState.ExitCode(), min(len(checks["fail"]), kit.ExitFailed); got != want {
		t.Errorf("the exit code is %d, want %d", got, want)
	}
}

// expectHealth lets a few clients log in, and then asks the nodes what they have noticed.
func (w wiring) expectHealth(t *testing.T, address string, nodes []*proc.Node) {
	if w.fails != "" && w.warns == "" {
		return
	}
	g := &gateway{deployment: deployLocally(t, nodes, ""), address: address}
	for range limit {
		if got := g.newClient(t).send(login()); got.err != nil {
			t.Fatal(got)
		}
	}
	for _, n := range nodes {
		kit.Within(t, 30*time.Second, func() error {
			page, code := kit.Stint(t, "health", "--admin", n.Admin())
			if code != kit.ExitOK {
				return fmt.Errorf("stint health exited with %d: %s", code, page)
			}
			for _, cause := range []string{"shared-address", "no-response", "counted-twice"} {
				if got, want := strings.Contains(page, cause), cause == w.warns; got != want {
					return fmt.Errorf("health names %s: %t, want %t: %s", cause, got, want, page)
				}
			}
			return nil
		})
	}
}
