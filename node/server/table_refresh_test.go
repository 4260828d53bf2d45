package server

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
)

const refusedTableGap = "a table that had lost many rows was refused"

// usersWith returns a table for the policy of teamFiles, with ann in its last row.
func usersWith(rows int, hasAnn bool) string {
	text := "user,plan\n"
	for i := range rows {
		text += fmt.Sprintf("u%d,shop10\n", i)
	}
	if hasAnn {
		text += "ann,shop10\n"
	}
	return text
}

func (c *company) wantRefusedTableGap(when string, want bool) {
	c.Helper()
	time.Sleep(10 * time.Second)
	status, report := c.call(0, DefaultPort+AdminOffset, "GET /v1/usage?from=2000-01-01T00:00:00Z", nil, nil)
	if status != http.StatusOK || strings.Contains(report, refusedTableGap) != want {
		c.Errorf("%s, the report is %d %s; want a gap for the table: %t", when, status, report, want)
	}
}

func TestAReloadRefusesATableFileThatWasCutShort(t *testing.T) {
	dir := t.TempDir()
	path := writeTeamFiles(t, dir, "shop", 10)
	write := func(text string) {
		if err := os.WriteFile(filepath.Join(dir, "users.csv"), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write(usersWith(100, true))
	withCompany(t, 2, []string{path}, func(c *company) {
		reload := func(text string, wantsFailure bool) {
			write(text)
			for i, n := range c.nodes {
				if n.Reload(); n.policies.Failed() != wantsFailure {
					c.Errorf("the reload of %d lines at n%d has failed: %t, want %t", strings.Count(text, "\n"), i, !wantsFailure, wantsFailure)
				}
			}
		}
		accept := adminapi.TableRefresh{Table: "users", AcceptShrink: true}
		reload(usersWith(90, true), false)
		c.wantRefusedTableGap("after a small loss", false)
		c.order(0, "POST /v1/tables/refresh", accept, http.StatusBadRequest, "no node has refused")

		reload(usersWith(5, false), true)
		c.wantLimits("after the refusal", map[string]int{"shop": 10})
		c.wantRefusedTableGap("after the refusal", true)

		c.order(0, "POST /v1/tables/refresh", accept, http.StatusOK, `"rows":5`, `"missed":[]`)
		c.wantLimits("after the acceptance", map[string]int{"shop": 0})
		reload(usersWith(5, false), false)
		if c.nodes[1].policies.HasRefusedTable(c.nodes[1].policies.All()[0]) {
			c.Error("after the acceptance, the gap still grows")
		}
	})
}

func TestARefusedFetchLeavesAGap(t *testing.T) {
	path := writeTeamFiles(t, t.TempDir(), "shop", 10)
	text := strings.Replace(teamFiles("shop", 10)[0].Text, "users.csv", `{ url: "http://192.0.2.9:80/users.csv" }`, 1)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	withCompany(t, 1, []string{path}, func(c *company) {
		var rows atomic.Int64
		listener, err := c.network.Host("192.0.2.9").Listen("192.0.2.9:80")
		if err != nil {
			c.Fatal(err)
		}
		source := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, usersWith(int(rows.Load()), true))
		})}
		rows.Store(100)
		go source.Serve(listener)
		defer source.Close()
		c.order(0, "POST /v1/tables/refresh", adminapi.TableRefresh{}, http.StatusOK)
		c.wantRefusedTableGap("with the whole table", false)
		rows.Store(5)
		c.order(0, "POST /v1/tables/refresh", adminapi.TableRefresh{}, http.StatusConflict, "--accept-shrink")
		c.wantRefusedTableGap("after the refusal", true)
	})
}
