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
		config := replace(s.t, s.block("yaml", 0), "stint:7070/v1/auth", s.services["checks"].Address+"/v1/auth?timeout_ms=9000")
		switch s.variant {
		case asPrinted:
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
		return proc.Spec{Name: "traefik", Path: s.path, Args: append(args, flags...)}
	}
}

// caddy returns the n-th configuration of the page.
func caddy(n int) func(*setup) proc.Spec {
	return func(s *setup) proc.Spec {
		site := s.block("caddyfile", n)
		options := ""
		if s.variant == forGRPC {
			site = replace(s.t, site, "127.0.0.1:3000", s.advice("h2c://127.0.0.1:3000"))
			options = "\tservers {\n\t\tprotocols h1 h2c\n\t}\n" // the test has no TLS
		}
		site = replace(s.t, site,
			"api.example.com {", "http://api.example.com:"+s.port()+" {\n\tbind 127.0.0.1",
			"127.0.0.1:7070 {", strings.Join(s.pods("checks"), " ")+" {\n"+s.advice("lb_try_duration 1s")+"\n"+s.advice("fail_duration 1s"),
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
		"/etc/haproxy/stint.lua", script, "abns@stint", socket, "bind :80", "bind "+s.address, "127.0.0.1:3000", app,
		"timeout connect 250ms", "timeout connect 10s", "timeout server 2s", "timeout server 10s\n    timeout check 10s")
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
