//go:build e2e

package cluster

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/access"
)

// Two regions are joined with the guide's flags, and operated with its commands.
func TestRegions(t *testing.T) {
	t.Parallel()
	authority := kit.NewCA(t, "ca")
	cert, key, err := authority.Sign("node", time.Now().Add(365*24*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	regionToken := filepath.Join(t.TempDir(), "region.token")
	regionLine, _ := kit.Stint(t, "token", "regions", "region", "--out", regionToken)
	token, line, err := access.New("ann", access.Admin)
	if err != nil {
		t.Fatal(err)
	}
	ports, group := kit.FreePorts(t, 2), kit.NewGroup(t)
	start := func(region string, port int) *proc.Node {
		c, err := group.StartCluster(t.Context(), proc.ClusterConfig{
			Binary: kit.Binary, Nodes: 1, Hosts: []proc.Host{{Host: "127.0.0.1", Port: port}}, TLS: true, Token: token,
			Args: []string{
				"--patience", "20", "--tls-cert", cert, "--tls-key", key, "--token-file", kit.TempFile(t, "tokens", regionLine+"\n"+line+"\n"),
				"--hash-key-file", kit.TempFile(t, "hash-key", "the hash key of all regions"),
				"--region", region, "--region-token-file", regionToken, "--region-ca", authority.CA(),
				"--regions", "eu=https://" + kit.Loopback(ports[0]) + ",us=https://" + kit.Loopback(ports[1]),
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		return c.Nodes[0]
	}
	eu, us := start("eu", ports[0]), start("us", ports[1])
	credentials := []string{"--tls-ca", authority.CA(), "--token-from", kit.TempFile(t, "ann.token", token)}
	await := func(pattern string, args ...string) {
		t.Helper()
		kit.Within(t, time.Minute, func() error {
			out, _ := kit.Stint(t, append(args, credentials...)...)
			return kit.Unless(regexp.MustCompile(pattern).MatchString(out), "stint %s: want %q in\n%s", strings.Join(args, " "), pattern, out)
		})
	}
	await(`us +connected +\d+m?s`, "members", "--admin", eu.Admin())
	kit.Expect(t, 0, "2 of 5 remaining", append([]string{"check", "k", "5/1h", "--hits", "3", "--addr", eu.Checks()}, credentials...)...)
	await("2 of 5 remaining", "check", "k", "5/1h", "--hits", "0", "--addr", us.Checks())
	await(`k +\(direct\) +1 +0 +3`, "usage", "--admin", us.Admin())
	await("of the traffic in region us", "block", "k", "--dry-run", "--admin", us.Admin())
	await("seen in region eu in the last minute", "block", "k", "--admin", eu.Admin())
	await("ends lockouts only in region us", "unblock", "k", "--limit", "5/1h", "--admin", us.Admin())
	await("us has the same hash key, rules", "region", "compare", "--admin", eu.Admin())
	await("region us may join", "region", "join", "us", "--admin", eu.Admin())

	us.Kill()
	await("Region us is unreachable", "health", "--admin", eu.Admin())
	await("not yet active in region us", "block", "ip=203.0.113.9", "--admin", eu.Admin())
	await("region us did not respond", "usage", "--admin", eu.Admin())
	await("region us is retired\nnote: remove it from --regions", "region", "retire", "us", "--admin", eu.Admin())
	await("region us was retired", "usage", "--admin", eu.Admin())
	if lag := kit.Metric(t, eu, `stint_region_lag_seconds{peer_region="us"}`); lag <= 0 {
		t.Errorf("stint_region_lag_seconds = %v, want more than 0", lag)
	}
}
