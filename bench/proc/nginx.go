package proc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/stint-limiter/stint/bench/try"
)

var ErrNoNginx = errors.New("no nginx on the PATH (Debian: apt install nginx)")

// StartNginx starts nginx in front of api with the configuration of docs/guides/nginx.md,
// which edit may change. nginx calls the given nodes. StartNginx returns the address that nginx
// listens on.
//
// nginx runs as a single process, so that its CPU time is easy to read. That does not change its
// cost per request.
func (g *Group) StartNginx(
	ctx context.Context, name, api string, nodes []string, edit func(site string) string,
) (p *Process, addr string, err error) {
	defer try.Return(&err)
	addr = try.Get(FreeAddr())
	page := string(try.Get(os.ReadFile(filepath.Join(try.Get(ModuleRoot(ctx)), "docs", "guides", "nginx.md"))))
	_, site, _ := strings.Cut(page, "```nginx\n")
	site, _, _ = strings.Cut(site, "```")
	const primary, backup = " fail_timeout=10s;", " backup max_fails=0;"
	for old, address := range map[string]string{
		"listen 80;": "listen " + addr + ";", "127.0.0.1:3000": api,
		"127.0.0.1:7070" + primary: strings.Join(nodes, primary+" server ") + primary,
		"127.0.0.1:7070" + backup:  strings.Join(nodes, backup+" server ") + backup,
	} {
		if !strings.Contains(site, old) {
			return nil, "", fmt.Errorf("configure nginx: docs/guides/nginx.md has no %q", old)
		}
		site = strings.ReplaceAll(site, old, address)
	}
	p, err = g.ServeNginx(ctx, name, addr, 4096, edit(site))
	return p, addr, err
}

// ServeNginx starts nginx with room for so many connections. site is the content of its http block,
// and listens on addr.
func (g *Group) ServeNginx(ctx context.Context, name, addr string, connections int, site string) (p *Process, err error) {
	defer try.Return(&err)
	path, err := exec.LookPath("nginx")
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/nginx")
		if err != nil { // which is not on the PATH of every user
			return nil, ErrNoNginx
		}
	}
	conf := "daemon off; master_process off; pid nginx.pid; error_log stderr;\n" +
		fmt.Sprintf("events { worker_connections %d; }\nhttp { access_log off;\n", connections)
	for _, of := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		conf += of + "_temp_path " + of + ";\n"
	}
	dir := filepath.Join(g.Dir, name+".d")
	try.To(os.MkdirAll(dir, 0o700))
	try.To(os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(conf+site+"}\n"), 0o600))
	return g.Serve(ctx, Spec{Name: name, Path: path, Args: []string{"-e", "stderr", "-p", dir, "-c", "nginx.conf"}}, addr)
}
