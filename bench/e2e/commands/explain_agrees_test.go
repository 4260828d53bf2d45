//go:build e2e

package commands

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

const explained = `
name: api
attributes:
  user: { header: X-User-Id }
  token: { bearer: Authorization }
key: [user, ip]
rules:
  all:
    limits: 5/1m
    overrides:
      - { key: { user: 42 }, limits: 1000/1m }
      - { key: { user: 43 }, limits: unlimited }
  address: { key: [ip], limits: 900/1m }
  trial: { limits: 3/1m, shadow: true }
  tokens: { key: [token], limits: 4/1m }
`

// explain predicts the decision on the caller's next request, however the operator writes the key
// and whichever node is queried.
func TestExplainAgreesWithChecks(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "api.yaml", explained))
	for _, x := range []struct {
		asked []string
		hits  int
		typed string // as an operator types it
		key   string
		want  string // rule limit allowed remaining, in order
	}{
		{[]string{"user=42", "ip=192.0.2.1"}, 7, "user=42", "user=42", "all 1000/1m true 993; trial 3/1m shadow false 0"},
		{[]string{"user=43", "ip=192.0.2.2"}, 2, "user=43", "user=43", "all unlimited true 4294967295; trial 3/1m shadow true 1"},
		{[]string{"user=7", "ip=192.0.2.3"}, 5, "user=7", "user=7", "all 5/1m false 0; trial 3/1m shadow false 0"},
		{[]string{"ip=2001:db8:9::1"}, 2, "ip=2001:db8:9::1", "ip=2001:db8:9::/64", "all 5/1m true 3; address 900/1m true 898; trial 3/1m shadow true 1"},
		{[]string{"ip=2001:db8:8::1"}, 2, "ip=2001:db8:8::/64", "ip=2001:db8:8::/64", "all 5/1m true 3; address 900/1m true 898; trial 3/1m shadow true 1"},
		{[]string{"user=8", "ip=192.0.2.4"}, 1, "user=8,ip=192.0.2.4", "user=8", "all 5/1m true 4; address 900/1m true 899 by ip=192.0.2.4; trial 3/1m shadow true 2"},
		{[]string{"user=9", "ip=192.0.2.5"}, 1, "192.0.2.5", "ip=192.0.2.5", "address 900/1m true 899"},
		{[]string{"token=s3cret"}, 3, "token=s3cret", "token=sha256:1ec1c26b50d5d3c5", "tokens 4/1m true 1"},
		{[]string{"ip=192.0.2.6"}, 1, "ip=192.0.2.7", "ip=192.0.2.7", ""},
	} {
		for i := range x.hits { // one by one, so that shadow rules spend up to their limit
			kit.CheckPolicy(t, c.Nodes[i%2], 1, x.asked...)
		}
		real := kit.CheckPolicy(t, c.Nodes[0], 0, x.asked...)
		for _, n := range c.Nodes {
			e := kit.Explain(t, n, "key="+url.QueryEscape(x.typed))
			var got []string
			allowed := true
			for _, l := range e.Limits {
				s := fmt.Sprint(l.Rule, " ", l.Limit)
				if l.Shadow {
					s += " shadow"
				} else {
					allowed = allowed && l.Allowed
				}
				s += fmt.Sprint(" ", l.Allowed, " ", l.Remaining)
				if l.Key != "" {
					s += " by " + l.Key
				}
				got = append(got, s)
			}
			if s := strings.Join(got, "; "); s != x.want || e.Key != x.key || allowed != real.Allowed {
				t.Errorf("%s at %s: explained as %s:\n     %s\nwant %s, %+v", x.typed, n.Name, e.Key, s, x.want, real)
			}
		}
	}
	// An application's own key and limit are not rewritten.
	if e := kit.Explain(t, c.Nodes[0], "key=ip%3D2001:db8:9::1&limit=5/1m"); e.Key != "ip=2001:db8:9::1" || e.Limits[0].Spent != 0 || e.Limits[0].Rule != "inline" {
		t.Errorf("explain with an inline limit = %+v, want the same key, the rule inline and nothing spent", e)
	}
}
