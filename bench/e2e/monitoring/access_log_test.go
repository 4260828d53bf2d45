//go:build e2e

package monitoring

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/policy/accesslog"
)

const loggedPolicy = `name: shop
client_ip: { trusted_proxies: [127.0.0.1] }
tables: { customers: customers.csv }
attributes:
  api_key: { header: X-Api-Key }
  plan: { table: customers, by: api_key, column: plan }
  hook: { path: hook, secret: true }
  email: { json: email, lower: true }
rules:
  pro: { match: /items, key: [api_key], when: { plan: pro }, limits: 3/1h }
  free: { match: /items, key: [api_key, ip], when: { plan: { not: pro } }, limits: 1/1h }
  hooks: { match: "/hooks/{hook}", key: [hook], limits: 2/1h }
  login: { match: POST /login, key: [email], outcomes: [401], limits: 2/1h }
  export: { match: /export, key: [ip], cost: { query: rows }, limits: 10/1h }
  bots: { match: /search, when: "request.headers['user-agent'].contains('bot')", key: [ip], limits: 1/1h }
  slow: { match: /slow, key: everyone, limits: 1/1h }
`

func readLines(t *testing.T, path string) (lines []accesslog.Line) {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for one := range strings.Lines(string(text)) {
		var line accesslog.Line
		if err := json.Unmarshal([]byte(one), &line); err != nil {
			t.Fatalf("%s has the line %q: %v", path, one, err)
		}
		lines = append(lines, line)
	}
	return lines
}

func awaitWritten(t *testing.T, p *observedProxy, lines int) {
	t.Helper()
	kit.WaitFor(t, fmt.Sprint(lines, " written lines"), func() bool {
		return kit.Metric(t, p.Node, `stint_proxy_access_log_lines_total{result="written"}`) == float64(lines)
	})
}

// A replay of the access log gives each request its logged verdict, although the log has no
// secrets, queries, headers or bodies, and is not in the order of the decisions.
func TestReplayAgreesWithTheAccessLog(t *testing.T) {
	t.Parallel()
	policy := kit.TempFile(t, "shop.yaml", loggedPolicy)
	kit.WriteFile(t, filepath.Join(filepath.Dir(policy), "customers.csv"), "api_key,plan\npaying,pro\n")
	arrived, release := make(chan struct{}), make(chan struct{})
	api := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			close(arrived)
			<-release
		}
		if r.Header.Get("X-Wrong-Password") != "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		fmt.Fprint(w, "hello")
	})
	log := filepath.Join(t.TempDir(), "access.json")
	p := startObserved(t, api, policy, nil, "--access-log", log, "--hash-key-file", kit.TempFile(t, "key", "a hash key of the cluster"))

	p.send("GET", p.url+"/items?page=2", "", "X-Api-Key", "paying", "X-Forwarded-For", "203.0.113.9", "Traceparent", sampledParent(traceID(0)))
	awaitWritten(t, p, 1)
	for range 4 {
		for _, caller := range []string{"paying", "other"} {
			p.send("GET", p.url+"/items", "", "X-Api-Key", caller)
			p.send("GET", p.url+"/hooks/"+caller, "")
		}
		p.send("GET", p.url+"/items", "", "X-Forwarded-For", "203.0.113.1")
		p.send("POST", p.url+"/login", `{"email":"Ann@example.com"}`, "Content-Type", "application/json")
		p.send("POST", p.url+"/login", `{"email":"bob@example.com"}`, "Content-Type", "application/json", "X-Wrong-Password", "1")
		p.send("POST", p.url+"/login", `{"email":"a","email":"b"}`, "Content-Type", "application/json", "X-Wrong-Password", "1")
		p.send("GET", p.url+"/export?rows=4", "")
		p.send("GET", p.url+"/search", "", "User-Agent", "a bot")
		p.send("GET", p.url+"/search", "", "User-Agent", "a browser")
	}
	p.send("GET", p.url+"/invalid%00", "")
	slow := make(chan error)
	go func() {
		_, _, err := proc.Page(t.Context(), p.url+"/slow")
		slow <- err
	}()
	<-arrived
	p.send("GET", p.url+"/slow", "")
	p.send("GET", p.url+"/later", "") // so that the two requests for /slow are not adjacent in the log
	awaitWritten(t, p, 48)
	close(release)
	if err := <-slow; err != nil {
		t.Fatal(err)
	}
	if err := p.Stop(proc.StopTimeout); err != nil {
		t.Fatal(err)
	}

	lines := readLines(t, log)
	first := lines[0]
	got := fmt.Sprintf("%s %s %s %s %d %d %s %s/%s %s %.15s %s", first.ClientIP, first.PeerIP, first.Method, first.Path,
		first.Status, first.Size, first.Verdict, first.Policy, first.Rule, first.Limit, first.Key, first.TraceID)
	if want := "203.0.113.9 127.0.0.1 GET /items 200 5 allowed shop/pro 3/1h api_key=sha256: " + traceID(0); got != want {
		t.Errorf("the first line has\n%s, want\n%s", got, want)
	}
	if first.CheckMS <= 0 || first.BackendMS <= 0 || first.DurationMS < first.BackendMS {
		t.Errorf("the first line is %+v, want the durations of the check, the backend and the whole request", first)
	}
	out, code := kit.Stint(t, "policy", "replay", policy, log)
	for _, want := range []string{"48 of 48 requests got the verdict that stint proxy logged", " 22 denied", "1 request skipped"} {
		if code != kit.ExitOK || !strings.Contains(out, want) {
			t.Errorf("stint policy replay exited with %d, want 0 and %q:\n%s", code, want, out)
		}
	}
	kit.WriteFile(t, policy, strings.Replace(loggedPolicy, "3/1h", "4/1h", 1))
	if out, _ := kit.Stint(t, "policy", "replay", policy, log); !strings.Contains(out, "47 of 48 requests") {
		t.Errorf("with a higher limit, want one other verdict:\n%s", out)
	}
}

func TestAccessLogRotation(t *testing.T) {
	t.Parallel()
	log := filepath.Join(t.TempDir(), "access.json")
	p := startObserved(t, emptyAPI, kit.TempFile(t, "shop.yaml", tracedPolicy), nil, "--access-log", log)
	p.send("GET", p.url+"/before", "")
	awaitWritten(t, p, 1)
	if err := os.Rename(log, log+".1"); err != nil {
		t.Fatal(err)
	}
	kit.SendSIGHUP(t, p.Node)
	kit.WaitFor(t, "a new file", func() bool { _, err := os.Stat(log); return err == nil })
	p.send("GET", p.url+"/after", "")
	awaitWritten(t, p, 2)
	for file, want := range map[string]string{log + ".1": "/before", log: "/after"} {
		if lines := readLines(t, file); len(lines) != 1 || lines[0].Path != want {
			t.Errorf("%s has %+v, want only the line of %s", file, lines, want)
		}
	}
}

// While nobody reads the access log, requests are served, and their lines are dropped and counted.
func TestStalledReaderOfTheAccessLog(t *testing.T) {
	t.Parallel()
	fifo := filepath.Join(t.TempDir(), "access.fifo")
	if err := syscall.Mkfifo(fifo, 0o600); err != nil {
		t.Fatal(err)
	}
	p := startObserved(t, emptyAPI, kit.TempFile(t, "shop.yaml", tracedPolicy), nil, "--access-log", fifo)
	const requests = 150 // of 50 KB, which exceeds both buffers and the pipe
	for range requests {
		if status := p.send("GET", p.url+strings.Repeat("/a-page-of-the-manual", 2400), ""); status != http.StatusOK {
			t.Fatalf("got status %d, want 200", status)
		}
	}
	reader, err := os.Open(fifo)
	if err != nil {
		t.Fatal(err)
	}
	defer reader.Close()
	logged, dropped := 0, 0
	for lines := json.NewDecoder(bufio.NewReader(reader)); logged+dropped < requests; {
		var line struct{ Dropped int }
		if err := lines.Decode(&line); err != nil {
			t.Fatal(err)
		}
		dropped += line.Dropped
		if line.Dropped == 0 {
			logged++
		}
	}
	counted := kit.Metric(t, p.Node, `stint_proxy_access_log_lines_total{result="dropped"}`)
	if dropped == 0 || counted != float64(dropped) {
		t.Errorf("the log reports %d dropped lines and the metric %v, want the same number above 0", dropped, counted)
	}
}

func TestUnwritableAccessLogPreventsTheStart(t *testing.T) {
	t.Parallel()
	ports := kit.FreePorts(t, 2)
	out, code := kit.Stint(t, "proxy", kit.Loopback(ports[1]+1), "--policy", kit.TempFile(t, "shop.yaml", tracedPolicy),
		"--port", fmt.Sprint(ports[0]), "--listen", kit.Loopback(ports[1]), "--access-log", filepath.Join(t.TempDir(), "absent", "log"))
	if code == kit.ExitOK || !strings.Contains(out, "--access-log: open ") {
		t.Errorf("stint proxy exited with %d, want an error about --access-log:\n%s", code, out)
	}
}
