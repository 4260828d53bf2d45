// Package serve implements `stint serve` and `stint proxy`: their flags, startup, signals and
// shutdown. The node itself is in package server.
package serve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/nodelog"
	"github.com/stint-limiter/stint/node/server"
)

// Command returns `stint serve`. version is that of the program.
func Command(version string) *cobra.Command {
	f := serveFlags{Config: server.Config{Version: version}}
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node that your proxy or services call for decisions",
		Long: `Run a node that decides rate limit checks for your proxy or services. To put Stint itself in front
of an API, use "stint proxy".

A node listens on consecutive ports, starting at --port:
  7070  checks (HTTP)
  7071  peer traffic
  7072  gossip (TCP and UDP)
  7073  admin API, dashboard and metrics
  7074  gRPC, with --grpc
  7075  Redis protocol, with --resp

SIGTERM or Ctrl-C starts a graceful shutdown: the node drains (--drain), hands its counters off to
the other nodes and leaves the cluster. SIGHUP reloads policies, tokens, certificates and the cluster
secret. With --reload-interval, so does a change to one of their files. If a file is invalid, its
previous version stays active.

Set OTEL_EXPORTER_OTLP_ENDPOINT to export a span for each decision with OpenTelemetry.`,
		Example: `  # Run a single node with a policy
  stint serve --policy api.yaml

  # Run the rate limit service for Envoy
  stint serve --policy api.yaml --grpc

  # Run a cluster, with the same command on hosts n0, n1 and n2
  stint serve --bind 0.0.0.0 --join n0,n1,n2 \
    --secret-file secret --token-file tokens

  # Run two nodes on one machine
  stint serve --name n0 --port 7070 --join 127.0.0.1:7072,127.0.0.1:7172
  stint serve --name n1 --port 7170 --join 127.0.0.1:7072,127.0.0.1:7172`,
		Args: cobra.MatchAll(refusePolicyArgument, cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.resolveBind(cmd.Flags().Changed("bind"))
			return f.serve(cmd.Flags())
		},
	}
	f.register(cmd.Flags())
	return cmd
}

// requirePositive rejects durations that are not positive. The node would treat 0 as its default.
func requirePositive(fl *pflag.FlagSet, names ...string) error {
	for _, name := range names {
		if d, err := fl.GetDuration(name); err != nil || d <= 0 {
			return fmt.Errorf("--%s %v: want more than 0", name, d)
		}
	}
	return nil
}

// serve starts a node, and runs it until a signal comes (stop.go).
func (f *serveFlags) serve(fl *pflag.FlagSet) error {
	durations := []string{"join-wait", "idle-timeout"}
	if fl.Changed("leave-timeout") {
		durations = append(durations, "leave-timeout")
	}
	if err := errors.Join(requirePositive(fl, durations...), f.resolveDrain(fl.Changed("drain"))); err != nil {
		return err
	}
	if err := f.resolveCapacity(fl); err != nil {
		return err
	}
	if err := f.checkData(fl); err != nil {
		return err
	}
	f.settingsFile = cli.SettingsFile(fl)
	log, lines, err := nodelog.New(os.Stderr, f.logFormat, f.logLevel)
	if err != nil {
		return err
	}
	defer lines.Close(nodelog.FlushTimeout)
	f.Log = log
	f.LogDropped = lines.Dropped
	f.OwnsProcess = true
	f.InterruptWait = untilSignal
	for _, v := range cli.UnknownVariables {
		log.Warn("ignoring unknown environment variable", "variable", v.Name, "hint", "stint help serve lists the settings"+v.Hint)
	}
	logUnusedSettings(log, cli.UnusedSettings)
	if f.validate {
		return f.validateConfig(os.Stdout)
	}
	watching, stopWatching := context.WithCancel(context.Background())
	defer stopWatching()
	if err := f.watchFiles(watching); err != nil {
		return err
	}
	if err := f.completeConfig(); err != nil {
		return err
	}
	if err := f.loadSecrets(); err != nil {
		return err
	}
	stopTracing := f.startTracing()
	defer stopTracing()
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGTERM, syscall.SIGINT)
	defer signal.Stop(end)

	for {
		s, err := f.start(end)
		if s == nil || err != nil {
			return err
		}
		f.logStart(s)
		if err := f.runUntilStopped(s, end); !errors.Is(err, server.ErrStartAgain) {
			return err
		}
	}
}

// start starts the node. Startup can hang on an unresponsive disk. A signal then aborts it, and
// start returns neither a server nor an error.
func (f *serveFlags) start(end chan os.Signal) (*server.Server, error) {
	type result struct {
		server *server.Server
		err    error
	}
	started := make(chan result, 1)
	go func() {
		c := f.Config
		f.chooseData(&c)
		s, err := server.Start(c)
		if err == nil {
			f.rememberProject(s)
		}
		started <- result{s, err}
	}()
	var r result
	select {
	case r = <-started:
	case sig := <-end:
		select {
		case r = <-started:
			end <- sig // the node is up, so runUntilStopped handles the signal
		case <-time.After(startupGrace):
			f.Log.Info("stopped during startup")
			return nil, nil
		}
	}
	return r.server, startError(r.err)
}

// startupGrace is how long startup may continue after a signal.
const startupGrace = time.Second

// startError attaches the exit code to an error. It prints policy errors as `stint policy check` does.
func startError(err error) error {
	var p *server.PolicyError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, server.ErrConfig):
		return fmt.Errorf("--%w", err)
	case errors.As(err, &p):
		_ = p.Problems.WriteText(os.Stderr) // if that fails, so does the line below it
		return exit.Failed.With(errors.New("not started: the policy has errors (stint policy check lists all of them)"))
	}
	return exit.Failed.With(err)
}

// resolveBind binds the peer and gossip ports to all interfaces if --checks-bind does so for
// checks, --bind is not given, and other nodes are expected: the node has a secret, or joins
// members on other hosts. So the container image has one command for both cases, and a standalone
// node exposes only its client ports.
func (f *serveFlags) resolveBind(given bool) {
	elsewhere := func(join string) bool {
		host, _, err := net.SplitHostPort(join)
		if err != nil {
			host = join
		}
		return host != "" && !cli.IsLoopback(host)
	}
	others := slices.ContainsFunc(f.Join, elsewhere) || (len(f.Join) == 0 && f.secretFile != "")
	if given || !net.ParseIP(f.ChecksBind).IsUnspecified() {
		return
	}
	if others {
		f.Bind = f.ChecksBind
	}
	f.standalone = len(f.Join) == 0 && !others
}

// completeConfig converts flags to the node's configuration. It rejects 0 where the node would
// silently use its default.
func (f *serveFlags) completeConfig() error {
	if f.Port == 0 {
		return errors.New("--port 0: want a fixed port, because the node also uses the next five")
	}
	if f.Patience == 0 {
		return errors.New("--patience 0: want 0.5 to 100")
	}
	for _, a := range []struct{ flag, value string }{{"bind", f.Bind}, {"admin-bind", f.AdminBind}} {
		if a.value == "" {
			return fmt.Errorf("--%s \"\": want an IP address, such as 127.0.0.1 or 0.0.0.0", a.flag)
		}
	}
	f.NoLeases = !f.leases
	f.NoPolicyWait = !f.waitForPolicies
	if f.LogDenials == 0 {
		f.LogDenials = -1 // the node would use its default
	}
	return nil
}
