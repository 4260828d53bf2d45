//go:build e2e

package gateways

import (
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The YAML blocks of envoy.md.
const (
	blockBootstrap = iota
	blockPerRoute
)

// The YAML blocks of envoy-controllers.md.
const (
	blockEnvoyGateway = iota
	blockIstioMesh
	blockIstioPolicy
	blockContour
)

type object = map[string]any

func parse(t *testing.T, text string) (tree object) {
	t.Helper()
	if err := yaml.Unmarshal([]byte(text), &tree); err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return tree
}

// at returns the object at a path of keys and indexes.
func at(tree any, path ...any) object {
	for _, step := range path {
		if index, ok := step.(int); ok {
			tree = tree.([]any)[index]
		} else {
			tree = tree.(object)[step.(string)]
		}
	}
	return tree.(object)
}

func merge(t *testing.T, into object, fields string) {
	t.Helper()
	maps.Copy(into, parse(t, fields))
}

func toJSON(t *testing.T, value any) string {
	t.Helper()
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// An envoyConfig is a bootstrap configuration with one listener, and the clusters stint and app.
type envoyConfig struct{ root, manager, stint, app object }

func parseEnvoy(t *testing.T, text string) envoyConfig {
	t.Helper()
	root := parse(t, text)
	return envoyConfig{
		root:    root,
		manager: at(root, "static_resources", "listeners", 0, "filter_chains", 0, "filters", 0, "typed_config"),
		stint:   at(root, "static_resources", "clusters", 0),
		app:     at(root, "static_resources", "clusters", 1),
	}
}

// withPods lists every pod in a cluster of the page.
func (s *setup) withPods(text string) string {
	s.t.Helper()
	line := lineWith(s.t, text, "stint-0")
	var lines string
	for _, address := range s.pods("checks") {
		pod := netip.MustParseAddrPort(address)
		port := func(offset uint16) string { return fmt.Sprint(pod.Port() + offset) }
		lines += strings.NewReplacer("stint-0", pod.Addr().String(), "7070", port(0), "7073", port(3), "7074", port(4)).Replace(line)
	}
	return replace(s.t, text, line, lines)
}

// envoyBootstrap returns the guide's configuration. Three of its choices keep Envoy from failing open:
//   - By default, the circuit breakers allow only 1,024 checks at once.
//   - Without no_traffic_interval, a new Envoy waits 60 s for its second health check, and misses a restart.
//   - There is no short connect_timeout, because a burst of uploads can delay new connections.
func (s *setup) envoyBootstrap() envoyConfig {
	s.t.Helper()
	text := replace(s.t, s.edited(kit.RecipeBlock(s.t, "envoy.md", "yaml", blockBootstrap)), "TOKEN", s.token)
	return parseEnvoy(s.t, s.withPods(text))
}

var envoyTimeouts = regexp.MustCompile(`"((connect_|message_)?timeout)":"[0-9.]+s"`)

func (s *setup) runEnvoy(c envoyConfig) proc.Spec {
	s.t.Helper()
	if s.variant == forGRPC {
		c.app["typed_extension_protocol_options"] = s.envoyBootstrap().stint["typed_extension_protocol_options"]
	}
	if s.variant == withFewConnections {
		c.root["overload_manager"] = object{"resource_monitors": []object{{
			"name": "envoy.resource_monitors.global_downstream_max_connections",
			"typed_config": object{
				"@type":                             "type.googleapis.com/envoy.extensions.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig",
				"max_active_downstream_connections": fewConnections,
			},
		}}}
	}
	appIP, appPort, _ := net.SplitHostPort(s.app.address)
	text := replace(s.t, toJSON(s.t, c.root),
		`{"address":"0.0.0.0","port_value":8080}`, `{"address":"127.0.0.1","port_value":`+s.port()+`}`,
		`{"address":"app","port_value":3000}`, `{"address":"`+appIP+`","port_value":`+appPort+`}`,
		"STRICT_DNS", "STATIC")
	file := filepath.Join(s.dir, "envoy.json")
	kit.WriteFile(s.t, file, envoyTimeouts.ReplaceAllString(text, `"$1":"10s"`))
	return proc.Spec{Name: "envoy", Path: s.path, Args: []string{"--config-path", file, "--concurrency", "1", "--disable-hot-restart", "--log-level", "warning"}}
}

const withRequestBody = "with_request_body: { max_request_bytes: 1048576, allow_partial_message: true, pack_as_bytes: true }"

func envoyOverGRPC(s *setup) proc.Spec {
	c := s.envoyBootstrap()
	if s.variant == forBodies {
		merge(s.t, at(c.manager, "http_filters", 0, "typed_config"), s.advice(withRequestBody))
		// This variant also names its policy.
		at(c.manager, "route_config", "virtual_hosts", 0, "routes", 0)["typed_per_filter_config"] =
			parse(s.t, replace(s.t, s.block("yaml", blockPerRoute), "my-api", "shop"))
	}
	return s.runEnvoy(c)
}

// patientPrefix gives a node longer than its default for Envoy over HTTP.
const patientPrefix = "/v1/auth;timeout_ms=9000"

func envoyOverHTTP(s *setup) proc.Spec {
	c := s.envoyBootstrap()
	filter := parse(s.t, replace(s.t, s.file("envoy-http-filter.yaml"), "/v1/auth", patientPrefix))
	if s.variant == forBodies {
		merge(s.t, at(filter, "typed_config"), s.advice(withRequestBody))
	}
	c.manager["http_filters"].([]any)[0] = filter
	clear(c.stint)
	merge(s.t, c.stint, s.withPods(s.file("envoy-http-cluster.yaml")))
	return s.runEnvoy(c)
}

func envoyRateLimit(s *setup) proc.Spec {
	c := s.envoyBootstrap()
	merge(s.t, c.manager, replace(s.t, s.block("yaml", 1), "domain: edge\n", "domain: edge\n      timeout: 10s\n"))
	return s.runEnvoy(c)
}
