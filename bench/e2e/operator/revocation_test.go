//go:build e2e

package operator

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// A revoked link stays revoked when all nodes restart. Without --data, the other links end too.
func TestARevocationSurvivesACrashOfAllNodes(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--data", t.TempDir(), "--drain", "0", "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy),
		"--secret-file", kit.TempFile(t, "secret", "a secret of the whole cluster"), "--customer-pages", "https://limits.example.com")
	at := "--admin=" + c.Nodes[0].Admin()
	link := func(key string) string {
		out, _ := kit.Stint(t, "customer", "link", key, at)
		url, _, _ := strings.Cut(out, "\n")
		return "http://" + c.Nodes[0].Checks() + strings.TrimPrefix(url, "https://limits.example.com")
	}
	revoked, other := link("user=4"), link("user=5")
	kit.RestartAll(t, c) // so that the links themselves are on disk
	kit.Expect(t, kit.ExitOK, "are revoked", "customer", "revoke", "user=4", at)
	c.Kill()
	for _, n := range c.Nodes {
		if err := c.Restart(n); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Agree(t.Context()); err != nil {
		t.Fatal(err)
	}
	for url, want := range map[string]int{revoked: http.StatusNotFound, other: http.StatusOK} {
		if got, _ := kit.Fetch(t, http.DefaultClient, url); got != want {
			t.Errorf("GET %s: status %d, want %d", url, got, want)
		}
	}
}

func TestRevokedLinksNeverComeBack(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		name      string
		flags     []string
		otherLink int
	}{
		{"with data", []string{"--data", t.TempDir()}, http.StatusOK},
		{"without data", nil, http.StatusNotFound},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			c := kit.StartCluster(t, 2, append(test.flags, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy),
				"--secret-file", kit.TempFile(t, "secret", "a secret of the whole cluster"), "--customer-pages", "https://limits.example.com")...)
			at := "--admin=" + c.Nodes[0].Admin()
			link := func(key string) string {
				out, _ := kit.Stint(t, "customer", "link", key, at)
				url, _, _ := strings.Cut(out, "\n")
				return strings.TrimPrefix(url, "https://limits.example.com")
			}
			expect := func(what, link string, want int) {
				t.Helper()
				for _, n := range c.Nodes {
					if got, _ := kit.Fetch(t, http.DefaultClient, "http://"+n.Checks()+link); got != want {
						t.Errorf("GET %s at %s: status %d, want %d", what, n.Name, got, want)
					}
				}
			}
			revoked, other := link("user=4"), link("user=5")
			kit.Expect(t, kit.ExitUse, "did you mean user=4", "customer", "revoke", "usr=4", at)
			kit.Expect(t, kit.ExitUse, "matches several callers", "customer", "revoke", "user=*", at)
			expect("a link", revoked, http.StatusOK)
			kit.Expect(t, kit.ExitOK, "are revoked", "customer", "revoke", "user=4", at)
			kit.RestartAll(t, c)
			expect("the revoked link", revoked, http.StatusNotFound)
			expect("another link", other, test.otherLink)
			expect("a new link", link("user=4"), http.StatusOK)
			expect("the revoked link beside a new one", revoked, http.StatusNotFound)
		})
	}
}

func TestANodeThatMissedARevocationServesNoLinkAlone(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--data", t.TempDir(), "--drain", "0", "--join-wait", "1s", "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy),
		"--secret-file", kit.TempFile(t, "secret", "a secret of the whole cluster"), "--customer-pages", "https://limits.example.com")
	informed, missed := c.Nodes[0], c.Nodes[1]
	at := "--admin=" + informed.Admin()
	link := func(key string) string {
		out, _ := kit.Stint(t, "customer", "link", key, at)
		url, _, _ := strings.Cut(out, "\n")
		return strings.TrimPrefix(url, "https://limits.example.com")
	}
	status := func(n *proc.Node, link string) int {
		got, _ := kit.Fetch(t, http.DefaultClient, "http://"+n.Checks()+link)
		return got
	}
	revoked, other := link("user=4"), link("user=5")
	stop := func(n *proc.Node) {
		if err := n.Stop(time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	stop(missed)
	kit.Expect(t, kit.ExitOK, "are revoked", "customer", "revoke", "user=4", at)
	if got := status(informed, other); got != http.StatusOK {
		t.Errorf("a link at the node that stayed: status %d, want 200", got)
	}
	stop(informed)
	restart := func(n *proc.Node) {
		if err := c.Restart(n); err != nil {
			t.Fatal(err)
		}
		kit.BecomesReady(t, n)
	}
	restart(missed)
	if got := status(missed, revoked); got != http.StatusServiceUnavailable {
		t.Errorf("the revoked link at the node that is alone: status %d, want 503", got)
	}
	restart(informed)
	kit.WaitFor(t, "the revocation", func() bool { return status(missed, revoked) == http.StatusNotFound })
	if got := status(missed, other); got != http.StatusOK {
		t.Errorf("another link after the nodes have met: status %d, want 200", got)
	}
}

// The chart passes --join with a DNS name, also to a single replica.
func TestASingleReplicaServesLinks(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 1, "--data", t.TempDir(), "--drain", "0", "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy),
		"--secret-file", kit.TempFile(t, "secret", "a secret of the whole cluster"), "--customer-pages", "https://limits.example.com")
	n := c.Nodes[0]
	out, _ := kit.Stint(t, "customer", "link", "user=4", "--admin", n.Admin())
	url, _, _ := strings.Cut(out, "\n")
	_, port, _ := strings.Cut(n.Gossip(), ":")
	n.Args = append(n.Args, "--join", "localhost:"+port, "--join-wait", "1s")
	kit.RestartAll(t, c)
	if got, _ := kit.Fetch(t, http.DefaultClient, "http://"+n.Checks()+strings.TrimPrefix(url, "https://limits.example.com")); got != http.StatusOK {
		t.Errorf("status %d, want 200", got)
	}
}
