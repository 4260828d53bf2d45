package laws

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/node/server"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the nodes are small and short-lived
	resources.ReadLimitOnce()
	_ = new(fasthttp.Response).String() // starts the goroutine that updates the date, outside any bubble
	m.Run()
}

const address = "192.0.2.1"

// A node runs in simulated time, and keeps its data directory over restarts.
type node struct {
	*testing.T
	*server.Server
	config server.Config
	files  []string // the names of their policies
}

// settings are the files and flags with which a node starts.
type settings struct {
	Files         []string // the names of their policies
	DefaultPolicy []string
}

func newNode(t *testing.T) *node {
	return &node{T: t, config: server.Config{
		Name: "n0", Network: simnet.New(1).Host(address), Bind: address, AdminBind: address, Data: t.TempDir(),
		Secret: []byte("a secret of these tests alone"), MaxLines: 1 << 16, Log: slog.New(slog.DiscardHandler), NoPolicyWait: true,
	}}
}

func policyText(name string, limit int) string {
	return fmt.Sprintf("name: %s\nclient_ip: { trusted_proxies: [] }\nrules: { all: { key: [ip], limits: %d/1h } }\n", name, limit)
}

// start also stops the node if it is running. The limit of a file is the length of its policy's name.
func (n *node) start(s settings) {
	n.stop()
	n.Logf("start with %+v", s)
	n.files = s.Files
	n.config.Policies, n.config.DefaultPolicies = nil, s.DefaultPolicy
	for _, name := range s.Files {
		path := filepath.Join(n.TempDir(), name+".yaml")
		if err := os.WriteFile(path, []byte(policyText(name, len(name))), 0o600); err != nil {
			n.Fatal(err)
		}
		n.config.Policies = append(n.config.Policies, path)
	}
	var err error
	if n.Server, err = server.Start(n.config); err == nil {
		err = n.WaitReady(n.Context())
	}
	if err != nil {
		n.Fatal(err)
	}
}

func (n *node) stop() {
	if n.Server != nil {
		n.Close()
		n.Server = nil
		time.Sleep(time.Millisecond) // start IDs are times
	}
}

// call sends `METHOD PATH` to a port, and reports whether that has succeeded.
func (n *node) call(port int, line string, body, response any) bool {
	method, path, _ := strings.Cut(line, " ")
	encoded, _ := json.Marshal(body)
	request, _ := http.NewRequest(method, fmt.Sprintf("http://%s:%d%s", address, port, path), bytes.NewReader(encoded))
	request.Header.Set("Content-Type", "application/json")
	dial := func(ctx context.Context, _, to string) (net.Conn, error) { return n.config.Network.Dial(ctx, to) }
	got, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		n.Fatalf("%s: %v", line, err)
	}
	defer got.Body.Close()
	if got.StatusCode != http.StatusOK {
		return false
	}
	if err := json.NewDecoder(got.Body).Decode(response); err != nil {
		n.Fatalf("%s: %v", line, err)
	}
	return true
}

func (n *node) admin(line string, body, response any) bool {
	return n.call(server.DefaultPort+server.AdminOffset, line, body, response)
}

// limitOf returns the limit of a check that names a policy, or none. It is 0 if the check is rejected.
func (n *node) limitOf(policy string) int {
	check := map[string]any{"attributes": map[string]string{"ip": "203.0.113.1"}, "hits": 0}
	if policy != "" {
		check["policy"] = policy
	}
	var response struct{ Decisions []struct{ Limit int } }
	if !n.call(server.DefaultPort, "POST /v1/check", map[string]any{"checks": []any{check}}, &response) {
		return 0
	}
	return response.Decisions[0].Limit
}
