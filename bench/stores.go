package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// A storeRun is one application with one store, and what its turns have measured.
type storeRun struct {
	name    string
	options apps.Options
	// servers are the processes of the store. An application without a limiter has none.
	servers []*proc.Process

	url              string
	app              *proc.Process
	medians, p99s    []time.Duration // of each turn
	appCPU, storeCPU time.Duration
	requests         int
}

// measureStores measures what the frameworks' own limiters add to a request, over one Redis and over Stint.
func measureStores(ctx context.Context, g *proc.Group, dir string, cluster *proc.Cluster, turn time.Duration, rounds int) {
	stores := []storeRun{{name: "none"}}
	if path, err := exec.LookPath("redis-server"); err != nil {
		fmt.Println("Redis is left out: there is no redis-server on the PATH (Debian: apt install redis-server)")
	} else {
		addr := try.Get(proc.FreeAddr())
		host, port, _ := net.SplitHostPort(addr)
		args := []string{"--port", port, "--bind", host, "--save", "", "--appendonly", "no"}
		redis := try.Get(g.Serve(ctx, proc.Spec{Name: "redis", Path: path, Args: args}, addr))
		stores = append(stores, storeRun{name: "Redis", options: apps.Options{Redis: addr}, servers: []*proc.Process{redis}})
	}
	stint := storeRun{name: "Stint", options: apps.Options{Nodes: cluster.Checks(), Timeout: time.Second}}
	for _, n := range cluster.Nodes {
		stint.servers = append(stint.servers, n.Process)
	}
	stores = append(stores, stint)

	const row = "%-18s %-5s %9s %13s %10s %14s %10s\n"
	fmt.Printf(row, "library", "store", "without", "added: median", "added: p99", "added: app CPU", "store CPU")
	for _, app := range apps.Libraries {
		runs := slices.Clone(stores)
		for i := range runs {
			r := &runs[i]
			var err error
			r.url, r.app, err = app.Start(ctx, g, dir, r.options)
			try.To(err)
			medianLatency(ctx, r.url+"/plain", r.servers != nil, turn) // warms up
		}
		for range rounds {
			for i := range runs {
				runs[i].measure(ctx, turn)
			}
		}
		bare := &runs[0]
		ms := func(d time.Duration) string { return fmt.Sprintf("%.2f ms", d.Seconds()*1000) }
		for _, r := range runs[1:] {
			fmt.Printf(row, app.Name, r.name, ms(medianOf(bare.medians)),
				ms(medianDifference(r.medians, bare.medians)), ms(medianDifference(r.p99s, bare.p99s)),
				ms(r.perRequest(r.appCPU)-bare.perRequest(bare.appCPU)), ms(r.perRequest(r.storeCPU)))
		}
		for _, r := range runs {
			try.To(r.app.Stop(10 * time.Second))
		}
	}
}

// measure sends requests one after another for a turn.
func (r *storeRun) measure(ctx context.Context, turn time.Duration) {
	appBefore, storeBefore := r.cpu(ctx)
	all := latencies(ctx, r.url+"/plain", r.servers != nil, turn)
	appAfter, storeAfter := r.cpu(ctx)
	slices.Sort(all)
	r.medians = append(r.medians, medianOf(all))
	r.p99s = append(r.p99s, all[len(all)*99/100])
	r.appCPU += appAfter - appBefore
	r.storeCPU += storeAfter - storeBefore
	r.requests += len(all)
}

// cpu returns the CPU time so far. The application reports its own, because Gunicorn's worker is another process.
func (r *storeRun) cpu(ctx context.Context) (app, store time.Duration) {
	var stats struct {
		Seconds float64 `json:"cpu_seconds"`
	}
	try.To(proc.Call(ctx, http.MethodGet, r.url+"/stats", nil, &stats))
	for _, p := range r.servers {
		store += try.Get(p.CPU())
	}
	return time.Duration(stats.Seconds * float64(time.Second)), store
}

func (r *storeRun) perRequest(total time.Duration) time.Duration {
	return total / time.Duration(r.requests)
}

// medianDifference compares the turns of each round.
func medianDifference(with, without []time.Duration) time.Duration {
	var differences []time.Duration
	for i := range with {
		differences = append(differences, with[i]-without[i])
	}
	return medianOf(differences)
}
