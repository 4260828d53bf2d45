package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/report"
	"github.com/stint-limiter/stint/bench/try"
)

const (
	queueSlots   = 4
	queueWorkers = 24
	queueWork    = 10 * time.Millisecond
	// queueTarget is the part of the throughput without a queue that must remain with one.
	queueTarget = 0.9
)

// queueCommand measures what a queue costs a concurrency limit in throughput.
func queueCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	stint := stintFlag(f)
	turn := f.Duration("turn", 2*time.Second, "how long to measure each number of workers in a round")
	rounds := f.Int("rounds", 5, "how many `turns` each number of workers has")
	parse(f, args, 0)
	usageErrorIf(*turn < 100*time.Millisecond, "--turn is at least 100ms")
	usageErrorIf(*rounds < 1, "--rounds is at least 1")
	g, binary := setUp(ctx, *stint)
	defer try.Finally(g.Close)

	var backend slowBackend
	server := httptest.NewServer(&backend)
	defer server.Close()
	file := filepath.Join(g.Dir, "queue.yaml")
	policy := fmt.Sprintf("name: api\nrules:\n  backend: { key: everyone, limits: %d concurrent max=1m, delay: 10s }\n", queueSlots)
	try.To(os.WriteFile(file, []byte(policy), 0o644))

	sizes := []int{1, 3}
	progress := report.NewProgress(os.Stderr, time.Duration(2*len(sizes)**rounds)**turn)
	defer progress.Close()
	rows := []string{fmt.Sprintf("%-6s %10d workers %10d workers %8s %13s", "nodes", queueSlots, queueWorkers, "ratio", "peak at once")}
	var failures []error
	for _, nodes := range sizes {
		cluster, proxies := startProxies(ctx, g, binary, nodes, "--backend", server.URL, "--policy", file)
		var few, many, ratios []float64
		for round := range *rounds {
			progress.Step(2**turn, "%d nodes, round %d of %d", nodes, round+1, *rounds)
			few = append(few, try.Get(closedLoopRate(ctx, proxies, queueSlots, *turn)))
			many = append(many, try.Get(closedLoopRate(ctx, proxies, queueWorkers, *turn)))
			ratios = append(ratios, many[round]/few[round])
		}
		cluster.Kill()
		ratio, peak := middleOf(ratios), backend.takePeak()
		rows = append(rows, fmt.Sprintf("%-6d %16.0f/s %16.0f/s %7.0f%% %13d", nodes, middleOf(few), middleOf(many), 100*ratio, peak))
		if ratio < queueTarget || peak > queueSlots {
			failures = append(failures, fmt.Errorf("%d nodes: %.0f%% of the throughput and %d requests at once, want at least %.0f%% and at most %d",
				nodes, 100*ratio, peak, 100*queueTarget, queueSlots))
		}
	}
	progress.Close()
	fmt.Println(report.New(ctx, commandLine(f, args), 0, 0).Heading())
	for _, row := range rows {
		fmt.Println(row)
	}
	try.To(errors.Join(failures...))
}

// startProxies starts a cluster of `stint proxy`, and returns the addresses of their APIs.
func startProxies(ctx context.Context, g *proc.Group, binary string, nodes int, flags ...string) (*proc.Cluster, []string) {
	var addrs []string
	listen := func(string) []string {
		addrs = append(addrs, try.Get(proc.FreeAddr()))
		return []string{"--listen", addrs[len(addrs)-1]}
	}
	cluster := try.Get(g.StartCluster(ctx, proc.ClusterConfig{Binary: binary, Nodes: nodes, Proxy: true, Args: flags, ArgsOf: listen}))
	for i, n := range cluster.Nodes {
		try.To(n.Listening(ctx, addrs[i]))
	}
	return cluster, addrs
}

// closedLoopRate returns the requests per second of workers that each send one after another. Each worker
// goes round the proxies, so that any number of workers loads them alike.
func closedLoopRate(ctx context.Context, proxies []string, workers int, duration time.Duration) (float64, error) {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: workers}, Timeout: 20 * time.Second}
	defer client.CloseIdleConnections()
	var responses atomic.Int64
	var all sync.WaitGroup
	errs, began := make([]error, workers), time.Now()
	for w := range workers {
		all.Go(func() {
			for i := w; errs[w] == nil && time.Since(began) < duration; i++ {
				errs[w] = getOK(ctx, client, "http://"+proxies[i%len(proxies)])
				responses.Add(1)
			}
		})
	}
	all.Wait()
	return float64(responses.Load()) / time.Since(began).Seconds(), cmp.Or(errs...)
}

func getOK(ctx context.Context, client *http.Client, url string) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	response, err := client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("GET %s: %s, want every request allowed", url, response.Status)
	}
	_, err = io.Copy(io.Discard, response.Body)
	return err
}

// A slowBackend takes queueWork for each request, and notes how many it has at once.
type slowBackend struct {
	mu            sync.Mutex
	running, peak int
}

func (b *slowBackend) ServeHTTP(http.ResponseWriter, *http.Request) {
	b.add(1)
	time.Sleep(queueWork)
	b.add(-1)
}

func (b *slowBackend) add(requests int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running += requests
	b.peak = max(b.peak, b.running)
}

func (b *slowBackend) takePeak() (peak int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	peak, b.peak = b.peak, 0
	return peak
}

func middleOf(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
