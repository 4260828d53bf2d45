//go:build e2e

package clients

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io/fs"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/caller/codelimit"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
)

// keyMarker starts each credential that is sent to a limit in code.
const keyMarker = "zq9credential"

// keyedApps has the commands of the applications in testdata/secrets. The one for Go runs in the test.
var keyedApps = map[string]string{
	"express":       "node apps.mjs express PORT",
	"fastify":       "node apps.mjs fastify PORT",
	"hono":          "node apps.mjs hono PORT",
	"store":         "node apps.mjs store PORT",
	"flask":         "venv/bin/python3 -m gunicorn --no-control-socket 'apps:flask_app()' --bind 127.0.0.1:PORT",
	"flask-limiter": "venv/bin/python3 -m gunicorn --no-control-socket 'apps:flask_limiter_app()' --bind 127.0.0.1:PORT",
	"django":        "venv/bin/python3 -m gunicorn --no-control-socket 'apps:django_app()' --bind 127.0.0.1:PORT",
	"fastapi":       "venv/bin/python3 -m uvicorn --factory apps:fastapi_app --port PORT",
	"slowapi":       "venv/bin/python3 -m uvicorn --factory apps:slowapi_app --port PORT",
	"go":            "",
}

// One caller has one counter and one row, wherever its key came from. A credential is never stored or shown.
func TestAKeyHasOneCounterAndStaysSecret(t *testing.T) {
	t.Parallel()
	_, dir := installApps(t)
	data := t.TempDir()
	node := kit.StartCluster(t, 1, "--data", data, "--log-level", "debug", "--log-denials", "100").Nodes[0]
	(&project{t: t, dir: dir, node: node}).copyFiles("bench/e2e/clients/testdata/secrets")

	want := map[string]int{} // the allowed requests of each row
	for name, command := range keyedApps {
		t.Run(name, func(t *testing.T) {
			p := &project{t: t, dir: dir, node: node, env: []string{"NODE_ADDRESS=" + node.Checks()}}
			c := &caller{t: t, url: p.startKeyedApp(command)}
			maps.Copy(want, sendKeys(c, name))
			maps.Copy(want, sendKeysUnderWildcards(c, name, node))
		})
	}

	// It sends the value too, for older nodes.
	if err := middleware.ResetCaller(goClientOf(t, node), "go", []string{"4/1h"}, keyMarker+"-key-go"); err != nil {
		t.Fatal(err)
	}

	var report string
	kit.Within(t, time.Minute, func() error {
		report, _ = kit.Stint(t, "usage", "--since", "1h", "--rows", "1000", "--json", "--admin", node.Admin())
		got := allowedByKey(t, report)
		return kit.Unless(maps.Equal(got, want), "the rows of the usage are %v, want %v", got, want)
	})
	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	texts := filesBelow(t, data)
	if len(texts) == 0 {
		t.Fatal("the node has stored nothing")
	}
	maps.Copy(texts, filesBelow(t, node.Log))
	texts["the usage"] = report // its files are compressed
	for where, text := range texts {
		if at := strings.Index(text, keyMarker); at >= 0 {
			t.Errorf("%s has the credential %.40q", where, text[at:])
		}
	}
}

// sendKeys returns the rows that its requests must have in the usage.
func sendKeys(c *caller, app string) map[string]int {
	apiKey, token, session, user := keyMarker+"-key-"+app, keyMarker+"-token-"+app, keyMarker+"-session-"+app, "ann-of-"+app
	with := func(headers ...string) *http.Request { return c.request(http.MethodPost, "/", "", headers...) }
	for i, step := range []struct {
		name    string
		request *http.Request
		want    string // the status and the remaining hits
	}{
		{"a token", with("Authorization", "Bearer "+token), "200 3"},
		{"a session", with("Cookie", "theme=dark; sessionid="+session), "200 3"},
		{"a user", with("X-User", user, "Authorization", "Bearer "+token), "200 3"},
		{"a user with its ID as an API key", with("X-User", user, "X-Api-Key", user), "200 2"},
		{"a key in a header", with("X-Api-Key", apiKey), "200 3"},
		{"a key in the query", c.request(http.MethodPost, "/?api_key="+apiKey, ""), "200 2"},
		{"a key in a form", c.post("/", "application/x-www-form-urlencoded", "api_key="+apiKey), "200 1"},
		{"a key in JSON", c.post("/", "application/json", `{"api_key":"`+apiKey+`"}`), "200 0"},
		{"a key beyond its limit", with("X-Api-Key", apiKey), "429 0"},
	} {
		response := c.open(step.request)
		calls := string(c.finish(response))
		if got := fmt.Sprint(response.StatusCode, " ", response.Header.Get("X-RateLimit-Remaining")); got != step.want {
			c.t.Errorf("%s got %q, want %q", step.name, got, step.want)
		}
		if response.StatusCode == http.StatusOK && calls != fmt.Sprint(i+1) {
			c.t.Errorf("after %d requests, the key function has had %s calls", i+1, calls)
		}
	}
	hidden := func(secret string) string { return string(codelimit.SecretKey(secret)) }
	return map[string]int{hidden(apiKey): 4, hidden(token): 1, hidden(session): 1, "key=" + user: 2}
}

// sendKeysUnderWildcards is like sendKeys, for callers that are hashed and match a wildcard.
func sendKeysUnderWildcards(c *caller, app string, node *proc.Node) map[string]int {
	blocked, slowed, other := "banned-"+app, keyMarker+"-trial-"+app, keyMarker+"-paid-"+app
	expect := func(who, key string, status int) {
		response := c.open(c.request(http.MethodPost, "/?token="+key, "", "X-User", key))
		if c.finish(response); response.StatusCode != status {
			c.t.Errorf("%s got %s, want %d", who, response.Status, status)
		}
	}
	kit.Expect(c.t, 0, "", "block", "key=banned-*", "--admin", node.Admin())
	kit.Expect(c.t, 0, "", "override", "set", "key=*-trial-"+app, "1/1h", "--admin", node.Admin())
	// The next application starts without wildcards, so that its first request under one is the blocked user's.
	defer kit.Expect(c.t, 0, "", "unblock", "key=banned-*", "--admin", node.Admin())
	defer kit.Expect(c.t, 0, "", "override", "remove", "key=*-trial-"+app, "--admin", node.Admin())
	expect("a blocked user with its ID as a token", blocked, http.StatusTooManyRequests)
	expect("a key that no wildcard matches", other, http.StatusOK)
	expect("the same user after a denial", blocked, http.StatusTooManyRequests)
	expect("a key within its override", slowed, http.StatusOK)
	expect("a key beyond its override", slowed, http.StatusTooManyRequests)
	expect("the key that no wildcard matches, again", other, http.StatusOK)
	hidden := func(secret string) string { return string(codelimit.SecretKey(secret)) }
	return map[string]int{hidden(blocked): 0, hidden(slowed): 1, hidden(other): 2}
}

func (p *project) startKeyedApp(command string) (url string) {
	if command != "" {
		addr := kit.Loopback(kit.FreePorts(p.t, 1)[0])
		p.serve(addr, strings.Replace(command, "PORT", kit.PortOf(addr), 1))
		return "http://" + addr
	}
	var calls atomic.Int64
	key := func(r *http.Request) string {
		calls.Add(1)
		var body struct {
			APIKey string `json:"api_key"`
		}
		if r.Header.Get("Content-Type") == "application/json" {
			_ = json.NewDecoder(r.Body).Decode(&body)
		}
		if session, err := r.Cookie("sessionid"); err == nil {
			return session.Value
		}
		token := strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")
		return cmp.Or(r.Header.Get("X-User"), r.Header.Get("X-Api-Key"), r.FormValue("api_key"), body.APIKey, token)
	}
	respond := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, calls.Load()) })
	server := httptest.NewServer(middleware.LimitBy(goClientOf(p.t, p.node), "go", key, "4/1h")(respond))
	p.t.Cleanup(server.Close)
	return server.URL
}

func goClientOf(t *testing.T, node *proc.Node) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addrs: []string{node.Checks()}, Timeout: patience})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

func allowedByKey(t *testing.T, usage string) map[string]int {
	t.Helper()
	var report struct {
		Periods []struct {
			Entries []struct {
				Key     string
				Allowed int
			}
		}
	}
	if err := json.Unmarshal([]byte(usage), &report); err != nil {
		t.Fatalf("stint usage printed %s: %v", usage, err)
	}
	allowed := map[string]int{}
	for _, period := range report.Periods {
		for _, row := range period.Entries {
			allowed[row.Key] += row.Allowed
		}
	}
	return allowed
}

// filesBelow returns the contents of a file, or of all files in a directory, by their paths.
func filesBelow(t *testing.T, root string) map[string]string {
	t.Helper()
	texts := map[string]string{}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		texts[path] = string(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return texts
}
