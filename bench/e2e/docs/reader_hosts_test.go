//go:build e2e

package docs

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/server"
)

// This file stands in for what a reader has besides a shell: three hosts with systemd, and nginx.

// runOnHosts runs commands on three hosts, each of which is a directory and a loopback address. The last
// command must start the service. runOnHosts returns when the nodes are one cluster.
func (r *reader) runOnHosts(commands string) {
	t := r.t
	t.Helper()
	commands, startsService := strings.CutSuffix(commands, "systemctl enable --now stint\n")
	if !startsService {
		t.Fatalf("the commands for each host are\n%s\nwant them to end by starting the service", commands)
	}
	if strings.Contains(commands, "COMMAND=proxy") {
		r.run(r.startAPI) // the example stands for the reader's own API on each host
	}
	hosts := []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"}
	group := kit.NewGroup(t)
	for i, host := range hosts {
		etc := t.TempDir()
		for command := range strings.Lines(commands) {
			r.run(strings.ReplaceAll(command, "/etc/stint", etc))
		}
		// The hosts share this machine, so none may listen on all interfaces.
		settings := filepath.Join(etc, "stint.yaml")
		kit.WriteFile(t, settings, strings.NewReplacer("/etc/stint", etc, "0.0.0.0", host, `listen: ":`, `listen: "`+host+":").Replace(r.read(settings)))
		name := "host" + strconv.Itoa(i)
		node, err := group.Start(proc.Spec{
			Name: name, Path: kit.Binary, Args: kit.UnitArgs(t, manual.Page(t, "docs/deploy/stint.service"), etc),
			Env: []string{
				"STINT_NAME=" + name, "STINT_ADMIN_BIND=" + host, "STINT_PORT=" + strconv.Itoa(r.port),
				"STINT_DRAIN=0s", "STINT_PATIENCE=5", // the machine may be busy
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(node.Tail(20))
			}
		})
	}
	login := "ops:" + strings.TrimSpace(r.read(filepath.Join(r.shell.dir, "ops.token"))) + "@" // as browsers send it
	for _, host := range hosts {
		kit.AwaitMembers(t, login+kit.HostPort(host, r.port+server.AdminOffset), len(hosts))
		if strings.Contains(commands, "COMMAND=proxy") {
			r.awaitListener(host + ":" + kit.PortOf(r.front))
		}
	}
}

const nginxSite = "docs/integrations/nginx.conf"

// useNginx gives the reader an nginx that includes the files of nginxDir, and the site in the checkout.
func (r *reader) useNginx() {
	t := r.t
	t.Helper()
	program := prereq.Program(t, "nginx", "/usr/sbin/nginx")
	site := filepath.Join(r.checkout, nginxSite)
	if err := os.MkdirAll(filepath.Dir(site), 0o755); err != nil {
		t.Fatal(err)
	}
	kit.WriteFile(t, site, r.localize(manual.Page(t, nginxSite)))
	conf := kit.TempFile(t, "nginx.conf", fmt.Sprintf(`daemon off; master_process off; pid nginx.pid; events {}
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  include %s/*.conf;
}
`, r.nginxDir))

	group := kit.NewGroup(t)
	var nginx *proc.Process
	// A reload does not say when it is complete, so this restarts nginx.
	r.standIns["nginx -s reload"] = func() {
		if nginx != nil {
			if err := nginx.Stop(proc.StopTimeout); err != nil {
				t.Fatal(err)
			}
		}
		var err error
		spec := proc.Spec{Name: "nginx", Path: program, Args: []string{"-e", "stderr", "-p", filepath.Dir(conf), "-c", conf}}
		if nginx, err = group.Serve(t.Context(), spec, r.front); err != nil {
			t.Fatal(err)
		}
	}
}
