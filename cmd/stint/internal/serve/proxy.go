package serve

import (
	"errors"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/proxy"
)

// ProxyCommand returns `stint proxy`. version is that of the program.
func ProxyCommand(version string) *cobra.Command {
	f := serveFlags{Config: server.Config{Version: version}}
	var p proxy.Config
	cmd := &cobra.Command{
		Use:   "proxy URL…",
		Short: "Run a node in front of an API, and limit its clients",
		Long: `Runs a whole node, as stint serve does, that also answers the clients of an API. It passes on what the policies allow, and
answers the rest. URL is where the API listens, or unix: and the path of its socket. With several, each request goes to a
healthy one.

The port for clients opens when the node can decide. After SIGTERM it goes on answering for a while (--drain), and
requests and streams may finish (--leave-timeout).`,
		Example: `  stint proxy http://127.0.0.1:3000 --policy api.yaml --listen :8080

  # an API that runs twice, behind a certificate
  stint proxy http://10.0.0.5:3000 http://10.0.0.6:3000 --health-path /healthz \
    --policy api.yaml --listen :443 --tls-cert api.pem

  # an API on a Unix socket
  stint proxy unix:/run/api.sock --policy api.yaml --listen :8080`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				p.Backends = args
			}
			if len(p.Backends) == 0 {
				return errors.New("where is your API? stint proxy http://127.0.0.1:3000 --policy api.yaml --listen :8080")
			}
			if len(f.Policies) == 0 && len(f.Join) == 0 && f.Data == "" { // others may have pushed policies to all nodes
				return errors.New("there is no --policy, so nothing would be limited. This writes one to begin with: stint policy init > api.yaml")
			}
			if err := wantTimes(cmd.Flags(), "connect-timeout", "answer-timeout", "client-timeout"); err != nil {
				return err
			}
			f.Proxy = &p
			return f.serve(cmd.Flags())
		},
	}
	fl := cmd.Flags()
	fl.StringVar(&p.Listen, "listen", proxy.DefaultListen, "`ADDRESS:PORT` for the API's clients; :8080 is on all addresses of this machine")
	fl.StringSliceVar(&p.Backends, "backend", nil, "`URL,…` of the API, in place of arguments; repeatable")
	fl.StringVar(&p.BackendCA, "backend-ca", "", "`FILE` (PEM) with authorities that sign the certificates of backends, besides those that this system trusts; read again when it changes")
	fl.StringVar(&p.HealthPath, "health-path", "", "`PATH` that a healthy backend answers with a status below 400 (default: a backend is healthy if it accepts connections)")
	fl.DurationVar(&p.ConnectTimeout, "connect-timeout", proxy.DefaultConnectTimeout, "how long to wait for a connection to a backend")
	fl.DurationVar(&p.AnswerTimeout, "answer-timeout", proxy.DefaultAnswerTimeout, "how long a backend may take to begin an answer, or to read more of an upload; the answer itself may take any time")
	fl.DurationVar(&p.ClientTimeout, "client-timeout", proxy.DefaultClientTimeout, "how long a client may pause in the middle of a request's body or of its answer; the whole may take any time")
	f.register(fl)
	return cmd
}
