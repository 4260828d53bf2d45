package sweep

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// A world is an input of one size, and a node that has loaded it. The node is a proxy with every port open.
type world struct {
	*Config
	size    size
	dir     string
	cluster *proc.Cluster
	node    *proc.Node
	proxy   string // its address
	backend *fasthttp.Server
}

// loadTimeout is how long a node may take to load the largest input.
const loadTimeout = 3 * time.Minute

func newWorld(ctx context.Context, c *Config, name string, s size) *world {
	w := &world{Config: c, size: s, dir: filepath.Join(c.Group.Dir, name), proxy: try.Get(proc.FreeAddr())}
	s.write(w.dir)
	if c.Frameworks != nil {
		try.To(c.Frameworks.Install(ctx, w.appsDir()))
	}
	args := []string{"http://" + w.startBackend(), "--listen", w.proxy, "--grpc", "--resp"}
	args = append(args, "--policy", filepath.Join(w.dir, "api.yaml"), "--data", filepath.Join(w.dir, "data"))
	secret := filepath.Join(w.dir, "secret")
	try.To(os.WriteFile(secret, []byte(rand.Text()+rand.Text()), 0o600))
	args = append(args, "--secret-file", secret, "--customer-pages", "http://"+w.proxy)
	w.cluster = try.Get(c.Group.LaunchCluster(proc.ClusterConfig{Binary: c.Stint, Nodes: 1, Proxy: true, Args: args}))
	w.node = w.cluster.Nodes[0]
	w.awaitNode(ctx)
	w.countCallers(ctx)
	w.setOverrides(ctx)
	return w
}

func (w *world) awaitNode(ctx context.Context) {
	err := w.cluster.AgreeWithin(ctx, loadTimeout)
	require(err == nil, "%w\n%s", err, w.node.Tail(5))
}

func (w *world) appsDir() string { return filepath.Join(w.dir, "apps") }

func (w *world) startBackend() (addr string) {
	w.backend = &fasthttp.Server{Handler: func(c *fasthttp.RequestCtx) { c.SetBodyString("{}") }}
	listener := try.Get(net.Listen("tcp", "127.0.0.1:0"))
	go func() { _ = w.backend.Serve(listener) }() // a failure shows in the requests
	return listener.Addr().String()
}

func (w *world) close() {
	w.cluster.Kill()
	_ = w.backend.Shutdown()
}

// countCallers gives about every caller counters and usage.
func (w *world) countCallers(ctx context.Context) {
	const requestsPerCaller, batch = 2, 250
	for range w.size.callers * requestsPerCaller / batch {
		requests := make([]request, batch)
		for i := range requests {
			requests[i] = w.size.nextRequest()
		}
		w.check(ctx, requests...)
	}
}

// setOverrides overrides the limits of some callers, and blocks as many that send nothing.
func (w *world) setOverrides(ctx context.Context) {
	for n := range w.size.overrides / 2 {
		override := map[string]any{"key": fmt.Sprint("user=u", n), "limits": []string{"2000000/1h"}, "reason": "a contract"}
		try.To(proc.Call(ctx, http.MethodPut, w.node.AdminURL()+"/v1/overrides", override, nil))
		block := map[string]any{"key": fmt.Sprint("user=banned", n), "reason": "abuse"}
		try.To(proc.Call(ctx, http.MethodPut, w.node.AdminURL()+"/v1/blocks", block, nil))
	}
}

// run runs a program beside the input files, with the node as the one that commands call.
func (w *world) run(ctx context.Context, program string, args ...string) (output string) {
	command := exec.CommandContext(ctx, program, args...)
	command.Dir = w.dir
	command.Env = append(os.Environ(), "STINT_ADMIN="+w.node.Admin(), "STINT_ADDR="+w.node.Checks())
	var diagnostics strings.Builder
	command.Stderr = &diagnostics
	printed, err := command.Output()
	require(err == nil, "%w: %.300s", err, strings.TrimSpace(diagnostics.String()))
	return string(printed)
}
