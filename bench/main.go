// Bench compares Stint with other rate limiters on the local machine. `go run ./bench help` lists
// its commands.
//
// Package proc manages processes, load generates and verifies load, report prints results, fault
// injects faults into a cluster, and embed compares in-process limiters.
//
// Method:
//
//   - Each server is a separate process, and this process generates the load. The cost of a check is
//     the CPU time of all nodes, as the kernel counts it, divided by the checks that they decided.
//     Throughput alone would not show it: on a small machine it depends as much on the generator.
//
//   - Servers take turns within a round, and rounds repeat: echo, Redis, Stint, echo, Redis, Stint.
//     Other programs may slow the machine down for minutes, so a ratio compares two measurements
//     that are only seconds apart.
//
//   - The echo is the baseline. It has the same HTTP server, decodes the same request in the usual
//     way, and returns a constant response. What Stint costs beyond that is the cost of rate limiting.
//
//   - Cluster variants (nodes, replication, leases) run one after another, because idle clusters
//     would take CPU time. Each takes turns with an echo. Compare only their ratios to the echo, not
//     their absolute numbers.
//
//   - Each workload compares the admitted hits with those that the limits allow. If there are too
//     many or too few, the row says FAILED, and the exit status is 1.
//
//   - With --rtt or --loss each node has a network namespace, and a relay delays and drops the
//     packets between them.
//
// It starts servers only on this machine, and does not judge whether a result is good.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// A command is a subcommand of `go run ./bench`. It reports errors through package try.
type command struct {
	name, args, about string
	run               func(ctx context.Context, f *flag.FlagSet, args []string)
}

// commands is a function because help refers to the list, so a variable would be an initialization
// cycle.
func commands() []command {
	return []command{
		{"run", "[flags]", "benchmark a cluster against an echo server and other rate limiters", runCommand},
		{"integrations", "[flags]", "benchmark each integration, and requests through proxies", integrationsCommand},
		{"sweep", "[--only REGEXP] [flags]", "time every command, route, integration and package on small and large inputs", sweepCommand},
		{"envoy", "[flags]", "compare Stint with envoyproxy/ratelimit and Redis behind the same Envoy", envoyCommand},
		{"faults", "[--only NAME,…] [flags]", "kill, pause, isolate and restart nodes under load, and report the cost", faultsCommand},
		{"handoff", "[--keys N] [flags]", "measure the handoff of counters when a node joins and leaves", handoffCommand},
		{"members", "[--nodes N,...] [flags]", "compare a cluster's start, idle CPU, join and leave with the released build", membersCommand},
		{"scale", "[--nodes N,...] [flags]", "measure what a larger cluster gives, beside Redis Cluster", scaleCommand},
		{"overhead", "[--nodes N,...] [flags]", "count each node's packets by the size of the cluster, beside Redis Cluster", overheadCommand},
		{"overload", "[--cpu M] [flags]", "flood nodes that have a CPU limit, beside Redis, and watch them recover", overloadCommand},
		{"memory", "[--keys N] [flags]", "fill a node with keys, and report bytes per counter and stalls", memoryCommand},
		{"disk", "[--duration D] [flags]", "measure the bytes that a node writes to disk, beside Redis with its append-only file", diskCommand},
		{"fair", "[--plots DIR] [flags]", "share one limit among loud and quiet tenants, with and without fair", fairCommand},
		{"queue", "[flags]", "measure the throughput of a concurrency limit with and without a queue", queueCommand},
		{"regions", "[flags]", "join three distant clusters, and measure what callers get and what it costs", regionsCommand},
		{"refusals", "[flags]", "measure the cost of hostile request bodies from denied callers", refusalsCommand},
		{"messages", "[--burst N] [flags]", "measure the cost of limits on the messages of WebSockets and gRPC streams", messagesCommand},
		{"proxy", "[--only NAME,…] [flags]", "compare stint proxy with Caddy and nginx across network namespaces", proxyCommand},
		{"streams", "[--streams N] [flags]", "measure the memory for an open stream, beside Caddy and nginx", streamsCommand},
		{"middleware", "[flags]", "compare the middleware with each framework's usual limiter over Redis", middlewareCommand},
		{"embed", "[--keys N] [flags]", "compare embedded Stint with httprate, go-limiter and x/time/rate", embedCommand},
		{"compare", "OLD.json NEW.json", "compare the results of two runs with benchstat", compareCommand},
		{"show", "[--plots DIR] FILE.json", "print the tables of an earlier run, and draw its plots", showCommand},
		{"usage", "[--keys N] [flags]", "compare stint top and stint usage with the load that was sent", usageCommand},
		{"load", "--addr HOST:PORT,… [flags]", "send load to running servers", loadCommand},
		{"cluster", "[N] [flags]", "run N nodes (default 3) until Ctrl-C", clusterCommand},
		{"demo", "[flags]", "run three nodes until Ctrl-C, and show that they share counters", demoCommand},
		{"echo", "[--addr HOST:PORT]", "run the echo server, which decodes checks and always allows them", echoCommand},
		{"backend", "[--addr HOST:PORT]", "run a small API as the backend of the measured proxies", backendCommand},
		{"reverseproxy", "[--backend URL]", "run Go's standard reverse proxy, without limits", reverseProxyCommand},
		{"help", "", "print this help", func(context.Context, *flag.FlagSet, []string) { printHelp(os.Stdout) }},
	}
}

// errUsage marks a usage error, which has exit status 2.
var errUsage = errors.New("see: go run ./bench help")

func main() {
	// The first Ctrl-C cancels the work, and deferred calls stop all child processes. A second one
	// exits immediately, and the kernel kills the children.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop)
	err := dispatch(ctx, os.Args[1:])
	status := 1
	switch {
	case err == nil || errors.Is(err, flag.ErrHelp):
		return
	case errors.Is(err, context.Canceled) && ctx.Err() != nil:
		err, status = errors.New("interrupted"), 130
	case errors.Is(err, errUsage):
		status = 2
	}
	fmt.Fprintln(os.Stderr, "bench:", err)
	os.Exit(status)
}

func dispatch(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return fmt.Errorf("a command is required; %w", errUsage)
	}
	if args[0] == "-h" || args[0] == "--help" {
		args = []string{"help"}
	}
	name := args[0]
	for _, w := range commands() {
		if w.name == name {
			return try.Catch(func() { w.run(ctx, flag.NewFlagSet(w.name, flag.ContinueOnError), args[1:]) })
		}
	}
	return fmt.Errorf("unknown command %q; %w", args[0], errUsage)
}

func printHelp(w io.Writer) {
	fmt.Fprintln(w, "go run ./bench COMMAND; COMMAND -h shows its flags")
	fmt.Fprintln(w)
	for _, x := range commands() {
		fmt.Fprintf(w, "  %-12s %-27s %s\n", x.name, x.args, x.about)
	}
	fmt.Fprintln(w, "\nworkloads, written NAME[:KEYS][/CHECKS A REQUEST][@OPEN LOOP]; :1m is a million keys, "+
		"@50% half of the closed loop's rate, @2000 requests a second:")
	fmt.Fprint(w, load.Help())
}

// parse parses a command's flags, which at most maxArgs arguments may follow.
func parse(f *flag.FlagSet, args []string, maxArgs int) {
	f.SetOutput(os.Stderr)
	if err := f.Parse(args); errors.Is(err, flag.ErrHelp) {
		try.To(err)
	} else {
		usageErrorIf(err != nil, "%v", err)
	}
	usageErrorIf(f.NArg() > maxArgs, "unexpected argument %q", f.Arg(maxArgs))
}

// usageErrorIf ends the command with a usage error if wrong is true.
func usageErrorIf(wrong bool, format string, args ...any) {
	if wrong {
		try.To(fmt.Errorf("%s; %w", fmt.Sprintf(format, args...), errUsage))
	}
}

func commandLine(f *flag.FlagSet, args []string) string {
	return strings.Join(append([]string{"bench", f.Name()}, args...), " ")
}

func stintFlag(f *flag.FlagSet) *string {
	return f.String("stint", "", proc.StintUsage)
}

// setUp returns a process group for a command, and the stint binary: the named one, or a new build.
func setUp(ctx context.Context, named string) (g *proc.Group, binary string) {
	g = try.Get(proc.NewGroup())
	binary, err := proc.Stint(ctx, g.Dir, named)
	if err != nil {
		g.Close()
		try.To(err)
	}
	return g, binary
}
