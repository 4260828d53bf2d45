//go:build e2e

package operator

import (
	"net/http"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// A probe must not hide a gateway's mistake, and what either sends stays text.
func TestDashboardShowsEachKindOfRefusedCheck(t *testing.T) {
	t.Parallel()
	policy := kit.TempFile(t, "api.yaml", "name: api\nrules: { all: { key: [ip], limits: 5/1m } }\n")
	n := kit.StartCluster(t, 1, "--policy", policy).Nodes[0]
	b := openBrowser(t, n.AdminURL())
	for _, query := range []string{"nonsense=1", "nonsense=2", "nonsense=3", "policy=%3Cb%3Eshop"} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.Checks()+"/v1/auth?"+query, nil)
		request.Header = http.Header{"X-Forwarded-Method": {"GET"}, "X-Forwarded-Uri": {"/"}, "X-Forwarded-For": {"192.0.2.1"}}
		kit.Status(t, request)
	}
	b.waitFor("#trouble", "On n0: Checks for /v1/auth are refused (3 so far)", `unknown policy "<b>shop"; loaded: api`)
}
