package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/redisproc"
	"github.com/stint-limiter/stint/bench/try"
)

// contestConnections is how many requests run at once while a rate is measured.
const contestConnections = 32

// contests compares each framework's usual limiter over one Redis with Stint over a cluster.
type contests struct {
	group      *proc.Group
	dir        string // of apps.Install
	cluster    *proc.Cluster
	turn       time.Duration
	rounds     int
	goBaseline string // a commit whose Go middleware takes part, or ""

	redis, replicated redisproc.Redis // empty if the machine has no Redis
}

// A contestant is one application with one limiter, and what its turns have measured.
type contestant struct {
	name      string
	app       apps.App
	limiter   apps.Limiter
	servers   []*proc.Process // keep its counts
	redisAddr string

	url     string
	process *proc.Process
	// These have an entry for each turn. appCPU is for one request.
	medians, p99s, appCPU []time.Duration
	rates                 []float64
	// These are sums, because the kernel reports the CPU time of another process in steps of 10 ms.
	serverCPU time.Duration
	requests  int
	// forwards counts the checks that nodes have forwarded for those requests.
	forwards float64
}

const contestRow = "%-9s %-30s %18s %9s %18s %18s %18s %10s\n"

func (c *contests) run(ctx context.Context, chosen []apps.Contest) {
	c.startRedis(ctx)
	fmt.Println("What each limiter adds to a request. The factors compare it with the usual limiter over one Redis,")
	fmt.Println("with its default settings. Forwards are those of requests that come one after another.")
	fmt.Printf(contestRow, "framework", "limiter", "median", "p99", "application's CPU", "servers' CPU", "32 connections", "forwarded")
	for _, contest := range chosen {
		all := c.contestants(ctx, contest)
		for _, one := range all {
			options := apps.Options{Limiter: one.limiter, Nodes: c.cluster.Checks(), Redis: one.redisAddr, Timeout: time.Second}
			var err error
			one.url, one.process, err = one.app.Start(ctx, c.group, c.dir, options)
			try.To(err)
			fmt.Fprintf(os.Stderr, "warming up %s: %s\n", one.app.Name, one.name)
			for i := range contest.WarmUp {
				latencyOf(ctx, one.url+"/plain", one.limiter.SetsHeaders(), i%appUsers)
			}
		}
		for range c.rounds {
			for _, one := range all {
				before := c.forwards(ctx)
				one.measureLatency(ctx, c.turn)
				one.forwards += c.forwards(ctx) - before
			}
		}
		for range c.rounds {
			for _, one := range all {
				one.rates = append(one.rates, one.rate(ctx, c.turn))
			}
		}
		printContest(all)
		for _, one := range all {
			try.To(one.process.Stop(10 * time.Second))
		}
	}
}

// forwards returns how many checks the nodes have forwarded so far.
func (c *contests) forwards(ctx context.Context) (sum float64) {
	metrics := c.cluster.Sum(ctx)
	for _, n := range c.cluster.Nodes {
		sum += metrics[`stint_peer_asks_total{peer="`+n.Name+`"}`]
	}
	return sum
}

func (c *contests) startRedis(ctx context.Context) {
	redis, err := redisproc.Start(ctx, c.group, 0)
	if errors.Is(err, redisproc.ErrNoRedis) {
		fmt.Println("Redis is left out:", err)
		return
	}
	try.To(err)
	c.redis = redis
	c.replicated = try.Get(redisproc.Start(ctx, c.group, 1))
}

// contestants returns the application without a limiter first, and then the one over Redis, if any.
func (c *contests) contestants(ctx context.Context, contest apps.Contest) []*contestant {
	var nodes []*proc.Process
	for _, n := range c.cluster.Nodes {
		nodes = append(nodes, n.Process)
	}
	var all []*contestant
	add := func(name string, app apps.App, limiter apps.Limiter, servers ...*proc.Process) {
		all = append(all, &contestant{name: name, app: app, limiter: limiter, servers: servers})
	}
	add("none (the whole request)", contest.App, apps.NoLimiter)
	addRedis := func(name string, limiter apps.Limiter, redis redisproc.Redis) {
		add(name, contest.App, limiter, redis.Processes...)
		all[len(all)-1].redisAddr = redis.Addrs[0]
	}
	if c.redis.Addrs != nil {
		if contest.OmitsHeaders {
			addRedis(contest.Middleware+" over Redis", apps.UsualByDefault, c.redis)
			addRedis("the same with headers", apps.UsualOverRedis, c.redis)
		} else {
			addRedis(contest.Middleware+" over Redis", apps.UsualOverRedis, c.redis)
		}
		addRedis("the same with a replica", apps.UsualOverRedis, c.replicated)
	}
	if contest.HasStore {
		add(contest.Middleware+" over Stint", contest.App, apps.UsualOverStint, nodes...)
	}
	add("limits in code", contest.App, apps.LimitsInCode, nodes...)
	add("policy", contest.App, apps.Policy, nodes...)
	if contest.App == apps.Go {
		try.To(apps.BuildGo(ctx, c.dir))
		if c.goBaseline != "" {
			add("policy, "+c.goBaseline, try.Get(apps.BuildReleasedGo(ctx, c.goBaseline, c.dir)), apps.Policy, nodes...)
		}
	}
	return all
}

// measureLatency sends requests one after another for a turn.
func (c *contestant) measureLatency(ctx context.Context, turn time.Duration) {
	appBefore, serversBefore := c.cpu(ctx)
	all := latencies(ctx, c.url+"/plain", c.limiter.SetsHeaders(), turn)
	appAfter, serversAfter := c.cpu(ctx)
	slices.Sort(all)
	c.medians = append(c.medians, medianOf(all))
	c.p99s = append(c.p99s, all[len(all)*99/100])
	c.appCPU = append(c.appCPU, (appAfter-appBefore)/time.Duration(len(all)))
	c.serverCPU += serversAfter - serversBefore
	c.requests += len(all)
}

// rate keeps all connections busy for a turn, and returns the requests per second.
func (c *contestant) rate(ctx context.Context, turn time.Duration) float64 {
	defer appClient.CloseIdleConnections() // a server may close one just as a later turn uses it
	var requests atomic.Int64
	var connections sync.WaitGroup
	failures := make([]error, contestConnections)
	began := time.Now()
	for i := range contestConnections {
		connections.Go(func() {
			defer try.Return(&failures[i])
			for time.Since(began) < turn {
				latencyOf(ctx, c.url+"/plain", c.limiter.SetsHeaders(), int(requests.Add(1)%appUsers))
			}
		})
	}
	connections.Wait()
	try.To(cmp.Or(failures...))
	return float64(requests.Load()) / time.Since(began).Seconds()
}

// cpu returns the CPU time so far. The application reports its own, because Gunicorn's worker is another process.
func (c *contestant) cpu(ctx context.Context) (app, servers time.Duration) {
	var stats struct {
		Seconds float64 `json:"cpu_seconds"`
	}
	try.To(proc.Call(ctx, http.MethodGet, c.url+"/stats", nil, &stats))
	for _, p := range c.servers {
		servers += try.Get(p.CPU())
	}
	return time.Duration(stats.Seconds * float64(time.Second)), servers
}

// A requestCost is what one request takes, or what a limiter adds to that.
type requestCost struct{ median, p99, appCPU, serverCPU time.Duration }

func (c *contestant) addedTo(bare *contestant) requestCost {
	return requestCost{
		median:    medianDifference(c.medians, bare.medians),
		p99:       medianDifference(c.p99s, bare.p99s),
		appCPU:    medianDifference(c.appCPU, bare.appCPU),
		serverCPU: c.serverCPU / time.Duration(c.requests),
	}
}

func printContest(all []*contestant) {
	var overRedis requestCost // zero until its row is printed
	var rateOverRedis float64
	cell := func(own, reference time.Duration) string {
		if reference <= 0 {
			return fmt.Sprintf("%d µs", own.Microseconds())
		}
		return fmt.Sprintf("(%.2f×) %4d µs", float64(own)/float64(reference), own.Microseconds())
	}
	bare := all[0]
	for _, one := range all {
		cost := one.addedTo(bare)
		if one == bare {
			cost = requestCost{median: medianOf(bare.medians), p99: medianOf(bare.p99s), appCPU: medianOf(bare.appCPU)}
		}
		rate := fmt.Sprintf("%.0f/s", medianOf(one.rates))
		if rateOverRedis > 0 {
			rate = fmt.Sprintf("(%.2f×) %7s", medianOf(one.rates)/rateOverRedis, rate)
		}
		forwarded := ""
		if one != bare && one.redisAddr == "" {
			forwarded = fmt.Sprintf("%.1f %%", 100*one.forwards/float64(one.requests))
		}
		fmt.Printf(contestRow, one.app.Name, one.name, cell(cost.median, overRedis.median), cell(cost.p99, 0),
			cell(cost.appCPU, overRedis.appCPU), cell(cost.serverCPU, overRedis.serverCPU), rate, forwarded)
		if one.redisAddr != "" && rateOverRedis == 0 {
			overRedis, rateOverRedis = cost, medianOf(one.rates)
		}
	}
}

// medianDifference compares the turns of each round.
func medianDifference(with, without []time.Duration) time.Duration {
	var differences []time.Duration
	for i := range with {
		differences = append(differences, with[i]-without[i])
	}
	return medianOf(differences)
}
