//go:build e2e

package gateways

import (
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// nginxSite applies what all configurations for nginx need.
func (s *setup) nginxSite(site string) string {
	s.t.Helper()
	listen := "listen " + s.address
	if s.variant == forGRPC {
		listen += " http2"
		site = replace(s.t, site, "proxy_pass http://127.0.0.1:3000;", "grpc_pass grpc://127.0.0.1:3000;")
	}
	site = replace(s.t, site, "127.0.0.1:3000", s.app.address, "listen 80", listen)
	return strings.NewReplacer(
		"deny_status=403", "deny_status=403&timeout_ms=9000",
		"proxy_connect_timeout 2s", "proxy_connect_timeout 10s", "proxy_read_timeout 2s", "proxy_read_timeout 10s",
	).Replace(site)
}

func (s *setup) runNginx(site string) proc.Spec {
	s.t.Helper()
	spec := kit.NginxSpec(s.t, s.path, s.dir, site)
	if s.variant == withFewConnections {
		s.editNginx("events {}", fmt.Sprintf("events { worker_connections %d; }", fewConnections))
	}
	return spec
}

// editNginx changes the file that runNginx has written.
func (s *setup) editNginx(old, with string) {
	s.t.Helper()
	file := filepath.Join(s.dir, "nginx.conf")
	conf, err := os.ReadFile(file)
	if err != nil {
		s.t.Fatal(err)
	}
	kit.WriteFile(s.t, file, replace(s.t, string(conf), old, with))
}

// nginx runs the guide's configuration. Its error_page names a location, because with a path nginx would
// change a POST into a GET. It has "satisfy all", because under "satisfy any" a request that Stint allows
// would also pass deny and auth_basic.
func nginx(s *setup) proc.Spec {
	s.advice("grpc_pass grpc://127.0.0.1:3000;")
	site := s.block("nginx", 0)
	servers := lineWith(s.t, site, "127.0.0.1:7070 fail_timeout") + lineWith(s.t, site, "127.0.0.1:7070 backup")
	site = replace(s.t, site, servers, s.eachPod(servers, "127.0.0.1:7070", "checks"))
	return s.runNginx(s.nginxSite(site))
}

// deniedAddress is refused by the access control of ingress-nginx. No other client has it.
const deniedAddress = "127.255.0.1"

// ownAccessControl shows that the controller's own 403 does not become a denial of Stint, which invites a retry.
func ownAccessControl(t *testing.T, g *gateway) {
	if !strings.HasPrefix(g.name, "ingress-nginx") {
		return
	}
	c := g.newClient(t)
	c.ip = net.ParseIP(deniedAddress)
	if got := c.send(login()); got.status != http.StatusForbidden {
		t.Errorf("a client on the controller's denylist got %v, want 403", got)
	}
}

// ingressNginx translates the page's annotations as the controller does.
func ingressNginx(withSnippets bool) func(*setup) proc.Spec {
	return func(s *setup) proc.Spec {
		ingress, configMap, _ := strings.Cut(s.block("yaml", 0), "---\n")
		annotations := at(parse(s.t, ingress), "metadata", "annotations")
		if withSnippets {
			merge(s.t, annotations, s.file("ingress-nginx-snippets.yaml"))
		}
		annotation := func(name string) string {
			value, _ := annotations["nginx.ingress.kubernetes.io/"+name].(string)
			return value
		}
		data := at(parse(s.t, configMap), "data")
		var headers string
		for _, name := range slices.Sorted(maps.Keys(data)) {
			headers += fmt.Sprintf("proxy_set_header %q %q;\n", name, data[name])
		}
		site := replace(s.t, testdata(s.t, "ingress-nginx.conf"),
			"SERVER_SNIPPET", annotation("server-snippet"), "CONFIGURATION_SNIPPET", annotation("configuration-snippet"),
			"LOCATION_SNIPPET", parse(s.t, s.block("yaml", 1))["location-snippet"].(string),
			"AUTH_SNIPPET", annotation("auth-snippet"), "AUTH_HEADERS", headers, "AUTH_URL", annotation("auth-url"),
			"DENIED_ADDRESS", deniedAddress,
			"stint.default.svc.cluster.local:7070", s.services["checks"].Address)
		return s.runNginx(s.nginxSite(site))
	}
}
