// Bench measures Stint, beside others, on the machine it runs on: `go run ./bench help` lists its
// commands.
//
// Each command has its own file. The parts are packages: proc starts and ends processes, load asks
// and keeps account, report shows, fault does to a cluster what can happen to one, embed compares
// limiters inside one program.
//
// How it measures, and why:
//
//   - Each server is a process of its own. This process generates the load. The cost of a check is
//     the processor time of all nodes, as the kernel counts it, divided by the number of checks
//     that they answered. The rate of checks alone would not show it: on a small machine it depends
//     on the generator as much as on the server.
//
//   - Servers take turns within a round, and rounds repeat: echo, Redis, Stint, echo, Redis, Stint.
//     Other programs may slow the machine down for some minutes. So a ratio compares two
//     measurements that are only seconds apart.
//
//   - The echo shows the least that a check can cost. It has the same HTTP server, decodes the same
//     request in the usual way, and always gives the same answer. What Stint costs more is the
//     price of rate limiting.
//
//   - Clusters of several kinds (nodes, backups, leases) run one after another, because idle
//     clusters would take processor time. Each takes turns with an echo. Only compare their ratios
//     to the echo, and not their figures.
//
//   - Each workload compares the hits that were admitted with those that the limits allow. If there
//     are too many or too few, the row says FAILED, and the exit status is 1.
//
//   - With --rtt or --loss each node has a network namespace, and a relay delays and drops the
//     packets between them.
//
// It does not use several machines, and does not judge whether a figure is good.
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

// A command can follow `go run ./bench`. Its steps fail as package try has it.
type command struct {
	name, args, about string
	run               func(ctx context.Context, f *flag.FlagSet, args []string)
}

// commands is a function and not a variable, because the command help is in the list and prints it.
func commands() []command {
	return []command{
		{"run", "[flags]", "start the echo, rivals and a cluster, load them in turn, print the table", runCommand},
		{"doors", "[flags]", "single checks through each of Stint's doors, and requests through proxies", doorsCommand},
		{"faults", "[--only NAME,…] [flags]", "kill, stop, cut off and restart nodes under load, print what it has cost", faultsCommand},
		{"handoff", "[--lines N] [flags]", "fill a cluster with lines, have a node join and leave, print how long that took and froze", handoffCommand},
		{"memory", "[--keys N] [flags]", "fill a node with keys, print bytes a line and how long it stood still", memoryCommand},
		{"refusals", "[flags]", "send compressed, huge and unfinished bodies from refused callers, print their cost and what others get", refusalsCommand},
		{"embed", "[--keys N] [flags]", "compare Stint inside a program with go-chi/httprate, sethvargo/go-limiter and a map of x/time/rate", embedCommand},
		{"compare", "OLD.json NEW.json", "what has changed between the figures of two runs, and is it more than noise", compareCommand},
		{"show", "[--plots DIR] FILE.json", "print the tables of an earlier run again, and draw its plots", showCommand},
		{"usage", "[--keys N] [flags]", "load a cluster, hold what stint top and stint usage say against what was sent", usageCommand},
		{"load", "--addr HOST:PORT,… [flags]", "load servers that already run", loadCommand},
		{"cluster", "[N] [flags]", "start N (3) stint processes and keep them until Ctrl-C", clusterCommand},
		{"demo", "[flags]", "start three nodes, show that they count together, keep them until Ctrl-C", demoCommand},
		{"echo", "[--addr HOST:PORT]", "be the echo: decode a check, always say yes", echoCommand},
		{"backend", "[--addr HOST:PORT]", "be a small API behind the proxies that are measured", backendCommand},
		{"reverseproxy", "[--backend URL]", "be Go's own reverse proxy, without limits", reverseProxyCommand},
		{"help", "", "this", func(context.Context, *flag.FlagSet, []string) { printHelp(os.Stdout) }},
	}
}

// errUsage is for commands and flags that do not exist: exit status 2.
var errUsage = errors.New("see: go run ./bench help")

func main() {
	// The first Ctrl-C ends the work, and with it, by defer, all processes; a second one ends this
	// process at once, and the kernel ends the rest.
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
		return fmt.Errorf("which command? %w", errUsage)
	}
	if args[0] == "-h" || args[0] == "--help" {
		args = []string{"help"}
	}
	for _, w := range commands() {
		if w.name == args[0] {
			return try.Catch(func() { w.run(ctx, flag.NewFlagSet(w.name, flag.ContinueOnError), args[1:]) })
		}
	}
	return fmt.Errorf("no command %q; %w", args[0], errUsage)
}

func printHelp(w io.Writer) {
	fmt.Fprintln(w, "go run ./bench COMMAND; COMMAND -h shows its flags")
	fmt.Fprintln(w)
	for _, x := range commands() {
		fmt.Fprintf(w, "  %-8s %-27s %s\n", x.name, x.args, x.about)
	}
	fmt.Fprintln(w, "\nworkloads, written NAME[:KEYS][/CHECKS A REQUEST][@OPEN LOOP]; :1m is a million keys, @50% half of the closed loop's rate, @2000 requests a second:")
	fmt.Fprint(w, load.Help())
}

// parse reads a command's flags. After them, at most `most` arguments may follow.
func parse(f *flag.FlagSet, args []string, most int) {
	f.SetOutput(os.Stderr)
	if err := f.Parse(args); errors.Is(err, flag.ErrHelp) {
		try.To(err)
	} else {
		refuse(err != nil, "%v", err)
	}
	refuse(f.NArg() > most, "%q is one too many", f.Arg(most))
}

// refuse ends a command that was called in a wrong way.
func refuse(wrong bool, format string, args ...any) {
	if wrong {
		try.To(fmt.Errorf("%s; %w", fmt.Sprintf(format, args...), errUsage))
	}
}

func typed(f *flag.FlagSet, args []string) string {
	return strings.Join(append([]string{"bench", f.Name()}, args...), " ")
}

func stintFlag(f *flag.FlagSet) *string {
	return f.String("stint", "", proc.StintUsage)
}

// begin returns a group of processes for a command, and the binary of stint: the one that was
// named, or one that it builds.
func begin(ctx context.Context, named string) (g *proc.Group, binary string) {
	g = try.Get(proc.NewGroup())
	binary, err := proc.Stint(ctx, g.Dir, named)
	if err != nil {
		g.Close()
		try.To(err)
	}
	return g, binary
}
