//go:build e2e && long

package hostile

import (
	"context"
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// readAtOnce gets an admin page from several clients at the same time, and returns one response.
func (c *smallNode) readAtOnce(path string) []byte {
	c.t.Helper()
	bodies := make([][]byte, 8)
	var all sync.WaitGroup
	for i := range bodies {
		all.Go(func() {
			var err error
			bodies[i], err = exchange(http.MethodGet, "http://"+c.Admin()+path, "")
			if err != nil {
				c.t.Errorf("GET %s: %v", path, err)
			}
		})
	}
	all.Wait()
	c.checkAlive()
	return bodies[0]
}

// stillDenies checks that the keys that fill has spent are still spent.
func (c *smallNode) stillDenies() {
	c.t.Helper()
	got, err := c.goodCaller.Check(c.spent, "1/1h")
	if err != nil {
		c.t.Fatal(err)
	}
	for i, d := range got.Decisions {
		if d.Allowed {
			c.t.Fatalf("%s is allowed again, want it denied", c.spent[i])
		}
	}
}

func wantNoMemory(t *testing.T, what string, err error) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), "not enough memory") {
		t.Fatalf("%s = %v, want a refusal for lack of memory", what, err)
	}
}

// A small node with a full counter table takes records until they would evict counters, while a
// dashboard of an older release reads the whole list.
func TestRecordsInSmallMemory(t *testing.T) {
	for path, limits := range map[string][]string{"/v1/blocks": nil, "/v1/overrides": {"10/1s", "1000/1h"}} {
		t.Run(strings.TrimPrefix(path, "/v1/"), func(t *testing.T) {
			c := newSmallNode(t, 256, false)
			c.fill()
			counters := c.metric("stint_lines")
			polling, stop := context.WithCancel(t.Context())
			var poller sync.WaitGroup
			poller.Go(func() {
				for tick := time.Tick(time.Second); polling.Err() == nil; <-tick {
					if _, err := exchange(http.MethodGet, "http://"+c.Admin()+"/v1/steering", ""); err != nil {
						t.Errorf("GET /v1/steering: %v", err)
						return
					}
				}
			})
			accepted, err := c.setAll(path, 100_000, func(i int) adminapi.ChangeRequest { return adminapi.ChangeRequest{Key: address(i), Limits: limits} })
			stop()
			poller.Wait()
			c.checkAlive()
			wantNoMemory(t, "PUT "+path, err)
			var list adminapi.Records
			if err := json.Unmarshal(c.readAtOnce("/v1/steering"), &list); err != nil || len(list.Records) != accepted {
				t.Errorf("GET /v1/steering has %d records (%v), want %d", len(list.Records), err, accepted)
			}
			if out, _ := kit.Stint(t, "override", "list", "--admin", c.Admin()); strings.Count(out, "ip=10.") != accepted {
				t.Errorf("stint override list has %d records, want %d", strings.Count(out, "ip=10."), accepted)
			}
			wantNoMemory(t, "a push of a large table", c.push(1, withTable("t.csv", "api_key,plan\n"+hashedRows(100_000, "%s,pro\n"))...))
			if err := c.push(1, withTable("t.csv", "api_key,plan\n"+hashedRows(1000, "%s,pro\n"))...); err != nil {
				t.Errorf("a push of a small table = %v, want nil", err)
			}
			if out, _ := kit.Stint(t, "health", "--admin", c.Admin()); !strings.Contains(out, "memory for changes is nearly full") {
				t.Errorf("stint health prints %q, want a warning of the memory for changes", out)
			}
			if left := c.metric("stint_lines"); left < counters {
				t.Errorf("%.0f of %.0f counters are left, want all", left, counters)
			}
			began := time.Now()
			if err := c.change(http.MethodDelete, path, adminapi.ChangeRequest{Key: address(0)}); err != nil {
				t.Errorf("DELETE %s = %v, want nil", path, err)
			}
			t.Logf("%d records; one removal took %v; %.0f counters; %s", accepted, time.Since(began), c.metric("stint_lines"), c.memory())
			c.stillDenies()
		})
	}
}

// A small node replaces a table with the maximum number of rows, by push and by reload, while counters fill the rest
// of its memory.
func TestTablesInSmallMemory(t *testing.T) {
	c := newSmallNode(t, 256, false)
	asJSONTable := withTable("t.json", `[["api_key","plan"]`+hashedRows(100_000, `,["%s","pro"]`)+"]")
	asYAML := withTable("t.yaml", "- [api_key, plan]\n"+hashedRows(100_000, "- [%s, pro]\n"))
	if err := c.push(1, asJSONTable...); err != nil {
		t.Fatal(err)
	}
	c.fill()
	for _, how := range []struct {
		name  string
		apply func(...adminapi.PolicyFile) error
	}{
		{"push", func(files ...adminapi.PolicyFile) error { return c.push(1, files...) }},
		{"reload", c.reload},
	} {
		for range 2 { // the second time beside the first version
			err := how.apply(asJSONTable...)
			c.checkAlive()
			if err != nil {
				t.Fatalf("%s of a JSON table = %v, want nil", how.name, err)
			}
		}
		wantNoMemory(t, how.name+" of a YAML table", how.apply(asYAML...))
		c.readAtOnce("/v1/policies")
		if d := kit.CheckPolicy(t, c.Node, 1, "ip=192.0.2.1", "api_key=key-99999"); d.Limit != 1000 {
			t.Errorf("after the refused %s, the last row's caller has the limit %d, want 1000", how.name, d.Limit)
		}
		t.Logf("%s: %s", how.name, c.memory())
		kit.Stint(t, "policy", "push", "--own-files", "--admin", c.Admin())
	}
	c.stillDenies()
}
