//go:build e2e

package kit

import (
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/proc"
)

// These functions wrap a configuration from the manual in what a distribution provides, in a
// temporary directory.

func NginxSpec(t *testing.T, path, dir, site string) proc.Spec {
	t.Helper()
	conf := "daemon off; master_process off; pid nginx.pid; error_log stderr; events {}\nhttp { access_log off;\n"
	for _, of := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		conf += of + "_temp_path " + of + ";\n"
	}
	WriteFile(t, filepath.Join(dir, "nginx.conf"), conf+site+"}\n")
	return proc.Spec{Name: "nginx", Path: path, Args: []string{"-e", "stderr", "-p", dir, "-c", "nginx.conf"}}
}

func CaddySpec(t *testing.T, path, dir, site string) proc.Spec {
	t.Helper()
	WriteFile(t, filepath.Join(dir, "Caddyfile"), "{\n\tadmin off\n\tauto_https off\n}\n"+site)
	return proc.Spec{
		Name: "caddy", Path: path, Args: []string{"run", "--adapter", "caddyfile", "--config", filepath.Join(dir, "Caddyfile")},
		Env: []string{"HOME=" + dir, "XDG_CONFIG_HOME=" + dir, "XDG_DATA_HOME=" + dir},
	}
}

// RelaxCaddyTimeouts raises the timeouts of the guide's configurations. They assume an idle machine,
// and a test's node may stall for longer.
func RelaxCaddyTimeouts(site string) string {
	return strings.ReplaceAll(site, "_timeout 2s", "_timeout 10s")
}

func HaproxySpec(t *testing.T, path, dir, site string) proc.Spec {
	t.Helper()
	WriteFile(t, filepath.Join(dir, "haproxy.cfg"), "defaults\n    timeout connect 1s\n    timeout client 1m\n    timeout server 1m\n\n"+site)
	return proc.Spec{Name: "haproxy", Path: path, Args: []string{"-db", "-f", filepath.Join(dir, "haproxy.cfg")}}
}

// StartProxy runs `stint proxy` in front of an API until the test ends. It returns the address for
// clients, and the node.
func StartProxy(t *testing.T, api string, args ...string) (address string, node *proc.Node) {
	t.Helper()
	ports, err := proc.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	listen, err := proc.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	address = Loopback(listen)
	args = append([]string{"proxy", api, "--listen", address, "--port", strconv.Itoa(ports[0])}, args...)
	p, err := NewGroup(t).Start(proc.Spec{Name: "proxy", Path: Binary, Args: args})
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range []string{address, Loopback(ports[0])} {
		if err := p.Listening(t.Context(), a); err != nil {
			t.Fatal(err, p.Tail(20))
		}
	}
	return address, &proc.Node{Process: p, Name: "proxy", Host: "127.0.0.1", Port: ports[0]}
}
