//go:build e2e

package integrations

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// Three proxies form one cluster in front of an API. Requests over the limit are queued at each
// proxy, and pass no faster than the limit allows. At each proxy, the quota page shows what was
// spent at all of them, and spends nothing.
func TestDelayAndQuotaPageOnThreeNodes(t *testing.T) {
	t.Parallel()
	var (
		seen atomic.Int32
		all  sync.WaitGroup
	)
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/rate_limit" {
			t.Error("the API got the request for the quota page, want the proxy to serve it")
		}
		seen.Add(1)
	}))
	defer api.Close()
	rules := kit.TempFile(t, "api.yaml", `name: api
client_ip: { trusted_proxies: [] }
key: [ip]
quota_page: /rate_limit
rules:
  paced: { match: GET /paced, limits: 5/1s token_bucket burst=1, delay: 30s }
  login: { match: POST /login, limits: 5/1h }
`)
	var clients []string
	cluster := new(proc.Cluster)
	for i := range 3 {
		args := []string{"--policy", rules, "--name", fmt.Sprint("p", i), "--patience", "5"}
		if i > 0 {
			args = append(args, "--join", cluster.Nodes[0].Gossip())
		}
		address, node := kit.StartProxy(t, api.URL, args...)
		clients, cluster.Nodes = append(clients, "http://"+address), append(cluster.Nodes, node)
	}
	if err := cluster.Agree(t.Context()); err != nil {
		t.Fatal(err)
	}
	begun := time.Now()
	for i := range 12 {
		all.Go(func() {
			a, err := http.Get(clients[i%3] + "/paced")
			if err != nil {
				t.Error(err)
				return
			}
			defer a.Body.Close()
			if a.StatusCode != 200 {
				t.Errorf("request %d: %s, want 200", i, a.Status)
			}
		})
	}
	all.Wait()
	if took := time.Since(begun); seen.Load() != 12 || took < 2*time.Second {
		t.Errorf("the API got %d requests in %v, want 12 in at least 2s", seen.Load(), took)
	}
	if n := cluster.Sum(t.Context())[`stint_proxy_waited_total{result="passed"}`]; n < 9 {
		t.Errorf("%v requests were queued, want at least 9", n)
	}
	for _, c := range clients {
		a, err := http.Post(c+"/login", "", nil)
		if err != nil {
			t.Fatal(err)
		}
		a.Body.Close()
	}
	for range 2 {
		for _, c := range clients {
			a, err := http.Get(c + "/rate_limit")
			if err != nil {
				t.Fatal(err)
			}
			text, _ := io.ReadAll(a.Body)
			a.Body.Close()
			var page struct {
				Limits []struct {
					Rule                      string
					Limit, Remaining, Current int
				}
			}
			if err := json.Unmarshal(text, &page); err != nil || len(page.Limits) != 2 || page.Limits[1].Rule != "login" || page.Limits[1].Remaining != 2 || page.Limits[1].Current != 3 {
				t.Errorf("quota page: %s: %s; want login with 3 used and 2 remaining", a.Status, strings.TrimSpace(string(text)))
			}
		}
	}
}
