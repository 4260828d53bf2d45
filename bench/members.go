package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/report"
	"github.com/stint-limiter/stint/bench/try"
)

const (
	// untilIdle outlasts the rebalancing after a start, and the time after which nodes count as idle.
	untilIdle = 15 * time.Second
	idleTurn  = 10 * time.Second
	// trickle is the rate of checks per second that keeps a cluster from being idle, and does little else.
	trickle        = 20
	trickleCallers = 3
)

// A membersTurn is what one start of a cluster has cost.
type membersTurn struct {
	agree           time.Duration // until all nodes are ready and have the same ring
	idle, trickling upkeep
}

// An upkeep is what one node uses in a second.
type upkeep struct {
	cpu     time.Duration
	wakeUps uint64 // of its threads
}

// membersCommand starts clusters of the released build and of this one in turn.
func membersCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	nodes := f.Int("nodes", 24, "number of `nodes`")
	rounds := f.Int("rounds", 3, "number of `rounds`")
	more := f.String("flags", "--patience 4", "`flags` for every node; with a lower patience, nodes that share two cores stall each other")
	stint := stintFlag(f)
	parse(f, args, 0)
	usageErrorIf(*nodes < 1 || *rounds < 1, "--nodes and --rounds are at least 1")
	g, binary := setUp(ctx, *stint)
	defer try.Finally(g.Close)
	builds := []string{try.Get(proc.BuildSharedRelease(ctx, proc.Released)), binary}
	names := []string{proc.Released, "this build"}
	fmt.Println(report.ThisMachine(ctx))

	progress := report.NewProgress(os.Stderr, time.Duration(*rounds*len(builds))*(untilIdle+2*idleTurn+5*time.Second))
	var turns [2][]membersTurn
	for round := range *rounds {
		for i, build := range builds {
			progress.Say("round %d of %d: %s", round+1, *rounds, names[i])
			turn := measureMembers(ctx, g, proc.ClusterConfig{Binary: build, Nodes: *nodes, Args: strings.Fields(*more)})
			turns[i] = append(turns[i], turn)
		}
	}
	progress.Close()

	var table report.Table
	table.Add(fmt.Sprintf("%d nodes, median of %d", *nodes, *rounds), names[0], names[1], "ratio")
	row := func(what, format string, figure func(membersTurn) float64) {
		var medians [2]float64
		for i, all := range turns {
			slices.SortFunc(all, func(a, b membersTurn) int { return cmp.Compare(figure(a), figure(b)) })
			medians[i] = figure(all[len(all)/2])
		}
		table.Add(what, fmt.Sprintf(format, medians[0]), fmt.Sprintf(format, medians[1]), fmt.Sprintf("%.2f", medians[1]/medians[0]))
	}
	rows := func(when string, of func(membersTurn) upkeep) {
		row("CPU of a node, "+when, "%.2f%%", func(t membersTurn) float64 { return 100 * of(t).cpu.Seconds() })
		row("its wake-ups per second", "%.0f", func(t membersTurn) float64 { return float64(of(t).wakeUps) })
	}
	row("until they agree", "%.2f s", func(t membersTurn) float64 { return t.agree.Seconds() })
	rows("idle", func(t membersTurn) upkeep { return t.idle })
	rows(fmt.Sprintf("%d checks/s in all", trickle), func(t membersTurn) upkeep { return t.trickling })
	fmt.Print(table.Align(0))
}

func measureMembers(ctx context.Context, g *proc.Group, c proc.ClusterConfig) (turn membersTurn) {
	began := time.Now()
	cl := try.Get(g.StartCluster(ctx, c))
	defer cl.Kill()
	turn.agree = time.Since(began)
	load.Sleep(ctx, untilIdle)
	turn.idle = measureUpkeep(cl, func() { load.Sleep(ctx, idleTurn) })

	target := try.Get(load.Native.Open(trickleCallers, cl.Checks()...))
	defer target.Close()
	session := try.Get(load.NewSession(target, newWorkload("uniform", 1, trickleCallers, 1), "trickle/", trickleCallers))
	defer session.Close()
	turn.trickling = measureUpkeep(cl, func() {
		try.To(session.Open(ctx, idleTurn, load.Arrivals{Rate: trickle, Poisson: true, Seed: 1}).Err)
	})
	try.To(ctx.Err())
	return turn
}

// measureUpkeep returns the average of the nodes while run runs.
func measureUpkeep(cl *proc.Cluster, run func()) upkeep {
	total := func() (sum upkeep) {
		for _, n := range cl.Nodes {
			for _, thread := range try.Get(procfs.AllThreads(n.PID())) {
				stat := try.Get(thread.Schedstat())
				sum.cpu += time.Duration(stat.RunningNanoseconds)
				sum.wakeUps += stat.RunTimeslices
			}
		}
		return sum
	}
	began, before := time.Now(), total()
	run()
	after, nodeSeconds := total(), time.Since(began).Seconds()*float64(len(cl.Nodes))
	return upkeep{
		cpu:     time.Duration(float64(after.cpu-before.cpu) / nodeSeconds),
		wakeUps: uint64(float64(after.wakeUps-before.wakeUps) / nodeSeconds),
	}
}
