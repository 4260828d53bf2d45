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
)

// StartExtProc runs the configuration of the guide for ext_proc with longer timeouts, for tests that keep the machine
// busy. See StartEnvoy.
func StartExtProc(t *testing.T, backend string, nodes []string, changes ...string) (url string, envoy *proc.Process) {
	t.Helper()
	patient := []string{"timeout: 3s", "timeout: 10s", "connect_timeout: 1s", "connect_timeout: 10s"}
	return StartEnvoy(t, RecipeBlock(t, "envoy-ext-proc.md", "yaml", 0), backend, nodes, append(patient, changes...)...)
}

// StartEnvoy runs a configuration of the manual between the URL that it returns and a backend's. nodes are gRPC
// addresses. Only the addresses are replaced, and changes, which are pairs of an old and a new text.
func StartEnvoy(t *testing.T, text, backend string, nodes []string, changes ...string) (url string, envoy *proc.Process) {
	t.Helper()
	path, err := proc.FindGateway("envoy")
	if err != nil {
		prereq.Missing(t, "%v", err)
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
	for _, pairs := range [][]string{changes, {
		"address: 0.0.0.0, port_value: 8080", socket(address),
		"address: app, port_value: 3000", socket(strings.TrimPrefix(backend, "http://")),
		"- endpoint: { address: { socket_address: { address: stint-0, port_value: 7074 } } }", strings.Join(endpoints, "\n              "),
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
	if err := yaml.Unmarshal([]byte(text), &config); err != nil {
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
