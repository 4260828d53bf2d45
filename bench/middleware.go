package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// middlewarePolicy has a rule whose cost is final at /v1/begin, and one that needs /v1/end too.
const middlewarePolicy = `name: api
client_ip: { trusted_proxies: [127.0.0.1] }
attributes: { user: { header: X-User-Id } }
key: [user]
rules:
  plain:   { match: GET /plain, limits: 1000000/1h }
  settled: { match: GET /settled, limits: 1000000/1h, cost: { default: 10, answer: { header: X-Cost } } }
`

// appUsers is how many users send the requests.
const appUsers = 1000

var appClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: contestConnections}}

// middlewareCommand measures what the middleware adds to a request.
func middlewareCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	stint := stintFlag(f)
	turn := f.Duration("turn", 500*time.Millisecond, "how long to measure each kind of request in a round")
	rounds := f.Int("rounds", 7, "how many `turns` each kind of request has")
	only := f.String("only", "", "only compare the limiters of these `frameworks`, such as Express,Go")
	goBaseline := f.String("go-baseline", "", "also run the Go middleware of this `commit` with the policy")
	parse(f, args, 0)
	chosen := chooseContests(*only)
	usageErrorIf(*turn < 100*time.Millisecond, "--turn is at least 100ms")
	usageErrorIf(*rounds < 1, "--rounds is at least 1")
	try.To(apps.Missing())
	frameworks := try.Get(apps.FetchFrameworks(ctx))
	fmt.Println(frameworks.Versions)
	g, binary := setUp(ctx, *stint)
	defer try.Finally(g.Close)

	dir := filepath.Join(g.Dir, "apps")
	file := filepath.Join(dir, "api.yaml")
	try.To(frameworks.Install(ctx, dir))
	try.To(os.WriteFile(file, []byte(middlewarePolicy), 0o644))
	cluster := try.Get(g.StartCluster(ctx, proc.ClusterConfig{Binary: binary, Nodes: 3, Args: []string{"--policy", file}}))

	(&contests{group: g, dir: dir, cluster: cluster, turn: *turn, rounds: *rounds, goBaseline: *goBaseline}).run(ctx, chosen)
	if *only != "" {
		return
	}
	fmt.Printf("\n%-9s %-11s %9s %22s %22s\n", "framework", "middleware", "without", "added: final cost", "added: settled cost")
	for _, app := range apps.All {
		bare, bareProcess, err := app.Start(ctx, g, dir, apps.Options{})
		try.To(err)
		limited, limitedProcess, err := app.Start(ctx, g, dir, apps.Options{Nodes: cluster.Checks(), Timeout: time.Second})
		try.To(err)
		var base, plain, settled []time.Duration
		for range *rounds {
			without := medianLatency(ctx, bare+"/plain?cost=3", false, *turn)
			base = append(base, without)
			plain = append(plain, medianLatency(ctx, limited+"/plain?cost=3", true, *turn)-without)
			settled = append(settled, medianLatency(ctx, limited+"/settled?cost=3", true, *turn)-without)
		}
		added := func(all []time.Duration) string {
			return fmt.Sprintf("%.2f ms (%.1f×)", medianOf(all).Seconds()*1000, 1+float64(medianOf(all))/float64(medianOf(base)))
		}
		fmt.Printf("%-9s %-11s %6.2f ms %22s %22s\n", app.Name, app.Middleware, medianOf(base).Seconds()*1000, added(plain), added(settled))
		try.To(bareProcess.Stop(10 * time.Second))
		try.To(limitedProcess.Stop(10 * time.Second))
	}
	measureOutage(ctx, g, dir, cluster)
}

// chooseContests takes names with commas between them, or "" for all.
func chooseContests(names string) (chosen []apps.Contest) {
	if names == "" {
		return apps.Contests
	}
	for name := range strings.SplitSeq(names, ",") {
		at := slices.IndexFunc(apps.Contests, func(c apps.Contest) bool { return strings.EqualFold(c.Name, name) })
		usageErrorIf(at < 0, "--only takes Express, Fastify, FastAPI, Flask and Go")
		chosen = append(chosen, apps.Contests[at])
	}
	return chosen
}

// measureOutage freezes all nodes, and measures what that costs a blocking worker once it has noticed.
func measureOutage(ctx context.Context, g *proc.Group, dir string, cluster *proc.Cluster) {
	const period, requests = 5 * time.Second, 500
	bare, _, err := apps.Flask.Start(ctx, g, dir, apps.Options{})
	try.To(err)
	limited, _, err := apps.Flask.Start(ctx, g, dir, apps.Options{Nodes: cluster.Checks(), Timeout: time.Second})
	try.To(err)
	for _, n := range cluster.Nodes {
		try.To(n.Pause())
		defer try.Finally(n.Resume)
	}
	medianLatency(ctx, limited+"/plain", false, period)
	var added, slowest time.Duration
	began := time.Now()
	for i := range requests {
		time.Sleep(time.Until(began.Add(period / requests * time.Duration(i))))
		took := latencyOf(ctx, limited+"/plain", false, i)
		added, slowest = added+took-latencyOf(ctx, bare+"/plain", false, i), max(slowest, took)
	}
	fmt.Printf("\nFlask from %v after all nodes froze, %d requests in %.1f s: %.1f%% of the time in Stint, slowest request %.1f ms\n",
		period, requests, time.Since(began).Seconds(), 100*float64(added)/float64(time.Since(began)), slowest.Seconds()*1000)
}

func medianLatency(ctx context.Context, url string, isLimited bool, turn time.Duration) time.Duration {
	return medianOf(latencies(ctx, url, isLimited, turn))
}

// latencies sends requests one after another, each as the next user.
func latencies(ctx context.Context, url string, isLimited bool, turn time.Duration) (all []time.Duration) {
	for end := time.Now().Add(turn); time.Now().Before(end); {
		all = append(all, latencyOf(ctx, url, isLimited, len(all)%appUsers))
	}
	return all
}

// latencyOf sends one request. isLimited says whether a node must have decided it.
func latencyOf(ctx context.Context, url string, isLimited bool, user int) time.Duration {
	request := try.Get(http.NewRequestWithContext(ctx, http.MethodGet, url, nil))
	request.Header.Set("X-User-Id", fmt.Sprint(user))
	began := time.Now()
	response := try.Get(appClient.Do(request))
	try.Get(io.Copy(io.Discard, response.Body))
	try.To(response.Body.Close())
	took := time.Since(began)
	if remaining := response.Header.Get("X-RateLimit-Remaining"); response.StatusCode != http.StatusOK || (remaining != "") != isLimited {
		try.To(fmt.Errorf("GET %s: %s with X-RateLimit-Remaining %q; want 200, with that header: %v", url, response.Status, remaining, isLimited))
	}
	return took
}

func medianOf[T cmp.Ordered](all []T) T {
	return slices.Sorted(slices.Values(all))[len(all)/2]
}
