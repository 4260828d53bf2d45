// Package proxies runs stint proxy, Caddy and nginx as they are deployed: the clients, the proxy and the
// backend are on three hosts, which are network namespaces. Loopback would hide what connections cost,
// because Linux reuses its ports at once only there.
package proxies

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bench/fault"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// The hosts of a Site. This process is the clients' host.
const (
	ProxyHost = iota
	BackendHost
	hosts
)

// ErrNotInstalled means that a proxy's program is missing.
var ErrNotInstalled = errors.New("it is not installed")

// A Site is a network with an API. It is not safe for concurrent use, except for its counters.
type Site struct {
	*fault.Net
	// API is the address of the backend. Connections and Requests count what it has received.
	API                   string
	Connections, Requests atomic.Int64

	group    *proc.Group
	listener net.Listener
	started  int // proxies
}

// A Proxy is one of the compared programs.
type Proxy struct {
	*proc.Process
	Address string
	Admin   string // empty unless it is Stint
}

// NewSite starts the API. The error wraps fault.ErrNoNet if this machine has no namespaces.
func NewSite(ctx context.Context) (s *Site, err error) {
	s = new(Site)
	defer func() {
		if err != nil {
			_ = s.Close()
		}
	}()
	defer try.Return(&err)
	s.group = try.Get(proc.NewGroup())
	s.Net = try.Get(fault.NewNet(ctx, hosts))
	s.listener = try.Get(s.Listen(ctx, BackendHost))
	s.API = s.listener.Addr().String()
	response := []byte(`{"items":[{"id":1,"name":"one"},{"id":2,"name":"two"},{"id":3,"name":"three"}],"next":null}` + "\n")
	api := &fasthttp.Server{
		NoDefaultServerHeader: true,
		Handler: func(c *fasthttp.RequestCtx) {
			if c.ConnRequestNum() == 1 {
				s.Connections.Add(1)
			}
			s.Requests.Add(1)
			c.SetContentType("application/json")
			c.Response.SetBodyRaw(response)
		},
	}
	go func() { _ = api.Serve(s.listener) }() // it returns when the site is closed
	return s, nil
}

// Close stops the proxies and removes the network.
func (s *Site) Close() (err error) {
	if s.group != nil {
		err = s.group.Close()
	}
	if s.listener != nil {
		err = errors.Join(err, s.listener.Close())
	}
	if s.Net != nil {
		err = errors.Join(err, s.Net.Close())
	}
	return err
}

// nextPort returns the first of ten free ports on the proxies' host.
func (s *Site) nextPort() int {
	s.started++
	return 8000 + 10*s.started
}

func (s *Site) addressOf(port int) string { return fmt.Sprint(s.Hosts[ProxyHost].IP, ":", port) }

func (s *Site) writeFile(name, text string) string {
	path := filepath.Join(s.group.Dir, name)
	try.To(os.WriteFile(path, []byte(text), 0o600))
	return path
}

const policy = `name: api
client_ip: { trusted_proxies: [] }
attributes: { api_key: { header: X-Api-Key } }
key: [api_key]
rules:
  all: { limits: 100000000/1h }
`

// StartStint starts a node with one rule, whose limit is never reached.
func (s *Site) StartStint(ctx context.Context, binary string, flags ...string) (p *Proxy, err error) {
	defer try.Return(&err)
	host := s.ClusterHosts()[ProxyHost]
	host.Port = s.nextPort()
	address := s.addressOf(host.Port + 9)
	flags = append(flags, "--listen", address, "--policy", s.writeFile("api.yaml", policy))
	config := proc.ClusterConfig{Binary: binary, Nodes: 1, Proxy: true, Hosts: []proc.Host{host}, Args: flags}
	node := try.Get(s.group.StartCluster(ctx, config)).Nodes[0]
	return &Proxy{node.Process, address, node.Admin()}, node.Listening(ctx, address)
}

// StartCaddy starts Caddy with its defaults and without limits.
func (s *Site) StartCaddy(ctx context.Context) (p *Proxy, err error) {
	defer try.Return(&err)
	port := s.nextPort()
	file := s.writeFile("Caddyfile", fmt.Sprintf("{\n\tadmin off\n}\nhttp://:%d {\n\treverse_proxy %s\n}\n", port, s.API))
	return s.start(ctx, port, "caddy", "run", "--config", file, "--adapter", "caddyfile")
}

// StartNginx starts nginx as one process, with connections to the API that are kept, and without limits.
func (s *Site) StartNginx(ctx context.Context) (p *Proxy, err error) {
	defer try.Return(&err)
	port := s.nextPort()
	conf := fmt.Sprintf(`daemon off; master_process off; pid nginx.pid; error_log stderr;
events { worker_connections 4096; }
http { access_log off; client_body_buffer_size 64k;
upstream api { server %s; keepalive 256; }
server { listen %d; location / { proxy_pass http://api; proxy_http_version 1.1; proxy_set_header Connection ""; } }
`, s.API, port)
	for _, of := range []string{"client_body", "proxy", "fastcgi", "uwsgi", "scgi"} {
		conf += of + "_temp_path " + of + ";\n"
	}
	return s.start(ctx, port, "nginx", "-e", "stderr", "-p", s.group.Dir, "-c", s.writeFile("nginx.conf", conf+"}\n"))
}

func (s *Site) start(ctx context.Context, port int, program string, args ...string) (*Proxy, error) {
	path, err := exec.LookPath(program)
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/" + program)
	}
	if err != nil {
		return nil, fmt.Errorf("start %s: %w (Debian: apt install %[1]s)", program, ErrNotInstalled)
	}
	args = append([]string{"netns", "exec", s.Hosts[ProxyHost].Namespace, path}, args...)
	process, err := s.group.Serve(ctx, proc.Spec{Name: program, Path: "ip", Args: args, Env: []string{"HOME=" + s.group.Dir}}, s.addressOf(port))
	return &Proxy{Process: process, Address: s.addressOf(port)}, err
}

// PortsInTimeWait returns how many ports of the proxies' host are kept by closed connections to the API.
func (s *Site) PortsInTimeWait(ctx context.Context) (int, error) {
	out, err := exec.CommandContext(ctx, "ip", "netns", "exec", s.Hosts[ProxyHost].Namespace, "ss", "-Htn", "state", "time-wait", "dst", s.API).Output()
	if err != nil {
		return 0, fmt.Errorf("list the sockets in TIME_WAIT: %w", err)
	}
	return strings.Count(string(out), "\n"), nil
}
