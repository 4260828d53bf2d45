package sweep

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file sends requests through the client packages. Their times include the application's.

const inFramework = "a request to an application in "

func needsFrameworks(w Work) bool { return strings.HasPrefix(w.Name, inFramework) }

func packages() []Work {
	works := []Work{perRequest("a check with the Go client", goClient), perRequest("a request through the Go middleware", goMiddleware)}
	for _, app := range []apps.App{apps.Express, apps.Fastify, apps.Hono, apps.Flask, apps.Django, apps.FastAPI} {
		works = append(works, perRequest(inFramework+app.Name, func(ctx context.Context, w *world) path { return application(ctx, w, app) }))
	}
	return works
}

// clientTimeout is long, so that no check fails open on a busy machine.
const clientTimeout = 5 * time.Second

func (w *world) newClient() *client.Client {
	return try.Get(client.New(client.Config{Addrs: w.cluster.Checks(), Timeout: clientTimeout}))
}

func goClient(ctx context.Context, w *world) path {
	nodes := w.newClient()
	send := func(r request) {
		decision := try.Get(nodes.Allow(ctx, "account:"+r.user, "1000000/1h"))
		require(decision.Allowed, "the Go client decided %+v", decision)
	}
	return path{send: send, otherCPU: proc.OwnCPU, free: func() { nodes.Close() }}
}

func goMiddleware(ctx context.Context, w *world) path {
	policies, problems := policy.Load(time.Now(), filepath.Join(w.dir, "api.yaml"))
	require(len(policies) == 1, "load the policy: %v", problems)
	nodes := w.newClient()
	api := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body) })
	server := httptest.NewServer(middleware.New(nodes, policies...)(api))
	free := func() {
		server.Close()
		nodes.Close()
	}
	return path{send: func(r request) { sendToAPI(ctx, server.URL, r) }, otherCPU: proc.OwnCPU, free: free}
}

func application(ctx context.Context, w *world, app apps.App) path {
	url, process, err := app.Start(ctx, w.Group, w.appsDir(), apps.Options{Nodes: w.cluster.Checks(), Timeout: clientTimeout})
	try.To(err)
	return path{
		send:     func(r request) { sendToAPI(ctx, url, r) },
		otherCPU: func() time.Duration { return try.Get(process.CPUWithChildren()) },
		free:     func() { _ = process.Stop(proc.StopTimeout) },
	}
}
