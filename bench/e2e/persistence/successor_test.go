//go:build e2e && linux

package persistence

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const heldPolicy = `name: api
client_ip: { trusted_proxies: [127.0.0.1] }
attributes: { user: { header: X-User } }
key: [user]
rules:
  tokens:
    match: POST /
    limits: [9000/month fixed_window, 1 concurrent max=5m]
    cost: { default: 1000, answer: { expr: response.tokens.total } }
`

// proxies are the nodes of one machine, in front of an API whose requests reserve 1,000 hits and cost 7.
type proxies struct {
	*testing.T
	group         *proc.Group
	api           string
	flags         []string
	ports, listen []int
	runs          int

	arrived  chan struct{}
	release  map[string]func() // ends the requests to a path
	requests sync.WaitGroup
}

func newProxies(t *testing.T, nodes int) *proxies {
	t.Parallel()
	all := kit.FreePorts(t, 2*nodes)
	p := &proxies{T: t, group: kit.NewGroup(t), ports: all[:nodes], listen: all[nodes:], arrived: make(chan struct{}, 100), release: map[string]func(){}}
	api := http.NewServeMux()
	respond := func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"usage":{"prompt_tokens":3,"completion_tokens":4,"total_tokens":7}}`)
	}
	api.HandleFunc("/now", respond)
	for _, path := range []string{"/early", "/late"} {
		released := make(chan struct{})
		p.release[path] = sync.OnceFunc(func() { close(released) })
		api.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			p.arrived <- struct{}{}
			select {
			case <-released:
				respond(w, r)
			case <-t.Context().Done():
			}
		})
	}
	api.HandleFunc("/events", func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	server := httptest.NewServer(api)
	t.Cleanup(server.Close)
	p.api = server.URL
	p.flags = []string{"--policy", kit.TempFile(t, "api.yaml", heldPolicy), "--data", t.TempDir(), "--drain", "0", "--patience", "5"}
	for _, port := range p.ports {
		p.flags = append(p.flags, "--join", kit.Loopback(port+2))
	}
	return p
}

func (p *proxies) launch(index int) *proc.Node {
	p.Helper()
	p.runs++
	name := fmt.Sprint("run", p.runs)
	args := append([]string{"proxy", p.api, "--listen", kit.Loopback(p.listen[index]), "--port", strconv.Itoa(p.ports[index])}, p.flags...)
	process, err := p.group.Start(proc.Spec{Name: name, Path: kit.Binary, Args: args})
	if err != nil {
		p.Fatal(err)
	}
	return &proc.Node{Process: process, Name: name, Host: "127.0.0.1", Port: p.ports[index]}
}

func (p *proxies) startAll() (nodes []*proc.Node) {
	p.Helper()
	for i := range p.ports {
		nodes = append(nodes, p.launch(i))
	}
	for _, n := range nodes {
		p.awaitLog(n, "proxy listening")
	}
	if len(nodes) > 1 {
		awaitSettled(p.T, nodes...)
	}
	return nodes
}

func logOf(n *proc.Node) string {
	text, _ := os.ReadFile(n.Log)
	return string(text)
}

func (p *proxies) awaitLog(n *proc.Node, words string) {
	p.Helper()
	kit.Within(p.T, time.Minute, func() error {
		return kit.Unless(strings.Contains(logOf(n), words), "the log of %s lacks %q:\n%s", n.Name, words, n.Tail(20))
	})
}

func (p *proxies) post(index int, path, user string) (status int, left string) {
	r, _ := http.NewRequestWithContext(p.Context(), http.MethodPost, "http://"+kit.Loopback(p.listen[index])+path, nil)
	r.Header.Set("X-User", user)
	r.Close = true
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	if _, err := io.Copy(io.Discard, response.Body); err != nil {
		return 0, err.Error()
	}
	return response.StatusCode, response.Header.Get("X-RateLimit-Remaining")
}

// hold returns when the API has the request.
func (p *proxies) hold(index int, path, user string) {
	p.requests.Go(func() {
		if status, left := p.post(index, path, user); status != http.StatusOK {
			p.Errorf("the running request of %s has ended with %d %s, want 200", user, status, left)
		}
	})
	<-p.arrived
}

func (p *proxies) terminate(n *proc.Node) {
	if err := syscall.Kill(n.PID(), syscall.SIGTERM); err != nil {
		p.Fatal(err)
	}
}

func (p *proxies) wantCleanExit(n *proc.Node) {
	p.Helper()
	kit.WaitFor(p.T, "the exit of "+n.Name, func() bool { return !n.Running() })
	if n.Err() != nil || strings.Contains(logOf(n), "incomplete shutdown") {
		p.Errorf("%s has exited with %v, want a complete shutdown:\n%s", n.Name, n.Err(), n.Tail(20))
	}
}

// wantSettled expects one request of 7 hits in the bill and in the counter, and a free slot.
func (p *proxies) wantSettled(n *proc.Node, users ...string) {
	p.Helper()
	for _, user := range users {
		kit.Within(p.T, time.Minute, func() error {
			hits, isComplete := billed(p.T, n, user)
			return kit.Unless(hits == 7 && isComplete, "%s is billed %d hits, complete: %v; want 7 in a complete report", user, hits, isComplete)
		})
	}
	for _, user := range users {
		if status, left := p.post(0, "/now", user); status != http.StatusOK || left != "7993" {
			p.Errorf("the next request of %s gets %d with %s left, want 200 with 9,000 - 7 - 1,000", user, status, left)
		}
	}
}

func TestASuccessorServesWhileTheOldProcessFinishes(t *testing.T) {
	for _, size := range []int{1, 2} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			p := newProxies(t, size)
			old := p.startAll()[0]
			p.hold(0, "/late", "ann")
			p.terminate(old)
			successor := p.launch(0)
			p.awaitLog(successor, "proxy listening")
			if status, _ := p.post(0, "/now", "ann"); status != http.StatusTooManyRequests || !old.Running() {
				t.Errorf("the successor answers %d, want 429 while the old process has the only slot", status)
			}
			p.release["/late"]()
			p.requests.Wait()
			p.wantCleanExit(old)
			p.wantSettled(successor, "ann")
			awaitNoWarning(t, successor)
		})
	}
}

func TestProxiesThatStopTogetherSettleAllRequests(t *testing.T) {
	p := newProxies(t, 2)
	nodes := p.startAll()
	var users []string
	for i := range 12 {
		users = append(users, fmt.Sprint("user-", string(rune('a'+i))))
		p.hold(i%2, []string{"/early", "/late"}[i%2], users[i])
	}
	p.terminate(nodes[0])
	p.terminate(nodes[1])
	p.awaitLog(nodes[0], "waiting for requests in flight")
	p.awaitLog(nodes[1], "waiting for requests in flight")
	p.release["/early"]()
	kit.WaitFor(t, "the first node's last request", func() bool {
		return !nodes[0].Running() || strings.Contains(logOf(nodes[0]), "waiting for the requests of other nodes")
	})
	p.release["/late"]()
	p.requests.Wait()
	p.wantCleanExit(nodes[0])
	p.wantCleanExit(nodes[1])
	p.wantSettled(p.startAll()[0], users...)
}

func TestAStopThatEndsSubscriptionsIsComplete(t *testing.T) {
	p := newProxies(t, 1)
	n := p.startAll()[0]
	r, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+kit.Loopback(p.listen[0])+"/events", nil)
	events, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer events.Body.Close()
	p.terminate(n)
	p.wantCleanExit(n)
}
