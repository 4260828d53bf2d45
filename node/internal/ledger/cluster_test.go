package ledger

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin"
	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/proxy"
)

const (
	backendAddress = "192.0.2.80:80"
	operatorIP     = "192.0.2.99"
	proxyPort      = 8080
	embeddedPort   = 8081
	ticketedPort   = 8082
	waitingPort    = 8083
)

// A cluster is a set of complete nodes, and the backend behind them.
type cluster struct {
	t       *testing.T
	network *simnet.Network
	nodes   []*node
	servers []*http.Server
	// outages counts the backendDown events in progress. Meanwhile proxies cannot connect.
	outages atomic.Int32
	links   links
	joined  *node // by a fault; nil if none has
	// hasFaults lets an operator's command fail. failedResets counts those resets.
	hasFaults    bool
	failedResets atomic.Int32
}

type node struct {
	*server.Server
	ip    string
	close func() error // Server.Close, which may be called again
}

func (n *node) address(port int) string { return fmt.Sprintf("%s:%d", n.ip, port) }

func startCluster(t *testing.T, s *scenario, backend http.Handler) *cluster {
	c := &cluster{t: t, network: simnet.New(1)}
	c.network.Gossip.Link(c.links.carries)
	c.serve(backendAddress, backend)
	for i := range s.Nodes + s.spares() {
		c.nodes = append(c.nodes, c.startNode(i, backend))
		time.Sleep(time.Millisecond) // start IDs are times
	}
	ctx, cancel := context.WithTimeout(context.Background(), warmUp)
	defer cancel()
	for _, n := range c.nodes {
		if err := n.WaitReady(ctx); err != nil {
			t.Fatal(err)
		}
	}
	c.serveTicketed(s.Nodes, backend)
	c.serveWaiting(s.Nodes, backend)
	c.push(s.policy(0))
	c.hasFaults = len(s.Faults) > 0
	return c
}

func (c *cluster) startNode(index int, backend http.Handler) *node {
	n := &node{ip: fmt.Sprintf("192.0.2.%d", index+1)}
	host := c.network.Host(n.ip)
	log := slog.New(slog.DiscardHandler)
	if *showLogs {
		log = slog.New(slog.NewTextHandler(os.Stderr, nil)).With("node", n.ip)
	}
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		if c.outages.Load() > 0 {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
		}
		return host.Dial(ctx, address)
	}
	var err error
	n.Server, err = server.Start(server.Config{
		Name: fmt.Sprintf("n%d", index), Network: host, Bind: n.ip, AdminBind: n.ip, Join: []string{"192.0.2.1"},
		Secret: []byte("the secret of a simulated cluster"), MaxLines: 1 << 16, MaxBody: maxBody, Log: log,
		Proxy: &proxy.Config{Listen: n.address(proxyPort), Backends: []string{backendAddress}, Dial: dial},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	n.close = sync.OnceValue(n.Close)
	limited := middleware.With(middleware.Config{Checker: n.Server, Policies: n.Policies, Log: log, MaxBody: maxBody})
	c.serve(n.address(embeddedPort), authenticate(limited(backend)))
	return n
}

func (c *cluster) serve(address string, handler http.Handler) {
	listener, err := c.network.Host("").Listen(address)
	if err != nil {
		c.t.Fatal(err)
	}
	s := &http.Server{Handler: handler}
	c.servers = append(c.servers, s)
	go s.Serve(listener)
}

func (c *cluster) stop() {
	for _, s := range c.servers {
		s.Close()
	}
	for _, n := range c.nodes {
		n.close()
	}
	if c.joined != nil {
		c.joined.close()
	}
}

// apply makes an event happen, and returns when it is over. version numbers a pushed policy.
func (c *cluster) apply(s *scenario, e event, version int) {
	key := "user=" + e.User
	switch e.Verb {
	case reset:
		if !c.put(c.nodes[e.Node], "/v1/reset", map[string]any{"key": key, "slots": e.Slots}) {
			c.failedResets.Add(1)
		}
	case block:
		c.put(c.nodes[e.Node], "/v1/blocks", map[string]any{"key": key, "for_ms": time.Second.Milliseconds() + int64(e.For)})
	case push:
		c.push(s.policy(version))
	case backendDown:
		c.outages.Add(1)
		time.Sleep(e.For.duration())
		c.outages.Add(-1)
	}
}

func (c *cluster) push(policy string) {
	c.put(c.nodes[0], "/v1/policies", map[string]any{"files": []admin.PolicyFile{{Name: "policy.yaml", Text: policy}}})
}

// put calls a route of the admin API, and reports whether it succeeded.
func (c *cluster) put(n *node, route string, in any) bool {
	body, _ := json.Marshal(in)
	address := n.address(server.DefaultPort + server.AdminOffset)
	request, _ := http.NewRequest(http.MethodPut, "http://"+address+route, bytes.NewReader(body))
	request.Header.Set("Content-Type", "application/json")
	conn, err := c.network.Host(operatorIP).Dial(context.Background(), address)
	if err != nil {
		c.t.Errorf("PUT %s: %v", route, err)
		return false
	}
	defer conn.Close()
	request.Write(conn)
	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		c.t.Errorf("PUT %s: %v", route, err)
		return false
	}
	if text, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK && !c.hasFaults {
		c.t.Errorf("PUT %s %s: status %d, want 200: %s", route, body, response.StatusCode, text)
	}
	return response.StatusCode == http.StatusOK
}
