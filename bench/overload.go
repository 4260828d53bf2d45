package main

import (
	"context"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/overload"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/report"
	"github.com/stint-limiter/stint/bench/try"
)

// overloadCommand floods servers that have a CPU limit.
func overloadCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	var o overload.Options
	servers := f.String("servers", "check,redis", "`list` of "+strings.Join(overload.Servers, ", "))
	f.IntVar(&o.Nodes, "nodes", 3, "Stint's nodes; Redis is one process")
	f.IntVar(&o.Millicores, "cpu", 250, "the CPU limit of each process, in `millicores`")
	f.BoolVar(&o.UseSignals, "signals", false, "stop and continue the processes, even where cgroups are permitted")
	f.IntVar(&o.Connections, "connections", 3000, "the most that the gateway opens")
	f.DurationVar(&o.Timeout, "timeout", time.Second, "after which the gateway gives up, and closes the connection")
	f.DurationVar(&o.Flood, "flood", 10*time.Second, "length of the flood")
	f.DurationVar(&o.Calm, "calm", 6*time.Second, "length of the time after it")
	f.IntVar(&o.FloodRate, "flood-rate", 0, "requests per second in the flood (default: three times the best rate)")
	f.IntVar(&o.CalmRate, "calm-rate", 0, "requests per second after it (default: a tenth of the best rate)")
	f.BoolVar(&o.KeepLogs, "keep", false, "keep the servers' logs")
	flags := f.String("stint-flags", "", "`flags` for every node")
	baseline := f.String("baseline", "", "flood this other stint `binary` too, in turn")
	plots := f.String("plots", "", "draw the decisions of each second into this `directory`")
	stint := stintFlag(f)
	parse(f, args, 0)
	o.Flags = strings.Fields(*flags)
	var runs []overload.Run
	for server := range strings.SplitSeq(*servers, ",") {
		runs = append(runs, overload.Run{Name: server, Server: server})
		if *baseline != "" && server != "redis" {
			runs = append(runs, overload.Run{Name: server + " (baseline)", Server: server, Binary: try.Get(proc.Stint(ctx, "", *baseline))})
		}
	}
	err := o.Validate(runs)
	usageErrorIf(err != nil, "%v", err)
	g, binary := setUp(ctx, *stint)
	defer try.Finally(g.Close)
	for i := range runs {
		if runs[i].Binary == "" {
			runs[i].Binary = binary
		}
	}
	fmt.Println(report.ThisMachine(ctx))
	results, err := overload.Measure(ctx, o, runs)
	fmt.Print(results) // after a failure, those that there are
	try.To(err)
	if *plots != "" {
		try.To(results.WritePlot(*plots))
	}
}
