package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/redisproc"
	"github.com/stint-limiter/stint/bench/report"
	"github.com/stint-limiter/stint/bench/try"
)

const (
	// diskWorkload has the keys that get requests.
	diskWorkload = "uniform:100000"
	diskCallers  = 4
	// diskSettling lets a node save the keys that it was filled with, before the measurement.
	diskSettling = 30 * time.Second
)

const diskPolicy = `name: disk
attributes: { api-key: { header: X-Api-Key } }
key: [api-key]
rules:
  all: { limits: %s }
`

// A diskCase is a load on a single server.
type diskCase struct {
	limit        string
	rate         float64 // requests a second
	idleCounters int     // beside those of diskWorkload
	hasRedis     bool    // what Redis appends depends only on the rate
}

var diskCases = []diskCase{
	{limit: "1000/1d", rate: 0},
	{limit: "1000/1d", rate: 1, hasRedis: true},
	{limit: "1000/1d", rate: 500, hasRedis: true},
	{limit: "1000/1d", rate: 1, idleCounters: 1_900_000},
	{limit: "100/1m", rate: 1},
}

// A diskRun is one server under the load of a case.
type diskRun struct {
	diskCase
	name    string
	process *proc.Process
	session *load.Session
	before  uint64
	result  load.Interval
}

// diskCommand measures the bytes that a node with default settings writes to its disk. The cases need little CPU, so
// they run at the same time.
func diskCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	stint := stintFlag(f)
	duration := f.Duration("duration", time.Hour, "how long to measure; a short run misses the rare rewrites of whole files")
	parse(f, args, 0)
	usageErrorIf(*duration < 10*time.Second || *duration > 24*time.Hour, "--duration is from 10s to 24h")
	g, binary := setUp(ctx, *stint)
	defer try.Finally(g.Close)
	const filling = 10 * time.Second
	progress := report.NewProgress(os.Stderr, time.Duration(len(diskCases))*filling+diskSettling+*duration)

	var runs []*diskRun
	for i, c := range diskCases {
		progress.Step(filling, "disk: filling node %d of %d", i+1, len(diskCases))
		dir := try.Get(os.MkdirTemp(g.Dir, "data"))
		runs = append(runs, c.startStint(ctx, g, binary, dir))
		if c.hasRedis {
			redis := try.Get(redisproc.StartAppendOnly(ctx, g, dir))
			runs = append(runs, c.newRun("redis", redis.Processes[0], &load.Redis, redis.Addrs[0]))
		}
	}
	progress.Step(diskSettling, "disk: waiting for the nodes to save")
	load.Sleep(ctx, diskSettling)

	progress.Step(*duration, "disk: measuring")
	var running sync.WaitGroup
	for _, r := range runs {
		defer r.session.Close()
		r.before = try.Get(r.process.DiskWrites())
		if r.rate > 0 {
			running.Go(func() { r.result = r.session.Open(ctx, *duration, load.Arrivals{Rate: r.rate}) })
		}
	}
	load.Sleep(ctx, *duration)
	running.Wait()
	progress.Close()
	try.To(ctx.Err())
	printDiskRuns(runs, *duration)
}

func (c diskCase) newRun(name string, process *proc.Process, protocol *load.Protocol, addr string) *diskRun {
	target := try.Get(protocol.Open(diskCallers, addr))
	session := try.Get(load.NewSession(target, newWorkload(diskWorkload, 1, diskCallers, 1), "disk/", diskCallers))
	return &diskRun{diskCase: c, name: name, process: process, session: session}
}

// startStint returns a node in which each key has spent a hit.
func (c diskCase) startStint(ctx context.Context, g *proc.Group, binary, dir string) *diskRun {
	policy := filepath.Join(dir, "policy.yaml")
	try.To(os.WriteFile(policy, fmt.Appendf(nil, diskPolicy, c.limit), 0o600))
	config := proc.ClusterConfig{Binary: binary, Nodes: 1, Args: []string{"--policy", policy, "--data", filepath.Join(dir, "stint")}}
	node := try.Get(g.StartCluster(ctx, config)).Nodes[0]
	if c.idleCounters > 0 {
		target := try.Get(load.Native.Open(diskCallers, node.Checks()))
		keys := newWorkload("uniform:"+strconv.Itoa(c.idleCounters), memoryBatch, diskCallers, 1)
		idle := try.Get(load.NewSession(target, keys, "idle/", diskCallers))
		defer idle.Close()
		try.To(idle.Fill(ctx, 0, nil).Err)
	}
	r := c.newRun("stint", node.Process, &load.Auth, node.Checks())
	try.To(r.session.Fill(ctx, 0, nil).Err)
	return r
}

func printDiskRuns(runs []*diskRun, duration time.Duration) {
	fmt.Printf("%-6s %-8s %14s %11s %12s %10s\n", "server", "limit", "idle counters", "requests/s", "bytes", "GB a day")
	for _, r := range runs {
		try.To(r.result.Err)
		written := try.Get(r.process.DiskWrites()) - r.before
		perDay := float64(written) / duration.Hours() * 24
		fmt.Printf("%-6s %-8s %14d %11.0f %12d %10.3f\n", r.name, r.limit, r.idleCounters, r.rate, written, perDay/1e9)
	}
	fmt.Println("\nThe kernel counts no writes to a tmpfs. If all figures are 0, set TMPDIR to a directory on a disk.")
}
