package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/report"
	"github.com/stint-limiter/stint/bench/try"
)

const (
	// untilIdle outlasts the rebalancing after a start, and the time after which nodes count as idle.
	untilIdle = 15 * time.Second
	idleTurn  = 10 * time.Second
)

// A membersTurn is what one start of a cluster has cost.
type membersTurn struct {
	agree   time.Duration // until all nodes are ready and have the same ring
	idleCPU time.Duration // of one node in a second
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
	builds := []string{try.Get(proc.BuildReleased(ctx, g.Dir)), binary}
	names := []string{proc.Released, "this build"}
	fmt.Println(report.ThisMachine(ctx))

	progress := report.NewProgress(os.Stderr, time.Duration(*rounds*len(builds))*(untilIdle+idleTurn+5*time.Second))
	var agree, idleCPU [2][]time.Duration
	for round := range *rounds {
		for i, build := range builds {
			progress.Say("round %d of %d: %s", round+1, *rounds, names[i])
			turn := measureMembers(ctx, g, proc.ClusterConfig{Binary: build, Nodes: *nodes, Args: strings.Fields(*more)})
			agree[i], idleCPU[i] = append(agree[i], turn.agree), append(idleCPU[i], turn.idleCPU)
		}
	}
	progress.Close()

	var table report.Table
	table.Add(fmt.Sprintf("%d nodes, median of %d", *nodes, *rounds), names[0], names[1], "ratio")
	row := func(what string, of [2][]time.Duration, unit time.Duration) {
		old, now := medianOf(of[0]), medianOf(of[1])
		table.Add(what, old.Round(unit).String(), now.Round(unit).String(), fmt.Sprintf("%.2f", float64(now)/float64(old)))
	}
	row("until they agree", agree, 10*time.Millisecond)
	row("CPU time of an idle node in a second", idleCPU, 10*time.Microsecond)
	fmt.Print(table.Align(0))
}

func measureMembers(ctx context.Context, g *proc.Group, c proc.ClusterConfig) (turn membersTurn) {
	began := time.Now()
	cl := try.Get(g.StartCluster(ctx, c))
	defer cl.Kill()
	turn.agree = time.Since(began)
	cpu := func() (sum time.Duration) {
		for _, n := range cl.Nodes {
			sum += try.Get(n.CPU())
		}
		return sum
	}
	load.Sleep(ctx, untilIdle)
	before := cpu()
	load.Sleep(ctx, idleTurn)
	try.To(ctx.Err())
	turn.idleCPU = (cpu() - before) / time.Duration(c.Nodes) / (idleTurn / time.Second)
	return turn
}
