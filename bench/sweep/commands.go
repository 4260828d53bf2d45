package sweep

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"syscall"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// This file has the works for which someone waits.

const (
	forCommand = time.Second
	forRoute   = 100 * time.Millisecond // the dashboard and Prometheus ask again and again
)

// command is a work whose arguments are separated by spaces.
func command(name, args string) Work {
	return timed("stint "+name, forCommand, func(ctx context.Context, w *world) {
		line := strings.ReplaceAll(name+" "+args, "KEY", apiKeyOf(7))
		w.run(ctx, w.Stint, strings.Fields(line)...)
	})
}

// pythonLoad is the least that a plain program does to load the table: it is the peer of a node's start.
const pythonLoad = `import csv, hashlib
with open("customers.csv", newline="") as f:
    rows = {hashlib.sha256(row[0].encode()).digest(): row[1:] for row in csv.reader(f)}`

func policyCommands() []Work {
	const request = "api.yaml POST /api/v1/chat -H X-User-Id:u7 -H X-Api-Key:KEY -H Content-Type:application/json -d @body.json"
	return []Work{
		command("policy check", "api.yaml"),
		command("policy try", request),
		command("policy explain", request),
		command("policy key", request),
		command("policy test", "api.yaml api.test.yaml"),
		command("policy replay", "api.yaml access.log"),
		command("policy page", "api.yaml"),
		command("policy import", "envoy ratelimit.yaml"),
		timed("Python's csv and SHA-256, for comparison", time.Hour, func(ctx context.Context, w *world) {
			w.run(ctx, "python3", "-c", pythonLoad)
		}),
	}
}

func nodeCommands() []Work {
	return []Work{
		command("check", "account:42 1000000/1h"),
		command("top", "--once"),
		command("rules", ""),
		command("explain", "user=u7"),
		command("usage", ""),
		command("usage --csv", "--since 1h"),
		command("override set", "user=u7 3000000/1h"),
		command("override list", ""),
		command("block", "user=banned0 --for 1h"),
		command("reset", "user=u7"),
		command("customer link", "customer=customer-3"),
		{Name: "the customer page", patience: forRoute, prepare: func(ctx context.Context, w *world) (func() time.Duration, func()) {
			link, _, _ := strings.Cut(w.run(ctx, w.Stint, "customer", "link", "customer=customer-3"), "\n")
			return func() time.Duration { return timeOf(func() { send(ctx, http.MethodGet, link, nil, "") }) }, func() {}
		}},
		command("members", ""),
		command("health", ""),
		command("backup", "-"),
		command("policy push --dry-run", "api.yaml"),
	}
}

func adminRoutes() (works []Work) {
	for _, route := range []string{
		"/v1/top", "/v1/live", "/v1/members", "/v1/steering", "/v1/rules", "/v1/policies",
		"/v1/usage?by=rule&per=minute&since=61m", "/v1/explain?key=user%3Du7", "/metrics", "/readyz",
	} {
		name, _, _ := strings.Cut(route, "?")
		works = append(works, timed("GET "+name, forRoute, func(ctx context.Context, w *world) {
			send(ctx, http.MethodGet, w.node.AdminURL()+route, nil, "")
		}))
	}
	return works
}

func lifeOfANode() []Work {
	return []Work{
		{Name: "SIGHUP with unchanged files, in CPU time", patience: forRoute, prepare: measuring(reload)},
		{Name: "SIGTERM", patience: forCommand, prepare: measuring(func(ctx context.Context, w *world) time.Duration {
			stop, _ := w.restart(ctx)
			return stop
		})},
		{Name: "start with saved state", patience: forCommand, prepare: measuring(func(ctx context.Context, w *world) time.Duration {
			_, start := w.restart(ctx)
			return start
		})},
	}
}

// reload waits until the node is idle, because a reload that changes nothing need not show.
func reload(_ context.Context, w *world) time.Duration {
	before := w.idleCPU()
	try.To(syscall.Kill(w.node.PID(), syscall.SIGHUP))
	return w.idleCPU() - before
}

// idleCPU returns the node's CPU time, once that hardly grows.
func (w *world) idleCPU() time.Duration {
	const period, idle = 300 * time.Millisecond, 20 * time.Millisecond
	last := try.Get(w.node.CPU())
	for range loadTimeout / period {
		time.Sleep(period)
		now := try.Get(w.node.CPU())
		if now-last <= idle {
			return now
		}
		last = now
	}
	try.To(fmt.Errorf("the node is still busy after %v", loadTimeout))
	return 0
}

func (w *world) restart(ctx context.Context) (stop, start time.Duration) {
	began := time.Now()
	try.To(w.node.Stop(proc.StopTimeout))
	stopped := time.Now()
	try.To(w.cluster.Restart(w.node))
	w.awaitNode(ctx)
	return stopped.Sub(began), time.Since(stopped)
}
