package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/proxies"
	"github.com/stint-limiter/stint/bench/try"
)

// A comparedProxy is a proxy and its turns under one workload.
type comparedProxy struct {
	name string
	*proxies.Proxy
	cpu, rate          []float64 // of each turn, in µs per request and in requests per second
	requests, failures int
	connections        int64 // to the backend
}

// proxyCommand measures stint proxy, Caddy and nginx in turn, away from loopback.
func proxyCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	stint := stintFlag(f)
	other := f.String("other", "", "a second `binary` of stint to compare")
	only := f.String("only", "", "the `names` of the workloads to run, separated by commas")
	alone := f.Bool("alone", false, "leave out Caddy and nginx")
	rounds := f.Int("rounds", 3, "how many `turns` each proxy gets")
	turn := f.Duration("turn", 2*time.Second, "the `duration` of a turn")
	// A node returns its heap to the system while the others have their turns, and must fault it in again.
	warmUp := f.Int("warm-up", 300, "how many `requests` each client sends before a turn")
	parse(f, args, 0)
	usageErrorIf(*rounds < 1 || *turn <= 0, "--rounds and --turn must be positive")
	workloads := selectWorkloads(*only)
	g, binary := setUp(ctx, *stint)
	defer try.Finally(g.Close)
	site := try.Get(proxies.NewSite(ctx))
	defer try.Finally(site.Close)

	var all []comparedProxy
	add := func(name string, start func(context.Context) (*proxies.Proxy, error)) {
		p, err := start(ctx)
		if errors.Is(err, proxies.ErrNotInstalled) {
			fmt.Println("skipped:", err)
			return
		}
		all = append(all, comparedProxy{name: name, Proxy: try.Get(p, err)})
	}
	startStint := func(binary string) func(context.Context) (*proxies.Proxy, error) {
		return func(ctx context.Context) (*proxies.Proxy, error) {
			return site.StartStint(ctx, binary, "--backend", site.API)
		}
	}
	if !*alone {
		add("caddy", site.StartCaddy)
		add("nginx", site.StartNginx)
	}
	add("stint", startStint(binary))
	fmt.Fprintf(os.Stderr, "profiles are at http://%s/debug/pprof/\n", all[len(all)-1].Admin)
	if *other != "" {
		add("other", startStint(*other))
	}

	fmt.Printf("%-13s %-6s %11s %12s %9s %9s %7s %20s\n",
		"workload", "proxy", "requests/s", "CPU/request", "to "+all[0].name, "requests", "errors", "backend connections")
	for _, w := range workloads {
		compared := slices.Clone(all)
		for round := range *rounds {
			for i := range compared {
				fmt.Fprintf(os.Stderr, "%s, round %d of %d\r", w.Name, round+1, *rounds)
				compared[i].takeTurn(ctx, site, &w, *warmUp, *turn)
			}
		}
		for i := range compared {
			compared[i].print(w.Name, &compared[0])
		}
	}
}

func selectWorkloads(only string) (selected []proxies.Workload) {
	all := proxies.Workloads()
	if only == "" {
		return all
	}
	var names []string
	for _, w := range all {
		names = append(names, w.Name)
	}
	for name := range strings.SplitSeq(only, ",") {
		usageErrorIf(!slices.Contains(names, name), "--only %s: want some of %s", name, strings.Join(names, ", "))
		selected = append(selected, all[slices.Index(names, name)])
	}
	return selected
}

func (p *comparedProxy) takeTurn(ctx context.Context, site *proxies.Site, w *proxies.Workload, warmUp int, turn time.Duration) {
	connections := site.Connections.Load()
	warm := w.Send(ctx, p.Address, warmUp)
	sending, cancel := context.WithTimeout(ctx, turn)
	defer cancel()
	cpu, began := try.Get(p.CPU()), time.Now()
	result := w.Send(sending, p.Address, math.MaxInt)
	try.To(ctx.Err())
	p.cpu = append(p.cpu, float64((try.Get(p.CPU())-cpu).Microseconds())/float64(result.OK+result.Failed))
	p.rate = append(p.rate, float64(result.OK)/time.Since(began).Seconds())
	if err := cmp.Or(warm.FirstError, result.FirstError); err != nil && p.failures == 0 {
		fmt.Fprintf(os.Stderr, "the first error of %s under %s: %v\n", p.name, w.Name, err)
	}
	p.requests += warm.OK + warm.Failed + result.OK + result.Failed
	p.failures += warm.Failed + result.Failed
	p.connections += site.Connections.Load() - connections
}

// print writes the medians of the turns. Each ratio compares two turns of the same round.
func (p *comparedProxy) print(workload string, baseline *comparedProxy) {
	ratios := make([]float64, len(p.cpu))
	for round := range ratios {
		ratios[round] = p.cpu[round] / baseline.cpu[round]
	}
	middle := func(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
	fmt.Printf("%-13s %-6s %11.0f %9.0f µs %9.2f %9d %7d %20d\n",
		workload, p.name, middle(p.rate), middle(p.cpu), middle(ratios), p.requests, p.failures, p.connections)
}
