//go:build e2e

package hostile

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/stream"
)

// holdEachPort fills the table, and has untrusted clients hold the ports in turn, and then all at once.
func (c *smallNode) holdEachPort(ports ...string) {
	c.fill()
	c.holdInTurn(ports...)
}

func (c *smallNode) holdInTurn(ports ...string) {
	const hold = 3 * time.Second
	all := holdMethods()
	maps.DeleteFunc(all, func(port string, _ []holdMethod) bool { return !slices.Contains(ports, port) })
	for _, port := range ports {
		for _, w := range all[port] {
			c.holdPorts(port+": "+w.name, hold, map[string][]holdMethod{port: {w}})
		}
	}
	c.holdPorts("all ports", 3*hold, all)
}

// smallPolicy denies nothing, and reads the bodies of prompts.
const smallPolicy = `name: api
key: [ip]
attributes: { user: { json: user } }
rules:
  prompts: { match: POST /prompt, key: [user], limits: 100000000/1m }
  all: { limits: 100000000/1m }
`

const smallSecret = "a secret of this test alone"

// A smallNode runs under a memory limit.
type smallNode struct {
	*proc.Node
	t          *testing.T
	limit      *kit.MemoryGroup
	args       []string
	dir        string // the node's files
	secretFile string
	api        string
	spent      []string
	goodCaller *kit.Checker
	events     *stream.Events // the API's /events
}

// newSmallNode starts a node with a memory limit in MiB. With every, it has all ports and an API
// behind it.
func newSmallNode(t *testing.T, mib int, every bool, flags ...string) *smallNode {
	port := kit.FreePorts(t, 2)
	// t.TempDir has the test's name, and --policy would split it at a comma.
	policy := filepath.Join(kit.NewGroup(t).Dir, "api.yaml")
	kit.WriteFile(t, policy, smallPolicy)
	c := &smallNode{
		Node:       &proc.Node{Name: "small", Host: "127.0.0.1", Port: port[0]},
		t:          t,
		limit:      kit.NewMemoryGroup(t, int64(mib)<<20),
		dir:        filepath.Dir(policy),
		secretFile: kit.TempFile(t, "secret", smallSecret),
		api:        kit.Loopback(port[1]),
		events:     new(stream.Events),
	}
	command := []string{"serve"}
	if every {
		command = []string{"proxy", slowAPIWith(t, c.events), "--listen", c.api, "--grpc", "--resp"}
	}
	c.args = slices.Concat(command, flags, []string{
		"--policy", policy, "--name", c.Name, "--port", strconv.Itoa(c.Port), "--secret-file", c.secretFile,
		"--data", filepath.Join(c.dir, "data"), "--patience", "5", "--customer-pages", "https://limits.example.com",
	})
	c.start()
	kit.BecomesReady(t, c.Node)
	const entryBytes = 64
	if entries := c.metric("stint_lines_max"); entries*entryBytes > float64(mib<<20) {
		t.Fatalf("the node has room for %.0f counters, want it to detect its limit of %d MiB", entries, mib)
	}
	c.goodCaller = kit.NewChecker(t, c.Checks(), true)
	return c
}

func (c *smallNode) start() { startInMemory(c.t, c.Node, c.limit, c.args...) }

// startInMemory starts the process of a node under a memory limit. It is killed when the test ends.
func startInMemory(t *testing.T, n *proc.Node, limit *kit.MemoryGroup, args ...string) {
	t.Helper()
	args = append([]string{"-c", limit.Enter() + `; exec "$0" "$@"`, kit.Binary}, args...)
	p, err := kit.NewGroup(t).Start(proc.Spec{Name: n.Name, Path: "/bin/sh", Args: args})
	if err != nil {
		t.Fatal(err)
	}
	n.Process = p
	t.Cleanup(func() {
		p.Kill() // a graceful stop would wait for the connections that the test holds
		if t.Failed() {
			t.Log(p.Tail(30))
		}
	})
}

// checkAlive fails the test if the node has ended. The kernel kills it when it exceeds its limit.
func (c *smallNode) checkAlive() {
	c.t.Helper()
	if !c.Running() {
		c.t.Fatalf("the node has ended (%v), want it running", c.Err())
	}
}

// exhaustKeys exhausts the limits of some keys.
func (c *smallNode) exhaustKeys() {
	c.t.Helper()
	for i := range 500 {
		c.spent = append(c.spent, fmt.Sprint("spent-", i))
	}
	if _, err := c.goodCaller.Check(c.spent, "1/1h"); err != nil {
		c.t.Fatal(err)
	}
}

// fill fills the table, and exhausts the limits of some keys.
func (c *smallNode) fill() {
	c.t.Helper()
	c.exhaustKeys()
	maximum := int(c.metric("stint_lines_max"))
	c.count(maximum + maximum/20)
	c.t.Logf("%.0f of %d entries, %s", c.metric("stint_lines"), maximum, c.memory())
	if lines := c.metric("stint_lines"); lines < float64(maximum)*0.9 {
		c.t.Errorf("the table has %.0f of %d entries, want at least 90%%", lines, maximum)
	}
}

// count spends a hit of n keys, which are the same in every call.
func (c *smallNode) count(n int) { c.countUnder("5/1h", n) }

// countUnder is count for any limit. It returns how many hits were allowed.
func (c *smallNode) countUnder(limit string, n int) int64 {
	var next, allowed atomic.Int64
	var all sync.WaitGroup
	const batch = 1000
	for range 4 {
		all.Go(func() {
			keys := make([]string, batch)
			for {
				from := int(next.Add(batch))
				if from > n {
					return
				}
				for i := range keys {
					keys[i] = fmt.Sprint("fill-", from+i)
				}
				got, err := c.goodCaller.Check(keys, limit)
				if err != nil {
					c.t.Errorf("fill the table: %v", err)
					return
				}
				for _, d := range got.Decisions {
					if d.Allowed {
						allowed.Add(1)
					}
				}
			}
		})
	}
	all.Wait()
	return allowed.Load()
}

// metric returns the value of a metric.
func (c *smallNode) metric(name string) float64 {
	c.t.Helper()
	var page []byte
	kit.Within(c.t, 30*time.Second, func() (err error) { // the node may still be closing a flood's connections
		_, page, err = proc.Page(c.t.Context(), "http://"+c.Admin()+"/metrics")
		return err
	})
	for line := range strings.Lines(string(page)) {
		if v, ok := strings.CutPrefix(line, name+" "); ok {
			n, err := strconv.ParseFloat(strings.TrimSpace(v), 64)
			if err != nil {
				c.t.Fatal(err)
			}
			return n
		}
	}
	c.t.Fatalf("there is no metric %s", name)
	return 0
}

// memory returns the current and peak resident memory of the process.
func (c *smallNode) memory() string {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.PID()))
	if err != nil {
		return err.Error()
	}
	var out []string
	for line := range strings.Lines(string(status)) {
		if strings.HasPrefix(line, "VmHWM") || strings.HasPrefix(line, "RssAnon") {
			out = append(out, strings.Join(strings.Fields(line), " "))
		}
	}
	return strings.Join(out, ", ")
}

// holdPorts starts more untrusted clients than the ports accept, and checks the node meanwhile.
func (c *smallNode) holdPorts(what string, hold time.Duration, ports map[string][]holdMethod) {
	c.t.Helper()
	clients := map[string]int{}
	for port := range ports {
		maximum := int(c.metric(fmt.Sprintf(`stint_share_max{port=%q,share="connections"}`, port)))
		clients[port] = min(maximum+maximum/4+10, 12000/len(ports))
	}
	ctx, cancel := context.WithTimeout(c.t.Context(), hold)
	defer cancel()
	var all sync.WaitGroup
	addr := map[string]string{"checks": c.Checks(), "peers": c.Peers(), "gossip": c.Gossip(), "admin": c.Admin(), "grpc": c.GRPC(), "resp": c.RESP(), "api": c.api}
	for port, holdMethods := range ports {
		for _, w := range holdMethods {
			for range clients[port]/len(holdMethods)/max(w.part, 1) + 1 {
				all.Go(func() {
					for ctx.Err() == nil {
						w.hold(ctx, addr[port])
						select { // a refused client reconnects
						case <-ctx.Done():
						case <-time.After(time.Second):
						}
					}
				})
			}
		}
	}
	health := newHealthProber(c.t)
	health.lenient = len(ports) > 1 // the CPUs are then saturated, and the node only has to stay alive and exact
	asked, refused := 0, 0
	for ctx.Err() == nil {
		for _, page := range []string{"/livez", "/readyz"} {
			health.check(what, c.Admin()+page)
		}
		key := c.spent[asked%len(c.spent)]
		got, err := c.goodCaller.Check([]string{key}, "1/1h")
		switch asked++; {
		case err != nil:
			refused++
		case got.Decisions[0].Allowed || got.Decisions[0].Via == "unavailable":
			c.t.Errorf("%s: an exhausted key got %+v, want a denial", what, got.Decisions[0])
		}
		time.Sleep(20 * time.Millisecond) // as callers do
	}
	cancel()
	all.Wait()
	c.t.Logf("%-30s %5d clients; %v; %d of %d checks got no response; %s",
		what, sum(clients), health, refused, asked, c.memory())
	c.checkAlive()
	if _, held := ports["checks"]; refused > 0 && !held {
		c.t.Errorf("%s: %d of %d checks got no response, want none while their port is not held", what, refused, asked)
	}
}

func sum(of map[string]int) (n int) {
	for _, x := range of {
		n += x
	}
	return n
}

// slowAPI starts an API with one route that never responds and one with a long response.
func slowAPI(t *testing.T) (url string) { return slowAPIWith(t, http.NotFoundHandler()) }

// slowAPIWith is slowAPI with a handler for /events.
func slowAPIWith(t *testing.T, events http.Handler) (url string) {
	waits := make(chan struct{})
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/events":
			events.ServeHTTP(w, r)
		case "/prompt":
			_, _ = io.Copy(io.Discard, r.Body)
			events.ServeHTTP(w, r)
		case "/half-a-head", "/head":
			sendLongHead(w, r.URL.Path == "/head")
		case "/waits":
			select {
			case <-waits:
			case <-r.Context().Done():
			}
		case "/long":
			for range 100 {
				if _, err := fromAPI.send(r.Context(), w, unfinished); err != nil {
					return
				}
			}
		}
	}))
	t.Cleanup(func() { close(waits); backend.CloseClientConnections(); backend.Close() })
	return backend.URL
}

// longHead is the start of a response with nearly as many headers as the proxy accepts.
var longHead = func() []byte {
	head := []byte("HTTP/1.1 200 OK\r\nContent-Length: 1\r\n")
	for i := 0; len(head) < 900<<10; i++ {
		head = fmt.Appendf(head, "H%x: %s\r\n", i, unfinished[:30])
	}
	return head
}()

// sendLongHead sends longHead, and then nothing until the proxy closes the connection.
func sendLongHead(w http.ResponseWriter, isComplete bool) {
	c, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return
	}
	defer c.Close()
	_, _ = c.Write(longHead)
	if isComplete {
		_, _ = io.WriteString(c, "\r\n")
	}
	_, _ = io.Copy(io.Discard, c)
}

// Requests that wait for a slow API over a few HTTP/2 connections leave file descriptors for other
// clients.
func TestStreamsLeaveFiles(t *testing.T) {
	port := kit.FreePorts(t, 2)
	n := &proc.Node{Name: "x", Host: "127.0.0.1", Port: port[0]}
	api := kit.Loopback(port[1])
	p, err := kit.NewGroup(t).Start(proc.Spec{Name: "x", Path: "/bin/sh", Args: []string{"-c", `ulimit -n 1024; exec "$0" "$@"`, kit.Binary, "proxy", slowAPI(t), "--listen", api, "--name", "x",
		"--port", strconv.Itoa(n.Port), "--patience", "5", "--policy", kit.TempFile(t, "api.yaml", "name: api\nkey: [ip]\nrules:\n  all: { limits: 100000000/1m }\n")}})
	if err != nil {
		t.Fatal(err)
	}
	n.Process = p
	kit.BecomesReady(t, n)
	if err := n.Listening(t.Context(), api); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() { sendStreams("GET", "/waits", nil).hold(ctx, api) })
	}
	defer all.Wait()
	defer cancel()
	refused := 0
	// Use new connections, as health checks do.
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		for _, page := range []string{n.Admin() + "/livez", n.Checks() + "/openapi.json"} {
			if _, err := probe(page); err != nil {
				t.Fatalf("%s: %v\n%s", page, err, n.Tail(9))
			}
		}
		if files, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n.PID())); err != nil || len(files) > 1000 {
			t.Fatalf("the node has %d of 1024 files open (%v), want at most 1000", len(files), err)
		}
		switch _, err := probe(api + "/"); {
		case err == nil:
		case strings.HasPrefix(err.Error(), "503 "):
			refused++
		default:
			t.Fatalf("another client of the API: %v", err)
		}
	}
	if refused == 0 {
		t.Error("no request was refused, want 1,600 waiting requests to exhaust the budget")
	}
	_, health, err := proc.Page(t.Context(), "http://"+n.Admin()+"/readyz?verbose")
	if text := string(health); err != nil || !strings.Contains(text, "budget: The api port") || !strings.Contains(text, "ulimit -n") {
		t.Errorf("health says %q (%v), want it to name the budget and ulimit -n", text, err)
	}
	_, top, err := proc.Page(t.Context(), "http://"+n.Admin()+"/v1/top")
	if err != nil || !strings.Contains(string(top), "ulimit -n") {
		t.Errorf("the dashboard gets %s (%v), want a fault that names ulimit -n", top, err)
	}
}
