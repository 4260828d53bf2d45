package serve

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/proxy"
)

// ProxyCommand returns `stint proxy`. version is that of the program.
func ProxyCommand(version string) *cobra.Command {
	f := serveFlags{Config: server.Config{Version: version}}
	var p proxy.Config
	cmd := &cobra.Command{
		Use:   "proxy URL…",
		Short: "Run a node as a rate-limiting reverse proxy for an API",
		Long: `Run a node as a reverse proxy in front of an API. It forwards the requests that its policies allow and
rejects the rest. Those are the policies of --policy, unless --default-policy names others. It also does
everything that "stint serve" does.

URL is the address of a backend, or unix:PATH for a Unix socket. With several backends, each request
goes to a healthy one.

The --listen port opens once the node can decide checks. After SIGTERM the proxy keeps serving for
--drain. It then ends WebSockets and other open-ended streams, and waits up to 10 minutes for the
remaining requests. If you set --leave-timeout, it cuts all of them in time to hand off its counters.`,
		Example: `  # Allow each client address 100 requests a minute to an API on port 3000
  stint proxy http://127.0.0.1:3000 --limit 100/1m --listen :8080

  # Terminate TLS and balance across two backends
  stint proxy http://10.0.0.5:3000 http://10.0.0.6:3000 \
    --health-path /healthz --policy api.yaml --listen :443 --tls-cert api.pem

  # Limit an API that listens on a Unix socket
  stint proxy unix:/run/api.sock --policy api.yaml --listen :8080`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := refusePolicyArgument(cmd, args); err != nil {
				return err
			}
			if len(args) > 0 {
				p.Backends = args
			}
			if len(p.Backends) == 0 {
				return errors.New("missing the backend URL; for example: " +
					"stint proxy http://127.0.0.1:3000 --limit 100/1m")
			}
			if err := f.resolveLimits(cmd.Flags()); err != nil {
				return err
			}
			// With --join or --data, the node may get pushed policies instead.
			if len(f.Policies)+len(f.limits) == 0 && len(f.Join) == 0 && !f.hasOwnData() {
				return errors.New("missing --policy or --limit, so nothing would be limited; " +
					"add --limit 100/1m, or create a policy with: stint policy init --limit 100/1m > api.yaml")
			}
			if err := requirePositive(cmd.Flags(), "connect-timeout", "answer-timeout", "client-timeout"); err != nil {
				return err
			}
			f.Proxy = &p
			return f.serve(cmd.Flags())
		},
	}
	cli.AddFlags(cmd.Flags(), "Proxy", func(fl *pflag.FlagSet) {
		fl.StringSliceVar(&f.limits, "limit", nil,
			"`LIMIT` Limit each client IP address, such as 100/1m, without a policy file. Repeatable.")
		fl.StringSliceVar(&f.trustedProxies, "trusted-proxies", nil,
			"`CIDR,…` With --limit, take the client's address from the X-Forwarded-For of these HTTP load balancers. "+
				"Repeatable. (default: that header is ignored)")
		proxyFlags(fl, &p)
		f.clientCertFlags(fl)
		fl.StringVar(&f.AccessLog, "access-log", "",
			"`FILE` Append one line of JSON per request to this file, or to standard output with -. "+
				"Secrets are hashed. SIGHUP reopens the file. (default: no access log)")
	})
	f.register(cmd.Flags())
	return cmd
}

// limitFile is the name of the policy file that --limit stands for.
const limitFile = "--limit"

// resolveLimits turns --limit into a policy.
func (f *serveFlags) resolveLimits(fl *pflag.FlagSet) error {
	if len(f.Policies) > 0 && cli.OriginOf(fl.Lookup("limit")).Source != cli.FromCommandLine {
		f.limits = nil // STINT_LIMIT may be meant for another command
	}
	if len(f.limits) == 0 && len(f.trustedProxies) > 0 {
		return fmt.Errorf("%s needs --limit: with a policy, list the proxies in its client_ip.trusted_proxies",
			cli.OriginOf(fl.Lookup("trusted-proxies")).Text)
	}
	if len(f.limits) == 0 {
		return nil
	}
	if len(f.Policies) > 0 {
		return fmt.Errorf("--limit cannot be combined with %s: add the limit to the policy as a rule", cli.OriginOf(fl.Lookup("policy")).Text)
	}
	text, err := cli.LimitPolicy(f.limits, f.trustedProxies)
	f.InlinePolicies = []yamlfile.File{{Name: limitFile, Src: text}}
	return err
}

// logLimits says how to continue from --limit, or that a stored push replaces it.
func (f *serveFlags) logLimits(active []*policy.Policy) {
	if !slices.ContainsFunc(active, func(p *policy.Policy) bool { return p.File == limitFile }) {
		f.Log.Warn("--limit is not active, because pushed policies replace it", "hint", "stint policy push --own-files api returns to it")
		return
	}
	flags := ""
	for _, limit := range f.limits {
		if strings.Contains(limit, " ") {
			limit = "'" + limit + "'"
		}
		flags += " --limit " + limit
	}
	hint := "behind a load balancer, add --trusted-proxies; "
	if len(f.trustedProxies) > 0 {
		hint, flags = "", flags+" --trusted-proxies "+strings.Join(f.trustedProxies, ",")
	}
	f.Log.Info("limiting each client address", "limits", strings.Join(f.limits, ", "),
		"hint", hint+"for more rules, run stint policy init"+flags+" > api.yaml, and use --policy api.yaml instead")
}

func (f *serveFlags) clientCertFlags(fl *pflag.FlagSet) {
	fl.StringVar(&f.ListenClientCA, "listen-client-ca", "",
		"`FILE` Require a client certificate (mTLS) signed by a CA in this file on the --listen port. "+
			"It needs --tls-cert. The file is reloaded when it changes.")
	fl.BoolVar(&f.ListenClientCertOptional, "listen-client-cert-optional", false,
		"With --listen-client-ca, also accept clients that present no certificate.")
}

func proxyFlags(fl *pflag.FlagSet, p *proxy.Config) {
	fl.StringVar(&p.Listen, "listen", proxy.DefaultListen,
		"`ADDRESS:PORT` Listen for the API's clients on this address. Use :8080 for all interfaces.")
	fl.StringSliceVar(&p.Backends, "backend", nil,
		"`URL,…` Forward requests to these backends, if none are given as arguments. Repeatable.")
	fl.BoolVar(&p.Sticky, "sticky", false,
		"Send all requests of a client IP address to the same backend, while that is healthy. Socket.IO does not need this.")
	fl.StringVar(&p.HealthPath, "health-path", "",
		"`PATH` Check the health of backends by requesting this path. A status below 400 is healthy. "+
			"(default: a backend is healthy if it accepts connections)")
	fl.StringVar(&p.BackendCA, "backend-ca", "",
		"`FILE` Trust the CAs in this PEM file for HTTPS backends, in addition to the system's. The file is reloaded when it changes.")
	fl.StringSliceVar(&p.ProxyProtocolFrom, "proxy-protocol-from", nil,
		"`CIDR,…` Require a PROXY protocol header (v1 or v2) on connections from these TCP load balancers, "+
			"and take the client's address from it. Repeatable.")
	fl.DurationVar(&p.ConnectTimeout, "connect-timeout", proxy.DefaultConnectTimeout,
		"`DURATION` Wait this long for a connection to a backend.")
	fl.DurationVar(&p.AnswerTimeout, "answer-timeout", proxy.DefaultAnswerTimeout,
		"`DURATION` Wait this long for a backend to start its response, or to read more of a request body. "+
			"The response itself has no time limit.")
	fl.DurationVar(&p.ClientTimeout, "client-timeout", proxy.DefaultClientTimeout,
		"`DURATION` Wait this long for a client that stalls while sending a request body or reading a response. "+
			"The whole transfer has no time limit.")
}
