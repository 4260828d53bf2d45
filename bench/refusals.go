package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/refusal"
	"github.com/stint-limiter/stint/bench/try"
)

// refusalsCommand floods each integration with hostile bodies, and measures what a refusal costs.
func refusalsCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	stint := stintFlag(f)
	flood := f.Duration("flood", 5*time.Second, "how long to flood each integration")
	turn := f.Duration("turn", time.Second, "how long to measure each kind of request in a round")
	rounds := f.Int("rounds", 3, "how many `turns` each kind of request has")
	parse(f, args, 0)
	usageErrorIf(min(*flood, *turn) < 100*time.Millisecond, "--flood and --turn are at least 100ms")
	usageErrorIf(*rounds < 1, "--rounds is at least 1")
	g, binary := setUp(ctx, *stint)
	defer try.Finally(g.Close)

	backend := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer backend.Close()
	file, api := filepath.Join(g.Dir, "login.yaml"), try.Get(proc.FreeAddr())
	try.To(os.WriteFile(file, []byte(refusal.Policy), 0o644))
	flags := []string{"--backend", backend.URL, "--listen", api, "--policy", file, "--grpc"}
	node := try.Get(g.StartCluster(ctx, proc.ClusterConfig{Binary: binary, Nodes: 1, Proxy: true, Args: flags})).Nodes[0]
	try.To(node.Listening(ctx, api))
	integrations := refusal.Integrations(node, api)
	try.To(refusal.Prepare(ctx, node, integrations[0]))

	fmt.Printf("%-14s %-23s %12s %9s\n", "integration", "request", "CPU", "of plain")
	for _, through := range integrations {
		printRefusalCosts(ctx, node, through, *rounds, *turn)
	}
	fmt.Println()
	var failures []error
	for _, through := range integrations {
		result := refusal.Flood(ctx, through, *flood)
		through.Close()
		fmt.Printf("%-14s other callers: %v; hostile callers: %v\n", through.Name, result.Others, result.Hostile)
		if err := result.Err(); err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", through.Name, err))
		}
	}
	try.To(ctx.Err())
	try.To(errors.Join(failures...))
}

// printRefusalCosts measures each kind of request in turn, and prints the medians.
func printRefusalCosts(ctx context.Context, node *proc.Node, through refusal.Integration, rounds int, turn time.Duration) {
	type kind struct {
		name, caller string
		body         refusal.Body
		costs        []time.Duration
	}
	kinds := []*kind{{name: "allowed, plain"}}
	for _, body := range refusal.Bodies() {
		kinds = append(kinds,
			&kind{name: "blocked, " + body.Name, caller: refusal.Blocked, body: body},
			&kind{name: "over limit, " + body.Name, caller: refusal.OverLimit, body: body})
	}
	for range rounds {
		for _, k := range kinds {
			k.costs = append(k.costs, try.Get(refusal.Cost(ctx, node, through, k.caller, k.body, turn)))
		}
	}
	median := func(k *kind) time.Duration { return slices.Sorted(slices.Values(k.costs))[rounds/2] }
	for _, k := range kinds {
		fmt.Printf("%-14s %-23s %9d µs %9.1f\n",
			through.Name, k.name, median(k).Microseconds(), float64(median(k))/float64(median(kinds[0])))
	}
}
