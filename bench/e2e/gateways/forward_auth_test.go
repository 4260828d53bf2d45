//go:build e2e

package gateways

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The recipes for Traefik, Caddy and HAProxy.

func traefik(flags ...string) func(*setup) proc.Spec {
	return func(s *setup) proc.Spec {
		internal := kit.Loopback(kit.FreePorts(s.t, 1)[0])
		config := s.block("yaml", 0)
		server := lineWith(s.t, config, "stint-0:7070")
		config = replace(s.t, config, server, s.eachPod(server, "stint-0:7070", "checks"),
			"127.0.0.1:7069/v1/auth", internal+"/v1/auth?timeout_ms=9000",
			"responseHeaderTimeout: 2s", "responseHeaderTimeout: 15s", "dialTimeout: 2s", "dialTimeout: 10s", "timeout: 2s", "timeout: 10s")
		switch s.variant {
		case asPrinted:
		case withFewConnections: // Traefik can only limit requests in flight
			config = replace(s.t, config, "[no-upgrade,", "[few, no-upgrade,",
				"    no-upgrade:", fmt.Sprintf("    few: { inFlightReq: { amount: %d } }\n    no-upgrade:", fewConnections/8))
		case forGRPC:
			config = replace(s.t, config, "http://app:3000", s.advice("h2c://app:3000"))
		case forBodies:
			const indent = "\n        "
			config = replace(s.t, config, "forwardAuth:", "forwardAuth:"+indent+s.advice("forwardBody: true")+indent+s.advice("maxBodySize: 1048576"))
		}
		file := filepath.Join(s.dir, "dynamic.yaml")
		kit.WriteFile(s.t, file, replace(s.t, config, "app:3000", s.app.address))
		args := []string{
			"--global.checkNewVersion=false", "--global.sendAnonymousUsage=false",
			"--entryPoints.web.address=" + s.address, "--providers.file.filename=" + file,
		}
		args = append(args, strings.Fields(replace(s.t, s.block("text", 0), "127.0.0.1:7069", internal))...)
		return proc.Spec{Name: "traefik", Path: s.path, Args: append(args, flags...)}
	}
}

// caddy returns the n-th configuration of the page.
func caddy(n int) func(*setup) proc.Spec {
	return func(s *setup) proc.Spec {
		site := s.block("caddyfile", n)
		options := ""
		if s.variant == withFewConnections { // Caddy can only limit its connections to upstreams
			site = replace(s.t, site, "transport http {", fmt.Sprint("transport http {\nmax_conns_per_host ", fewConnections/8))
		}
		if s.variant == forGRPC {
			site = replace(s.t, site, "127.0.0.1:3000", s.advice("h2c://127.0.0.1:3000"))
			options = "\tservers {\n\t\tprotocols h1 h2c\n\t}\n" // the test has no TLS
		}
		site = replace(s.t, site,
			"api.example.com {", "http://api.example.com:"+s.port()+" {\n\tbind 127.0.0.1",
			"127.0.0.1:7070 {", strings.Join(s.pods("checks"), " ")+" {",
			"127.0.0.1:3000", s.app.address, "/v1/auth?", "/v1/auth?timeout_ms=9000")
		site = kit.RelaxCaddyTimeouts(site)
		spec := kit.CaddySpec(s.t, s.path, s.dir, site)
		kit.WriteFile(s.t, filepath.Join(s.dir, "Caddyfile"), "{\n\tadmin off\n\tauto_https off\n"+options+"}\n"+site)
		return spec
	}
}

func haproxy(s *setup) proc.Spec {
	socket := fmt.Sprintf("abns@stint-%d-%s", os.Getpid(), unique()) // abstract sockets are shared by the whole machine
	script := filepath.Join(s.dir, "stint.lua")
	kit.WriteFile(s.t, script, replace(s.t, kit.RecipeFile(s.t, "haproxy.lua"), "abns@stint", socket, "/v1/auth?", "/v1/auth?timeout_ms=9000&"))
	site := s.block("haproxy", 0)
	if s.failsClosed {
		check := lineWith(s.t, site, "lua.ask-stint")
		site = replace(s.t, site, check, check+s.block("haproxy", 1))
	}
	app := s.app.address
	if s.variant == forGRPC {
		app += " " + s.advice("proto h2")
	}
	site = replace(s.t, s.haproxyServers(site, "127.0.0.1:7070", "checks"),
		"/etc/haproxy/stint.lua", script, "abns@stint", socket, "127.0.0.1:3000", app, "bind :80", "bind "+s.address,
		"timeout connect 2s", "timeout connect 10s", "timeout server 2s", "timeout server 10s", "timeout check 2s", "timeout check 10s")
	return s.runHAProxy(site)
}

func (s *setup) runHAProxy(site string) proc.Spec {
	s.t.Helper()
	if s.variant == withFewConnections { // the page's two limits keep their ratio
		site = strings.NewReplacer("maxconn 8000", "", "maxconn 3500", fmt.Sprint("maxconn ", fewConnections*3500/8000)).Replace(site)
		site = replace(s.t, site, "frontend api", "frontend api\n    backlog 1024") // so that all clients can connect at once
		site = fmt.Sprintf("global\n    maxconn %d\n%s", fewConnections, site)
	}
	return kit.HaproxySpec(s.t, s.path, s.dir, site)
}

// haproxyServers replaces the server that has the address old with one for each pod.
func (s *setup) haproxyServers(site, old, port string) string {
	s.t.Helper()
	line := lineWith(s.t, site, old)
	_, options, _ := strings.Cut(line, old)
	var servers string
	for i, address := range s.pods(port) {
		servers += fmt.Sprintf("    server pod%d %s%s", i, address, options)
	}
	return replace(s.t, site, line, servers)
}
