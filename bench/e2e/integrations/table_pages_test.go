//go:build e2e

package integrations

import (
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

func TestTableFromDjangoRESTFramework(t *testing.T) {
	t.Parallel()
	if err := apps.Missing(); err != nil {
		prereq.Missing(t, "%v", err)
	}
	frameworks, err := apps.FetchFrameworks(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	address := kit.Loopback(kit.FreePorts(t, 1)[0])
	script, _ := filepath.Abs("testdata/customers_api.py")
	spec := proc.Spec{Name: "django", Path: frameworks.Python(), Args: []string{script, kit.PortOf(address)}}
	if _, err := kit.NewGroup(t).Serve(t.Context(), spec, address); err != nil {
		t.Fatal(err)
	}
	for _, pagination := range []string{"number", "offset", "cursor"} {
		t.Run(pagination, func(t *testing.T) {
			fill := func(rows int, plan string) {
				t.Helper()
				if status, body := kit.Fetch(t, http.DefaultClient, fmt.Sprintf("http://%s/fill/%d/%s", address, rows, plan)); status != http.StatusOK {
					t.Fatalf("filling the database: %d %s", status, body)
				}
			}
			fill(0, "pro")
			entry := fmt.Sprintf(`{ url: "http://%s/%s/", refresh: 1h }`, address, pagination)
			c := kit.StartCluster(t, 2, "--drain=0", "--policy", kit.TempFile(t, "api.yaml", fmt.Sprintf(plansPolicy, entry)))
			refresh := []string{"table", "refresh", "customers", "--admin", c.Nodes[0].Admin()}
			wantLimitAt(t, c.Nodes, "secret-0", "100")
			for _, rows := range []int{95, 250} {
				fill(rows, "pro")
				kit.Expect(t, kit.ExitOK, fmt.Sprintf("has %d rows", rows), refresh...)
				wantLimitAt(t, c.Nodes, fmt.Sprint("secret-", rows-1), "1000")
			}
			const warning = `no rule names the value "Pro"`
			fill(250, "Pro")
			kit.Expect(t, kit.ExitOK, warning, refresh...)
			kit.Expect(t, kit.ExitOK, warning, "health", "--admin", c.Nodes[1].Admin())
			fill(0, "pro")
			kit.Expect(t, kit.ExitOK, "has 0 rows", append(refresh, "--accept-shrink")...)
		})
	}
}
