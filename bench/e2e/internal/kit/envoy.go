//go:build e2e

package kit

import (
	"encoding/json"
	"net"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// ExtProcBreakers is what the guide for ext_proc adds to Envoy's cluster of nodes.
const ExtProcBreakers = "circuit_breakers: { thresholds: [{ max_requests: 100000, max_pending_requests: 100000 }] }"

// StartExtProc runs Envoy as the guide for ext_proc says, with longer timeouts, between the URL that it returns
// and a backend's. nodes are gRPC addresses. changes are pairs of an old and a new text in the two pages' YAML.
func StartExtProc(t *testing.T, backend string, nodes []string, changes ...string) (url string, envoy *proc.Process) {
	t.Helper()
	path, err := proc.FindGateway("envoy")
	if err != nil {
		prereq.Missing(t, "%v", err)
	}
	if !strings.Contains(manual.Page(t, "docs/guides/envoy-ext-proc.md"), ExtProcBreakers) {
		t.Fatalf("the guide lacks %s", ExtProcBreakers)
	}
	address := Loopback(FreePorts(t, 1)[0])
	socket := func(address string) string {
		host, port, _ := net.SplitHostPort(address)
		return "address: " + host + ", port_value: " + port
	}
	var endpoints []string
	for _, node := range nodes {
		endpoints = append(endpoints, "- endpoint: { address: { socket_address: { "+socket(node)+" } } }")
	}
	bootstrap := RecipeBlock(t, "envoy.md", "yaml", 0)
	from, to := strings.Index(bootstrap, "- name: envoy.filters.http.ext_authz"), strings.Index(bootstrap, "- name: envoy.filters.http.router")
	indent := "\n" + strings.Repeat(" ", from-strings.LastIndexByte(bootstrap[:from], '\n')-1)
	text := bootstrap[:from] + strings.ReplaceAll(RecipeBlock(t, "envoy-ext-proc.md", "yaml", 0)+"\n", "\n", indent) + bootstrap[to:]
	for _, pairs := range [][]string{changes, {
		"address: 0.0.0.0, port_value: 8080", socket(address),
		"address: app, port_value: 3000", socket(strings.TrimPrefix(backend, "http://")),
		"- endpoint: { address: { socket_address: { address: stint-0, port_value: 7074 } } }", strings.Join(endpoints, "\n              "),
		"connect_timeout: 0.1s", "connect_timeout: 10s\n      " + ExtProcBreakers,
		"{ timeout: 1s", "{ timeout: 10s",
		"STRICT_DNS", "STATIC",
	}} {
		for i := 0; i < len(pairs); i += 2 {
			if !strings.Contains(text, pairs[i]) {
				t.Fatalf("the configuration has no %q:\n%s", pairs[i], text)
			}
			text = strings.ReplaceAll(text, pairs[i], pairs[i+1])
		}
	}
	var config any
	if err := yaml.Unmarshal([]byte(strings.Replace(text, " message_timeout: 3s", " message_timeout: 10s", 1)), &config); err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	plain, _ := json.Marshal(config)
	args := []string{"--config-path", TempFile(t, "envoy.json", string(plain)), "--concurrency", "1", "--disable-hot-restart", "--log-level", "warning"}
	envoy, err = NewGroup(t).Start(proc.Spec{Name: "envoy", Path: path, Args: args})
	if err == nil {
		err = envoy.Listening(t.Context(), address)
	}
	if err != nil {
		t.Fatal(err)
	}
	return "http://" + address, envoy
}
