package serve

import (
	"fmt"
	"time"

	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// serveFlags are the settings of `stint serve`: the node's own, and the flags that the command
// turns into them. Package server has the defaults.
type serveFlags struct {
	server.Config
	secretFile, acceptSecretFile string
	hashKeyFile                  string
	data, settingsFile           string      // see chooseData
	projectData                  projectData // the zero value unless the node has that default
	replicas, maxCounters        int         // see resolveCapacity
	leases                       bool
	validate                     bool
	limits                       []string // of stint proxy --limit
	trustedProxies               []string // of the policy for limits
	waitForPolicies              bool
	drain                        time.Duration
	standalone                   bool // see resolveBind
	reloadInterval               time.Duration
	filesChanged                 chan []string // nil without --reload-interval
	logFormat, logLevel          string
}

// register adds the flags of a node to a command. Each command that runs a node has all of them.
func (f *serveFlags) register(fl *pflag.FlagSet) {
	cli.AddFlags(fl, "Common", f.commonFlags)
	cli.AddFlags(fl, "Cluster", f.clusterFlags)
	cli.AddFlags(fl, "Regions", f.regionFlags)
	cli.AddFlags(fl, "Network", f.networkFlags)
	cli.AddFlags(fl, "Security", f.securityFlags)
	cli.AddFlags(fl, "Failure handling", f.failureFlags)
	cli.AddFlags(fl, "Memory and performance", f.resourceFlags)
	cli.AddFlags(fl, "Graceful shutdown", f.shutdownFlags)
	cli.AddFlags(fl, "Logging and usage", f.reportingFlags)
}

func (f *serveFlags) commonFlags(fl *pflag.FlagSet) {
	fl.StringSliceVar(&f.Policies, "policy", nil,
		"`FILE` Load a policy from this file. Repeatable.")
	fl.StringSliceVar(&f.DefaultPolicies, "default-policy", nil,
		"`NAME,…` Apply these policies in the proxy, and to requests that name none. Repeatable. "+
			"(default: those of --policy, or else of the first push)")
	fl.StringVar(&f.Bind, "bind", server.DefaultBind,
		"`ADDRESS` Listen on this IP address for checks, peer traffic and gossip. Use 0.0.0.0 for all interfaces.")
	fl.IntVar(&f.Port, "port", server.DefaultPort,
		"`PORT` Listen for checks on this port. The peer, gossip, admin, gRPC and Redis ports are the next five, in that order.")
	fl.StringSliceVar(&f.Join, "join", nil,
		"`HOST[:PORT],…` Join the cluster through these members. PORT is the member's gossip port, "+
			"and defaults to this node's. Repeatable.")
	fl.StringVar(&f.data, "data", "",
		"`DIR|off` Keep counters, overrides, blocks, pushed policies, webhook events and usage history in this directory. "+
			"With off, they are lost when all nodes stop. "+
			"(default: $STATE_DIRECTORY, or a directory for this project and port in ~/.local/state/stint)")
	fl.DurationVar(&f.reloadInterval, "reload-interval", 0,
		"`DURATION` Check the policy, table, token and cluster secret files this often, and reload them when they change. "+
			"(default: reload only on SIGHUP)")
	fl.BoolVar(&f.validate, "validate", false,
		"Check the settings and policies, and exit. It opens no port and reads no secret, token or certificate file, "+
			"so it also works in CI.")
}

func (f *serveFlags) clusterFlags(fl *pflag.FlagSet) {
	fl.StringVar(&f.Name, "name", "",
		"`NAME` Set the node's name, which must be unique in the cluster. It may contain letters, digits, dots, "+
			"hyphens and underscores. "+
			"(default: the hostname, plus the port if it is not 7070)")
	fl.StringVar(&f.Advertise, "advertise", "",
		"`ADDRESS` Tell other members to connect to this node at this address. "+
			"(default: --bind, or the local address used to reach the --join members)")
	fl.IntVar(&f.replicas, "replicas", 1,
		"`N` Replicate each partition to this many other nodes: 0, 1 or 2. Counters survive the loss of N nodes at once. "+
			"Each replica takes as much memory as the original.")
	fl.StringVar(&f.Zone, "zone", "",
		"`NAME` Set the node's availability zone or rack. Replicas are placed in other zones, "+
			"so counters survive the loss of a whole zone.")
	fl.DurationVar(&f.JoinWait, "join-wait", server.DefaultJoinWait,
		"`DURATION` Try to reach the --join members for this long. If none responds, the node starts alone, "+
			"as one side of a network partition. With a host name in --join it waits up to 30s longer, for DNS caches to expire.")
	fl.BoolVar(&f.First, "first", false,
		"Bootstrap a new cluster: start immediately, even if no --join member responds. Do not set it permanently, "+
			"for example in a systemd unit.")
	fl.BoolVar(&f.waitForPolicies, "wait-for-policies", true,
		"Keep a starting node unready for up to 5 minutes if it lacks a policy that other members have. "+
			"Turn it off where all nodes read the same files, so that removing or renaming a policy does not stall a rollout.")
}

func (f *serveFlags) regionFlags(fl *pflag.FlagSet) {
	fl.StringVar(&f.Region, "region", "",
		"`NAME` Set the name by which other regions know this cluster. It must be the same on every node of the cluster.")
	fl.StringSliceVar(&f.Regions, "regions", nil,
		"`NAME=URL,…` Count limits together with these other clusters. URL is the https address of a region's check port. "+
			"Repeat a name to give several. The node's own region is ignored. Repeatable.")
	fl.StringVar(&f.RegionTokenFile, "region-token-file", "",
		"`FILE` Send the token in this file to other regions. It needs the role region in their --token-file.")
	fl.StringVar(&f.RegionCA, "region-ca", "",
		"`FILE` Verify the certificates of other regions with the CAs in this PEM file. (default: the system's CAs)")
}

func (f *serveFlags) networkFlags(fl *pflag.FlagSet) {
	fl.BoolVar(&f.GRPC, "grpc", false,
		"Serve gRPC, including Envoy's rate limit and external authorization services, on port 7074 (--port + 4).")
	fl.BoolVar(&f.RESP, "resp", false,
		"Serve the Redis protocol (RESP), with the CL.THROTTLE command, on port 7075 (--port + 5).")
	fl.StringVar(&f.AdminBind, "admin-bind", server.DefaultBind,
		"`ADDRESS` Listen on this IP address for the admin API, dashboard and metrics. "+
			"Without --token-file, other hosts get only /livez, /readyz and /metrics.")
	fl.StringVar(&f.ChecksBind, "checks-bind", "",
		"`ADDRESS` Listen on this IP address for checks over HTTP, gRPC and the Redis protocol. (default: --bind)")
	fl.StringVar(&f.PeersBind, "peers-bind", "",
		"`ADDRESS` Listen on this IP address for peer traffic from other nodes. (default: --bind)")
	fl.StringVar(&f.GossipBind, "gossip-bind", "",
		"`ADDRESS` Listen on this IP address for gossip. (default: --bind)")
	fl.DurationVar(&f.IdleTimeout, "idle-timeout", server.DefaultIdleTimeout,
		"`DURATION` Close client connections that have been idle for this long. The default outlasts proxies, "+
			"which keep idle connections for up to an hour.")
}

func (f *serveFlags) securityFlags(fl *pflag.FlagSet) {
	fl.StringVar(&f.secretFile, "secret-file", "",
		"`FILE` Encrypt and authenticate all traffic between nodes with the cluster secret in this file. "+
			"Without it, only nodes on this host can join.")
	fl.StringVar(&f.acceptSecretFile, cli.AcceptSecretFlag, "",
		"`FILE` Also accept the secret in this file during secret rotation. The node never sends with it. The file may be empty.")
	fl.StringVar(&f.TokenFile, "token-file", "",
		"`FILE` Require a token from clients and operators. The file lists the name, roles and hash of each token, "+
			"as printed by stint token.")
	fl.BoolVar(&f.Insecure, "insecure", false,
		"Let any host join a node that has no --secret-file. If it has no --token-file, let any host send checks and use the whole admin port.")
	fl.StringVar(&f.TLSCert, "tls-cert", "",
		"`FILE` Serve TLS with this PEM certificate on the check, admin, gRPC and Redis ports, "+
			"and on the --listen port of stint proxy. "+
			"The file is reloaded when it changes.")
	fl.StringVar(&f.TLSKey, "tls-key", "",
		"`FILE` Read the certificate's private key from this file. (default: the --tls-cert file)")
	fl.StringVar(&f.TLSClientCA, "tls-client-ca", "",
		"`FILE` Require a client certificate (mTLS) signed by a CA in this file on the check, admin, gRPC and Redis ports. "+
			"It does not apply to /livez and /readyz, or to the --listen port of stint proxy, which has --listen-client-ca.")
	fl.StringVar(&f.hashKeyFile, "hash-key-file", "",
		"`FILE` Hash rate limit keys and secret attributes with the secret in this file. It must be the same on every node and must "+
			"never change. Without it, a secret attribute is shown as its plain SHA-256, even if the cluster has a secret.")
	fl.StringSliceVar(&f.AllowedHosts, "allowed-hosts", nil,
		"`NAME,…` Accept browser requests for these host names. IP addresses, "+
			"localhost and the names of nodes are always accepted. Repeatable.")
	fl.BoolVar(&f.NotifyPrivate, "notify-private", false,
		"Allow webhooks, and the JWT keys and tables of pushed policies, at private, loopback and other special-purpose addresses.")
}

func (f *serveFlags) failureFlags(fl *pflag.FlagSet) {
	fl.Func("failure-mode",
		"`allow|deny` Fail open (allow) or fail closed (deny) when no node can decide a check. "+
			"A rule can override this. (default: allow)",
		parseInto(&f.FailureMode, transport.ParseMode))
	fl.Func("on-split",
		"`full|share|deny` During a network partition, let each side allow the full limit (full) or a fraction of it (share). "+
			"With deny, only the majority side decides, and --failure-mode applies on the others. "+
			"A rule can override this. (default: deny for a rule that fails closed, otherwise full)",
		parseInto(&f.OnSplit, transport.ParseOnSplit))
	fl.Func("on-full",
		"`allow|deny` Allow or deny a new key when memory is full and no counter can be evicted, "+
			"because all of them are denying requests. (default: each rule's failure mode)",
		parseInto(&f.OnFull, transport.ParseMode))
	fl.Float64Var(&f.Patience, "patience", 1,
		"`FACTOR` Multiply the timeouts between nodes by this factor, from 0.5 to 100. "+
			"Use 1 for every 40 ms of round-trip time. They grow by themselves while a node is short of CPU. "+
			"It must be the same on every node.")
}

func (f *serveFlags) resourceFlags(fl *pflag.FlagSet) {
	fl.IntVar(&f.maxCounters, "max-counters", 0,
		"`N` Keep at most this many counters in memory, including replicas. A key has one counter per limit, "+
			"and each needs 200 bytes of the memory limit. "+
			"(default: as many as fit in the process's memory limit, up to 8388608)")
	fl.Func("max-body",
		"`SIZE` Read request bodies up to this size when a policy uses fields of the body. "+
			"Each port reserves memory for at least one such body. "+
			fmt.Sprintf("(default: %dMB)", request.DefaultMaxBody>>20),
		parseInto(&f.MaxBody, parseSize))
	fl.BoolVar(&f.leases, "leases", true,
		"Lease quota for hot keys to the nodes that receive their checks, and cache denials. With --leases=false, "+
			"every check goes to the key's holder.")
}

func (f *serveFlags) shutdownFlags(fl *pflag.FlagSet) {
	fl.DurationVar(&f.drain, "drain", defaultDrain,
		"`DURATION` Keep serving for this long after SIGTERM, while load balancers remove the node. "+
			"If you set --leave-timeout, it can be at most half of that.")
	fl.DurationVar(&f.LeaveTimeout, "leave-timeout", 0,
		"`DURATION` Exit within this time after SIGTERM. Requests in flight are cut early enough to leave 40% of it, up to 8s, "+
			"for the handoff of counters. Only handing over and saving usage can take longer. "+
			"(default: 10s, and up to 10m for a slow handoff or forwarded requests, or 30s if no other node serves)")
}

func (f *serveFlags) reportingFlags(fl *pflag.FlagSet) {
	fl.StringVar(&f.logLevel, "log-level", "info",
		"`debug|info|warn|error` Log messages of this level and above.")
	fl.StringVar(&f.logFormat, "log-format", "auto",
		"`auto|text|json` Write the log in this format. With auto, it is text on a terminal and JSON otherwise.")
	fl.IntVar(&f.LogDenials, "log-denials", server.DefaultLogDenials,
		"`N` Log a sample of denied checks, in at most this many lines per minute. Use 0 to log none.")
	fl.IntVar(&f.UsageKeys, "usage-keys", server.DefaultUsageKeys,
		"`N` Keep usage reports exact for this many customers. The maximum, 100000, needs 1 GiB of memory. "+
			"It must be the same on every node.")
	fl.StringVar(&f.CustomerPages, "customer-pages", "",
		"`URL` Serve pages that show customers their own limits and usage. "+
			"URL is the public address of the check port or of the proxy, "+
			"such as https://limits.example.com, and must be the same on every node.")
}

// parseInto returns a flag function that stores the result of parse.
func parseInto[T any](to *T, parse func(string) (T, error)) func(string) error {
	return func(text string) (err error) {
		*to, err = parse(text)
		return err
	}
}
