//go:build e2e

package compat

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// Both releases take each other's records, reports and files with assumed costs, and keep their hits as estimates.
func TestAssumedCostsStayEstimatesAtTheRelease(t *testing.T) {
	t.Parallel()
	const rules = `name: ai
attributes: { user: { query: user }, price: { query: price } }
rules:
  spend:
    key: [user]
    limits: 9000/1h
    cost: { answer: { expr: 'double(price.orValue("9")) * response.tokens.total' } }
`
	c := kit.StartCluster(t, 2, "--data", t.TempDir(), "--patience", "5")
	a, b := c.Nodes[0], c.Nodes[1]
	restartAs(t, c, b, binaryOf(t, proc.Released))
	for _, n := range c.Nodes {
		remote, err := client.New(client.Config{Addrs: []string{n.Checks()}})
		if err != nil {
			t.Fatal(err)
		}
		api := middleware.New(remote, doortest.Policy(t, rules))(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			io.WriteString(w, `{"usage":{"total_tokens":10}}`)
		}))
		for _, query := range []string{"price=1&price=2", "price=2"} {
			api.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/?user=ann&"+query, nil))
		}
		remote.Close()
	}
	expectUsage := func() {
		t.Helper()
		for _, n := range c.Nodes {
			kit.Within(t, proc.StartTimeout, func() error { return compareEstimates(t, n, 2*(90+20), 2*90) })
		}
	}
	expectUsage()
	kit.Expect(t, kit.ExitOK, "price_unknown", "usage", "--since=1h", "--json", "--admin", a.Admin())
	restartAs(t, c, a, binaryOf(t, proc.Released))
	expectUsage()
	restartAs(t, c, a, kit.Binary)
	expectUsage()
}

func compareEstimates(t *testing.T, n *proc.Node, hits, estimated int) error {
	type row struct {
		Hits      int
		Estimated int `json:"estimated_hits"`
	}
	var report struct {
		Complete bool
		Periods  []struct{ Entries []row }
	}
	_, text := kit.AdminPage(t, n, "/v1/usage?since=1h")
	err := json.Unmarshal([]byte(text), &report)
	hasOneRow := len(report.Periods) == 1 && len(report.Periods[0].Entries) == 1
	if want := (row{hits, estimated}); err != nil || !report.Complete || !hasOneRow || report.Periods[0].Entries[0] != want {
		return fmt.Errorf("the report is %s, want a complete one with %+v", text, want)
	}
	return nil
}
