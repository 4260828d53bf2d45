//go:build e2e

package integrations

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/fault"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// The hosts of TestMachinesThatVanish.
const (
	balancers = iota
	firstProxy
	secondProxy
	firstBackend
	secondBackend
	hostsInAll
)

// A machine disappears without closing its connections: first that of a backend, then that of a
// `stint proxy`. The others serve the requests that begin later, including non-idempotent ones. The
// load balancers have the configurations of docs/guides/proxy.md, and one works at the TCP
// level.
func TestMachinesThatVanish(t *testing.T) {
	t.Parallel()
	nginx, haproxy := prereq.Program(t, "nginx", "/usr/sbin/nginx"), prereq.Program(t, "haproxy", "/usr/sbin/haproxy")
	hosts, err := fault.NewNet(t.Context(), hostsInAll)
	if errors.Is(err, fault.ErrNoNet) {
		prereq.Missing(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { // after the processes have ended
		if err := hosts.Close(); err != nil {
			t.Error(err)
		}
	})
	ip := func(host int) string { return hosts.Hosts[host].IP }
	g := kit.NewGroup(t)
	run := func(host, port int, s proc.Spec) {
		t.Helper()
		s.Path, s.Args = "ip", append([]string{"netns", "exec", hosts.Hosts[host].Namespace, s.Path}, s.Args...)
		p, err := g.Start(s)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Listening(t.Context(), kit.HostPort(ip(host), port)); err != nil {
			t.Fatal(err)
		}
	}

	authority := kit.NewCA(t, "ca")
	for _, host := range []int{firstBackend, secondBackend} {
		cert, key, err := authority.Sign(ip(host), time.Now().Add(time.Hour), net.ParseIP(ip(host)))
		if err != nil {
			t.Fatal(err)
		}
		run(host, 3003, kit.NginxSpec(t, nginx, t.TempDir(), "ssl_certificate "+cert+"; ssl_certificate_key "+key+";\n"+
			"server { listen 3001; listen 3002 ssl http2; listen 3003 ssl; location / { return 200 $server_protocol; } }\n"))
	}
	policy := kit.TempFile(t, "api.yaml", "name: p\nkey: [ip]\nrules:\n  all: { limits: 1000000/1m }\n")
	var ways []*apiPath
	for i, kind := range []struct{ name, url, protocol string }{
		{"HTTP/1.1", "http://%s:3001", "HTTP/1.1"}, {"HTTP/2", "https://%s:3002", "HTTP/2.0"}, {"HTTP/1.1 with TLS", "https://%s:3003", "HTTP/1.1"},
	} {
		port := 7100 + 100*i
		listen := fmt.Sprint(":", port+50)
		args := []string{"--policy", policy, "--listen", listen}
		for _, host := range []int{firstBackend, secondBackend} {
			args = append(args, "--backend", fmt.Sprintf(kind.url, ip(host)))
		}
		if strings.HasPrefix(kind.url, "https") {
			args = append(args, "--backend-ca", authority.CA())
		}
		places := hosts.ClusterHosts()[firstProxy : secondProxy+1]
		for i := range places {
			places[i].Port = port
		}
		cluster, err := g.StartCluster(t.Context(), proc.ClusterConfig{Binary: kit.Binary, Nodes: 2, Proxy: true, Hosts: places, Args: args})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(cluster.Tails(20))
			}
		})
		for j, b := range []struct {
			name, program, site string
			start               func(t *testing.T, path, dir, site string) proc.Spec
		}{
			{"nginx", nginx, kit.RecipeBlock(t, "proxy.md", "nginx", 0), kit.NginxSpec},
			{"HAProxy", haproxy, kit.RecipeBlock(t, "proxy.md", "haproxy", 0), kit.HaproxySpec},
			{plainBalancer, haproxy, "listen api\n  mode tcp\n  bind :80\n  option redispatch 1\n  default-server check inter 1s fall 2\n  server p0 10.0.0.1:8080\n  server p1 10.0.0.2:8080\n", kit.HaproxySpec},
		} {
			own := port + j
			run(balancers, own, b.start(t, b.program, t.TempDir(), strings.NewReplacer(
				"10.0.0.1:8080", ip(firstProxy)+listen, "10.0.0.2:8080", ip(secondProxy)+listen, "listen 80;", fmt.Sprintf("listen %d;", own), "bind :80", fmt.Sprint("bind :", own),
				"port 7073", fmt.Sprint("port ", kit.PortOf(cluster.Nodes[0].Admin())),
			).Replace(b.site)))
			ways = append(ways, &apiPath{balancer: b.name, backends: kind.name, protocol: kind.protocol, url: "http://" + kit.HostPort(ip(balancers), own)})
		}
	}

	for _, host := range []int{firstBackend, firstProxy} {
		ctx, stop := context.WithCancel(t.Context())
		var all sync.WaitGroup
		for _, w := range ways {
			all.Go(func() { w.sendRequests(ctx) })
		}
		time.Sleep(time.Second)
		others := slices.DeleteFunc([]int{balancers, firstProxy, secondProxy, firstBackend, secondBackend}, func(other int) bool { return other == host })
		if err := hosts.CutBoth(t.Context(), []int{host}, others); err != nil {
			t.Fatal(err)
		}
		gone := time.Now()
		time.Sleep(6 * time.Second)
		stop()
		all.Wait()
		if err := hosts.Heal(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, w := range ways {
			w.verify(t, map[int]string{firstBackend: "a backend", firstProxy: "a proxy"}[host], gone)
		}
		time.Sleep(3 * time.Second) // the others see that it is back
	}
}

const plainBalancer = "a plain balancer"

// An apiPath leads through a load balancer and a `stint proxy` to one of two backends.
type apiPath struct {
	balancer, backends, protocol, url string

	mu       sync.Mutex // protects requests
	requests []pathRequest
}

type pathRequest struct {
	method string
	kept   bool // the client uses keep-alive
	begun  time.Time
	took   time.Duration
	err    error
}

// sendRequests starts ten requests a second until ctx ends, and returns when all have finished.
func (w *apiPath) sendRequests(ctx context.Context) {
	keeps, opens := &http.Client{Timeout: 20 * time.Second, Transport: new(http.Transport)}, &http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	defer keeps.CloseIdleConnections()
	every := time.NewTicker(100 * time.Millisecond)
	defer every.Stop()
	var all sync.WaitGroup
	defer all.Wait()
	for i := 0; ; i++ {
		select {
		case <-ctx.Done():
			return
		case <-every.C:
		}
		all.Go(func() {
			r := pathRequest{method: []string{http.MethodGet, http.MethodPost}[i%2], kept: i%4 < 2, begun: time.Now()}
			client := opens
			if r.kept {
				client = keeps
			}
			r.err = w.request(client, r.method)
			r.took = time.Since(r.begun)
			w.mu.Lock()
			defer w.mu.Unlock()
			w.requests = append(w.requests, r)
		})
	}
}

func (w *apiPath) request(client *http.Client, method string) error {
	r, err := http.NewRequest(method, w.url, strings.NewReader("{}"))
	if err != nil {
		return err
	}
	answer, err := client.Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	if err == nil && (answer.StatusCode != http.StatusOK || string(body) != w.protocol) {
		err = fmt.Errorf("%s: %.200s", answer.Status, body)
	}
	return err
}

// inFlightGrace is longer than a backend counts as alive after a response. During that time, POSTs
// reuse an open connection to it. If its machine disappears then, the proxy cannot know whether the
// request arrived, and a retry at another backend might execute it twice. Such a POST therefore
// counts as in flight and gets a 502. A new connection for each POST would shorten this time, but
// not eliminate it.
const inFlightGrace = 100 * time.Millisecond

// verify checks the requests that began after a machine disappeared.
func (w *apiPath) verify(t *testing.T, what string, gone time.Time) {
	var slowest time.Duration
	n := 0
	for _, r := range w.requests {
		// The client's own connection leads to the proxy that has disappeared.
		if r.begun.Before(gone) || (r.kept && w.balancer == plainBalancer && what == "a proxy") {
			continue
		}
		if what == "a backend" && r.method == http.MethodPost && r.begun.Sub(gone) < inFlightGrace {
			continue
		}
		n++
		slowest = max(slowest, r.took)
		if r.err != nil {
			t.Errorf("%s is gone, %s behind %s: %s after %v (keep-alive %v) took %v: %v, want success",
				what, w.backends, w.balancer, r.method, r.begun.Sub(gone), r.kept, r.took, r.err)
		}
	}
	t.Logf("%s is gone, %s behind %s: %d requests, the slowest took %v", what, w.backends, w.balancer, n, slowest.Round(time.Millisecond))
	w.requests = nil
}
