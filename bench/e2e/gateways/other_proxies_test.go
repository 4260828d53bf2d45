//go:build e2e

package gateways

import (
	"path/filepath"
	"strconv"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The recipes for proxies in front of stint proxy. Those that name one address get its Service.

func nginxBalancer(s *setup) proc.Spec {
	site := s.block("nginx", 0)
	first := lineWith(s.t, site, "10.0.0.1:8080")
	site = replace(s.t, site,
		lineWith(s.t, site, "10.0.0.2:8080"), "", first, s.eachPod(first, "10.0.0.1:8080", "api"),
		"listen 80", "listen "+s.address, "proxy_connect_timeout 1s", "proxy_connect_timeout 10s")
	return s.runNginx(site)
}

func haproxyBalancer(s *setup) proc.Spec {
	site := s.block("haproxy", 0)
	site = replace(s.t, site, lineWith(s.t, site, "10.0.0.2:8080"), "", "bind :80", "bind "+s.address, "timeout connect 1s", "timeout connect 10s",
		"timeout check 2s", "timeout check 4s")
	return s.runHAProxy(s.haproxyServers(site, "10.0.0.1:8080", "api"))
}

func tcpBalancer(s *setup) proc.Spec {
	site := replace(s.t, s.block("haproxy", 1), "bind :80", "bind "+s.address, "timeout check 2s", "timeout check 4s")
	return s.runHAProxy(s.haproxyServers(site, "10.0.0.1:8080", "api"))
}

func apache(s *setup) proc.Spec {
	conf := "ServerName localhost\nServerRoot " + s.dir + "\nPidFile pid\nErrorLog /dev/stderr\nListen " + s.address + "\n"
	for _, module := range []string{"mpm_event", "authz_core", "proxy", "proxy_http"} {
		conf += "LoadModule " + module + "_module /usr/lib/apache2/modules/mod_" + module + ".so\n"
	}
	file := filepath.Join(s.dir, "httpd.conf")
	kit.WriteFile(s.t, file, conf+replace(s.t, s.block("apache", 0), "*:80", "*:"+s.port(), "127.0.0.1:8080", s.services["api"].Address))
	return proc.Spec{Name: "apache2", Path: s.path, Args: []string{"-X", "-f", file}}
}

func lighttpd(s *setup) proc.Spec {
	conf := replace(s.t, s.block("lighttpd", 0), "= 80\n", "= "+s.port()+"\n", "=> 8080", "=> "+kit.PortOf(s.services["api"].Address))
	if s.variant == withFewConnections {
		conf += "server.max-connections = " + strconv.Itoa(fewConnections) + "\n"
	}
	file := filepath.Join(s.dir, "lighttpd.conf")
	kit.WriteFile(s.t, file, conf+"server.bind = \"127.0.0.1\"\nserver.document-root = "+strconv.Quote(s.dir)+"\n")
	return proc.Spec{Name: "lighttpd", Path: s.path, Args: []string{"-D", "-f", file}}
}

func varnish(s *setup) proc.Spec {
	file := filepath.Join(s.dir, "default.vcl")
	kit.WriteFile(s.t, file, replace(s.t, s.file("varnish.vcl"), `"8080"`, strconv.Quote(kit.PortOf(s.services["api"].Address))))
	return proc.Spec{Name: "varnishd", Path: s.path, Args: []string{"-F", "-j", "none", "-n", s.dir, "-f", file, "-a", s.address}}
}
