// Package serve has the commands that run a node, `stint serve` and `stint proxy`: their flags, the start, signals and the stop. Package server has the node.
package serve

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/nodelog"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// serveFlags are the settings of `stint serve`: the node's own, and the flags that the command turns into them. Package server has the defaults.
type serveFlags struct {
	server.Config
	secretFile, acceptSecretFile string
	hashKeyFile                  string
	backups, leases              bool
	drain                        time.Duration
	alone                        bool // see settleBind
	logFormat, logLevel          string
}

// Command returns `stint serve`. version is that of the program.
func Command(version string) *cobra.Command {
	f := serveFlags{Config: server.Config{Version: version}}
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a node",
		Long: `Runs a node until it is told to stop (SIGTERM, Ctrl-C). Then it goes on answering for a while (--drain),
hands its place to the others and says goodbye. SIGHUP reads the files with policies, tokens and the
cluster's secrets again; where they have a mistake, the old ones stay in force.

--port P sets a family of ports: checks P, peers P+1, gossip P+2 (TCP and UDP), admin P+3, gRPC P+4 (--grpc),
Redis clients P+5 (--resp).`,
		Example: `  stint serve                                                  # a cluster of one
  stint serve --policy api.yaml                                # with a published rate-limit page

  # two nodes on this machine: both know both
  stint serve --name n0 --port 7070 --join 127.0.0.1:7072,127.0.0.1:7172
  stint serve --name n1 --port 7170 --join 127.0.0.1:7072,127.0.0.1:7172`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.settleBind(cmd.Flags().Changed("bind"))
			return f.serve(cmd.Flags())
		},
	}
	f.register(cmd.Flags())
	return cmd
}

// register adds the flags of a node to a command. Each command that runs a node has all of them.
func (f *serveFlags) register(fl *pflag.FlagSet) {
	fl.StringVar(&f.Name, "name", "", "this node's `NAME`, unique in the cluster: letters, digits, ., - and _ (default: the host's, with the port unless it is 7070)")
	fl.IntVar(&f.Port, "port", server.DefaultPort, "first `PORT` of the family")
	fl.StringVar(&f.Bind, "bind", server.DefaultBind, "`ADDRESS` to listen on for checks, peers and gossip")
	fl.StringVar(&f.ChecksBind, "checks-bind", "", "`ADDRESS` to listen on for checks (default: --bind)")
	fl.StringVar(&f.PeersBind, "peers-bind", "", "`ADDRESS` to listen on for messages of other nodes (default: --bind)")
	fl.StringVar(&f.GossipBind, "gossip-bind", "", "`ADDRESS` to listen on for gossip (default: --bind)")
	fl.StringVar(&f.Advertise, "advertise", "", "`ADDRESS` that other members reach this node at (default: --bind, or the address from which this host calls those to join)")
	fl.StringVar(&f.AdminBind, "admin-bind", "127.0.0.1", "`ADDRESS` to listen on for admin and metrics; give the node a --token-file if others reach it")
	fl.BoolVar(&f.GRPC, "grpc", false, "open a port for callers that speak gRPC, on the address for checks")
	fl.BoolVar(&f.RESP, "resp", false, "open the port for Redis clients, which then have the command CL.THROTTLE")
	fl.StringVar(&f.TokenFile, "token-file", "", "`FILE` with the names, roles and hashes of tokens: callers and operators then need one; stint token makes it")
	fl.StringVar(&f.CustomerPages, "customer-pages", "", "`URL` at which customers reach the port for checks, such as https://limits.example.com: operators can then give them links to their limits and use; the same on every node")
	fl.StringSliceVar(&f.AllowedHosts, "allowed-hosts", nil, "`NAME,…` by which browsers may ask this node; addresses, localhost and the names of nodes always may; repeatable")
	fl.StringSliceVar(&f.Join, "join", nil, "`HOST:GOSSIP,…` of members to join; the port may be left out if it is this node's own; repeatable")
	fl.DurationVar(&f.JoinWait, "join-wait", server.DefaultJoinWait, "how long to call the members to join; if none answers, the node then begins alone, as one side of a split")
	fl.BoolVar(&f.First, "first", false, "begin at once, though the members to join do not answer; not for a unit file")
	fl.StringSliceVar(&f.Policies, "policy", nil, "policy `FILE`; repeatable")
	fl.BoolVar(&f.NotifyPrivate, "notify-private", false, "let policies send notices to private, loopback and other special addresses too")
	fl.StringVar(&f.secretFile, "secret-file", "", "`FILE` with the cluster's secret: all that nodes say to each other is encrypted and authenticated with it")
	fl.StringVar(&f.acceptSecretFile, cli.AcceptSecretFlag, "", "`FILE` with a second secret that this node accepts but does not send with, while the cluster's secret is changed; it may be empty")
	fl.StringVar(&f.hashKeyFile, "hash-key-file", "", "`FILE` with the cluster's hash key, the same on every node and never changed (default: made from the secret)")
	fl.StringVar(&f.TLSCert, "tls-cert", "", "`FILE` with this node's certificate: checks and admin then speak TLS; read again when it changes")
	fl.StringVar(&f.TLSKey, "tls-key", "", "`FILE` with the certificate's key (default: that of --tls-cert)")
	fl.StringVar(&f.TLSClientCA, "tls-client-ca", "", "`FILE` with authorities: callers must have a certificate that one of them has signed")
	fl.Func("failure-mode", "`allow|deny`: the answer when nobody can decide and the rule does not say (default: allow)", reads(&f.FailureMode, transport.ParseMode))
	fl.Func("on-full", "`allow|deny`: the answer for a new key when every line in memory is denying (default: allow)", reads(&f.OnFull, transport.ParseMode))
	fl.IntVar(&f.MaxLines, "max-lines", 0, "most `LINES` in memory, one per key and limit, copies included, 64 bytes each and some room (default: what fits the memory that the process may use, 8388608 at most)")
	fl.Func("max-body", fmt.Sprintf("the longest request body, as `SIZE`, that is read for the fields that policies name; each port has memory for one such body at least (default: %dMB)", policy.DefaultMaxBody>>20), reads(&f.MaxBody, parseSize))
	fl.Float64Var(&f.Patience, "patience", 1, "`FACTOR`, 0.5 to 100, by which nodes wait longer for each other, on machines or networks that stall; the same on every node")
	fl.Func("on-split", "`full|share|deny`: what each side of a split cluster may grant where the rule does not say (default: full)", reads(&f.OnSplit, transport.ParseOnSplit))
	fl.BoolVar(&f.leases, "leases", true, "lend hits of hot keys to the nodes that are asked for them, and remember denials; without, every check goes to its key's holder")
	fl.BoolVar(&f.backups, "backups", true, "keep a copy of each partition on another node; without, a crash forgets what the node held, and memory is half")
	fl.IntVar(&f.Copies, "copies", 1, "`N`, 1 or 2: how many other nodes have a copy of each partition; with 2, two nodes may be lost at once, and memory is half as much again")
	fl.StringVar(&f.Zone, "zone", "", "`NAME` of the data centre or rack that the node is in; the copies go to other zones, so a whole zone may be lost")
	fl.StringVar(&f.Data, "data", "", "`DIR` for what outlives a stop of all nodes: counts, overrides, blocks, pushed policies, notices, and the history of usage (default: none is kept)")
	fl.DurationVar(&f.drain, "drain", usualDrain, "after SIGTERM, go on answering callers for so long, until load balancers send them elsewhere; at most half of --leave-timeout")
	fl.DurationVar(&f.LeaveTimeout, "leave-timeout", server.DefaultLeaveTimeout, "most time between SIGTERM and the end: for the drain, what is in flight, and the handover")
	fl.DurationVar(&f.IdleTimeout, "idle-timeout", server.DefaultIdleTimeout, "close callers' connections that were idle for so long; proxies keep theirs for up to an hour")
	fl.StringVar(&f.logFormat, "log-format", "auto", "`auto|text|json`; auto is text on a terminal")
	fl.IntVar(&f.LogDenials, "log-denials", server.DefaultLogDenials, "most log `LINES` a minute about denied checks, each for a sample of them; 0 for none")
	fl.IntVar(&f.UsageKeys, "usage-keys", server.DefaultUsageKeys, "how many `KEYS` of each day the history of usage keeps, up to 100000, which take 50 MB more; the same on every node")
	fl.StringVar(&f.logLevel, "log-level", "info", "`debug|info|warn|error`")
}

// reads returns a function for a flag whose text parse reads.
func reads[T any](to *T, parse func(string) (T, error)) func(string) error {
	return func(text string) (err error) {
		*to, err = parse(text)
		return err
	}
}

// wantTimes refuses times of 0 and less. The node would take 0 for its default.
func wantTimes(fl *pflag.FlagSet, names ...string) error {
	for _, name := range names {
		if d, err := fl.GetDuration(name); err != nil || d <= 0 {
			return fmt.Errorf("--%s %v: want more than 0", name, d)
		}
	}
	return nil
}

// serve starts a node, and runs it until a signal comes (stop.go).
func (f *serveFlags) serve(fl *pflag.FlagSet) error {
	if err := errors.Join(wantTimes(fl, "join-wait", "idle-timeout", "leave-timeout"), f.settleDrain(fl.Changed("drain"))); err != nil {
		return err
	}
	log, lines, err := nodelog.New(os.Stderr, f.logFormat, f.logLevel)
	if err != nil {
		return err
	}
	defer lines.Close(nodelog.LastLines)
	f.Log, f.LogDropped, f.OwnsProcess = log, lines.Dropped, true
	for _, v := range cli.StrayVariables {
		log.Warn("this variable is no setting, and has no effect (stint serve --help lists them)"+v.Hint, "variable", v.Name)
	}
	if err := f.settle(); err != nil {
		return err
	}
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

// start starts the node. The start may take long if a disk does not answer. Then a signal ends it, and start returns neither a server nor an error.
func (f *serveFlags) start(end chan os.Signal) (*server.Server, error) {
	type result struct {
		server *server.Server
		err    error
	}
	started := make(chan result, 1)
	go func() {
		s, err := server.Start(f.Config)
		started <- result{s, err}
	}()
	var r result
	select {
	case r = <-started:
	case sig := <-end:
		select {
		case r = <-started:
			end <- sig // the node is up, so runUntilStopped handles the signal
		case <-time.After(lastMoments):
			f.Log.Info("stopped before the start was done")
			return nil, nil
		}
	}
	return r.server, startError(r.err)
}

// lastMoments is how long a start may still take after a signal.
const lastMoments = time.Second

// startError gives an error its exit code. It prints the mistakes in policies as `stint policy check` does.
func startError(err error) error {
	var p *server.PolicyError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, server.ErrConfig):
		return fmt.Errorf("--%w", err)
	case errors.As(err, &p):
		_ = p.Problems.WriteText(os.Stderr) // if that fails, so does the line below it
		return exit.Failed.With(errors.New("not started: the policy has mistakes (stint policy check shows all of them)"))
	}
	return exit.Failed.With(err)
}

// settleBind opens the ports for nodes if --checks-bind opens that for callers, --bind says nothing (given is false), and other nodes are to come: this one has
// a secret, or joins some on other machines. So the image has one command for both, and a node that is alone has only callers.
func (f *serveFlags) settleBind(given bool) {
	elsewhere := func(join string) bool {
		host, _, err := net.SplitHostPort(join)
		if err != nil {
			host = join
		}
		return host != "" && !cli.IsLoopback(host)
	}
	others := slices.ContainsFunc(f.Join, elsewhere) || len(f.Join) == 0 && f.secretFile != ""
	if given || !net.ParseIP(f.ChecksBind).IsUnspecified() {
		return
	}
	if others {
		f.Bind = f.ChecksBind
	}
	f.alone = len(f.Join) == 0 && !others
}

// settle reads the files with secrets, and turns flags into settings of the node. It refuses 0 where the node would
// use its default instead.
func (f *serveFlags) settle() (err error) {
	if f.Port == 0 {
		return errors.New("--port 0: want 1 and more, as the family needs the ports above it")
	}
	if f.Copies == 0 {
		return errors.New("--copies 0: want 1 or 2, or --backups=false")
	}
	if f.Patience == 0 {
		return errors.New("--patience 0: want more than 0")
	}
	for _, a := range []struct{ flag, value string }{{"bind", f.Bind}, {"admin-bind", f.AdminBind}} {
		if a.value == "" {
			return fmt.Errorf("--%s \"\": want an IP address, such as 127.0.0.1 or 0.0.0.0", a.flag)
		}
	}
	if f.Secret, f.AcceptSecret, err = f.readSecrets(); err != nil {
		return err
	}
	if f.TLSCert != "" {
		f.warnOfReaders("tls-key", cmp.Or(f.TLSKey, f.TLSCert))
	}
	f.HashKey, err = f.readSecret("hash-key-file", f.hashKeyFile)
	f.NoBackups, f.NoLeases = !f.backups, !f.leases
	if f.LogDenials == 0 {
		f.LogDenials = -1 // the node would use its default
	}
	return err
}

// logStart logs the node's addresses and policies, and a command that asks the node.
func (f *serveFlags) logStart(s *server.Server) {
	policies := []string{}
	for _, p := range s.Policies() {
		policies = append(policies, p.Name)
	}
	host := cmp.Or(f.ChecksBind, f.Bind)
	ports := []any{"checks", s.Addr(), "peers", addr(cmp.Or(f.PeersBind, f.Bind), f.Port+server.PeersOffset),
		"gossip", addr(cmp.Or(f.GossipBind, f.Bind), f.Port+server.GossipOffset), "admin", addr(f.AdminBind, f.Port+server.AdminOffset)}
	if f.GRPC {
		ports = append(ports, "grpc", addr(host, f.Port+server.GRPCOffset))
	}
	f.Log.With("version", f.Version, "name", s.Name()).With(ports...).Info("stint", "policies", policies, "join", f.Join)
	if f.alone {
		f.Log.Info("only callers reach this node: give it --secret-file or --join if other nodes are to join it")
	}
	if ip := net.ParseIP(host); ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	token, tls := show.If(f.TokenFile != "", "-H 'Stint-Token: …' "), show.If(f.TLSCert != "", "--cacert CA.pem https://")
	if f.Proxy != nil {
		return // the node says so once the API is open
	}
	f.Log.Info("try it: curl -s " + token + tls + addr(host, f.Port) + `/v1/check -d '{"checks":[{"key":"account:42","limits":["5/1m"]}]}'`)
}

func addr(host string, port int) string {
	return net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(port))
}
