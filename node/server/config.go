package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/regions"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/proxy"
)

// A node listens on consecutive ports. Config.Port is the check port, and these are the offsets of
// the others.
const (
	PeersOffset  = 1
	GossipOffset = 2
	AdminOffset  = 3
	GRPCOffset   = 4 // only with Config.GRPC
	RESPOffset   = 5 // only with Config.RESP

	// maxPort leaves space for all other ports, including the optional ones.
	maxPort = 65535 - 5
)

// Default values of the fields of Config.
const (
	DefaultPort         = 7070
	DefaultBind         = "127.0.0.1"
	DefaultJoinWait     = 15 * time.Second
	DefaultLeaveTimeout = 10 * time.Second
	DefaultIdleTimeout  = 75 * time.Minute
	DefaultLogDenials   = 6
	DefaultUsageKeys    = usagehistory.DayKeys
)

// A Config configures a node. The zero value is a single-node cluster on loopback. Most fields
// correspond to the `stint serve` flag of the same name.
type Config struct {
	// Name identifies the node in the cluster. It must be unique and 1 to 64 bytes long. Default:
	// the hostname, followed by the port unless that is 7070.
	Name string
	// hasDefaultName says that Name follows from the hostname.
	hasDefaultName bool
	// Port is the check port. The next three ports are the peer, gossip (TCP and UDP) and admin
	// ports. Default: 7070.
	Port int
	// Bind is the IP address of the check, peer and gossip ports. Without a TokenFile, anyone who
	// can reach the check port can use it. Default: 127.0.0.1.
	Bind string
	// ChecksBind, PeersBind and GossipBind override Bind for one port each.
	ChecksBind, PeersBind, GossipBind string
	// AdminBind is the IP address of the admin port. Without a TokenFile or a TLSClientCA, other hosts
	// get only its health checks and metrics. Default: 127.0.0.1.
	AdminBind string
	// Advertise is the address at which other members reach this node. Default: Bind, or the
	// address from which this host connects to the members in Join.
	Advertise string
	// GRPC opens the gRPC port, on ChecksBind.
	GRPC bool
	// NoNetwork opens no ports. The node is then a single-node cluster that only this program can
	// call.
	NoNetwork bool
	// Network replaces the operating system's sockets. It may be nil. All of its addresses count as this host's.
	Network Network

	// Zone is the node's failure domain, such as a data center or a rack. Replicas are placed in
	// other zones. Empty means unknown.
	Zone string
	// Join lists the seed nodes, as HOST or HOST:GOSSIPPORT. Use the same full list on every node:
	// a node ignores its own address.
	Join []string
	// JoinWait is how long the node tries the seeds before it starts serving alone, as one side of
	// a network partition. Default: 15 s.
	JoinWait time.Duration
	// First makes the node serve immediately, even if no seed responds.
	First bool
	// Secret encrypts and authenticates all traffic between nodes. It must be the same on all nodes
	// and at least 16 bytes long. Without it, only nodes on this host can join.
	Secret []byte
	// AcceptSecret is a second secret that the node accepts during secret rotation. It may be nil.
	// See [Server.SetSecrets].
	AcceptSecret []byte
	// ownSecret says that Secret is random, and that no other node has it.
	ownSecret bool
	// HashKey is the secret with which callers' keys are hashed. It must be the same on all nodes,
	// be at least 16 bytes long, and never change during the life of the cluster. If it is nil, the
	// nodes derive it from the cluster's first Secret, or choose a random one if there was none.
	HashKey []byte

	// Region is the name of the node's cluster among joined regions. Regions lists the others, each as
	// NAME=URL with the https URL of its check port. A name may have several URLs, and the node's own
	// region is ignored. Regions requires Region, TokenFile and RegionTokenFile.
	Region  string
	Regions []string
	// RegionTokenFile is the path of the token that the node sends to other regions. RegionCA is the path
	// of the PEM certificates with which it verifies them. Default: those of the system.
	RegionTokenFile, RegionCA string
	// otherRegions is Regions, parsed.
	otherRegions []regions.Region

	// TokenFile is the path of a file with the tokens of callers and operators, and their roles. If
	// it is set, every request over the network needs a token.
	TokenFile string
	// Insecure lets other hosts join a node that has no Secret. Without a TokenFile, it also lets them
	// send checks and use the whole admin API.
	Insecure bool
	// AllowedHosts lists the hostnames that browsers may use for this node, in addition to those in
	// Name, Advertise and Join. Other clients may use any hostname.
	AllowedHosts []string
	// TLSCert is the path of a PEM certificate that enables TLS on the check and admin ports.
	// TLSKey is the path of its private key; by default the key is read from TLSCert. TLSClientCA
	// enables mTLS: clients must present a certificate signed by a CA in that file. See
	// [Server.Reload].
	TLSCert, TLSKey, TLSClientCA string
	// ListenClientCA enables mTLS on the port of Proxy: the API's clients must present a certificate
	// signed by a CA in that file. With ListenClientCertOptional, they may also present none.
	ListenClientCA           string
	ListenClientCertOptional bool

	// RESP opens the Redis protocol port, on ChecksBind. It serves the command CL.THROTTLE.
	RESP bool
	// Proxy runs a reverse proxy that enforces the policies in front of an API. If it is nil, the
	// node only serves checks.
	Proxy *proxy.Config
	// Policies lists the paths of policy files. See [Server.Reload].
	Policies []string
	// InlinePolicies are policy files that exist only in memory. They apply together with Policies.
	InlinePolicies []yamlfile.File
	// DefaultPolicies names the policies for the proxy, and for requests that name none, like --default-policy.
	DefaultPolicies []string
	// NoPolicyWait lets a starting node become ready although it lacks a policy of other members,
	// like --wait-for-policies=false.
	NoPolicyWait bool
	// NotifyPrivate allows webhooks at private, loopback and other special-purpose addresses.
	NotifyPrivate bool
	// FailureMode is the decision when no node can decide: Allow fails open and Deny fails closed.
	// OnFull is the decision for a new key when the counter table is full and every counter is
	// denying. FailureMode defaults to Allow, and OnFull to each rule's failure mode.
	FailureMode, OnFull transport.Mode
	// OnSplit sets how much each side of a network partition may allow. By default, a rule that fails
	// closed gets its limit only once, and any other gets it on each side.
	OnSplit transport.OnSplit
	// Patience scales all timeouts between nodes. It ranges from 0.5 to 100 and must be the same on
	// all nodes. Default: 1.
	Patience float64
	// NoLeases disables leases, so that every check goes to the holder of its key.
	NoLeases bool
	// NoReplication disables replication, like --replicas 0.
	NoReplication bool
	// Replicas is the number of replicas of each partition, 1 or 2 (--replicas). Default: 1.
	Replicas int

	// MaxLines is the maximum number of counters in memory (--max-counters). A key has one counter
	// per limit, and each needs 200 bytes of the memory limit. Default: as many as fit in the memory
	// limit of the process.
	MaxLines int
	// MaxBody is the maximum number of bytes read from a request body to find the fields that
	// policies use. Default: 20 MiB.
	MaxBody int64
	// Data is the directory in which the node persists counter snapshots and the usage history. If
	// it is empty, the node writes nothing to disk.
	Data string
	// DataFailure says why Data is empty although the user has not asked for that. Health reports it. It may be nil.
	DataFailure error
	// UnreadData is a directory that may have this node's latest state, instead of Data. Health reports it for a day,
	// unless another node uses it.
	UnreadData string
	// LeaveTimeout bounds the graceful shutdown in [Server.Stop]. By default, the node hands off its counters
	// within 10 s, or 5 s after a longer drain. A handoff that still advances may take up to 10 minutes. So may
	// requests that the proxy or Envoy's ext_proc has forwarded, or 30 s if neither another node nor a successor serves.
	LeaveTimeout time.Duration
	// hasDefaultLeaveTimeout says that LeaveTimeout was not set.
	hasDefaultLeaveTimeout bool
	// InterruptWait, if set, is called when that wait for requests begins. The end of its context cuts them.
	InterruptWait func() (context.Context, context.CancelFunc)
	// IdleTimeout is how long a client connection may be idle before the node closes it. Default:
	// 75 minutes.
	IdleTimeout time.Duration

	// LogDenials is the maximum number of denied checks logged per minute. -1 logs none. Default:
	// 6.
	LogDenials int

	// UsageKeys is the number of customers for which usage reports are exact. 100,000 need 1 GiB of
	// memory. It must be the same on all nodes. Default: 10,000.
	UsageKeys int

	// CustomerPages is the URL at which customers reach the check port or the proxy.
	// It enables links to a page
	// that shows a customer's limits and usage. If it is empty, these pages are disabled.
	CustomerPages string

	// OwnsProcess declares that nothing else runs in this process. The node then tunes the garbage
	// collector, unless GOGC or GOMEMLIMIT is set.
	OwnsProcess bool
	// Version is the program's version, as reported to other members and in metrics.
	Version string
	// Log receives the node's log. Its handler must not block. Default: slog.Default().
	Log *slog.Logger
	// LogDropped returns how many log lines were dropped, for metrics. It may be nil.
	LogDropped func() uint64
	// AccessLog is the path of the proxy's access log, or "-" for standard output. If it is empty,
	// there is none. [Server.Reload] reopens the file.
	AccessLog string
	// Tracing records the decisions of all integrations as spans. It may be nil.
	Tracing Tracing
}

// With less than minPatience, ordinary delays of the scheduler look like faults. With more than
// maxPatience, a failover takes half a minute.
const minPatience, maxPatience = 0.5, 100

// maxBody is far larger than any request body whose fields a policy would read.
const maxBody = 1 << 30

// maxLogDenials is a hundred lines a second. More would not be a sample.
const maxLogDenials = 6000

// ErrConfig is wrapped by every error about an invalid Config. The text of such an error starts
// with the name of the flag, without the dashes.
var ErrConfig = errors.New("invalid setting")

// A PolicyError reports invalid policy files. Its Problems field lists every problem.
type PolicyError = policyset.PolicyError

// A taggedError matches a sentinel such as ErrConfig in errors.Is, but has only the text of its cause.
type taggedError struct {
	error
	sentinel error
}

func (e taggedError) Is(target error) bool { return target == e.sentinel }
func (e taggedError) Unwrap() error        { return e.error }

func configError(format string, args ...any) error {
	return taggedError{fmt.Errorf(format, args...), ErrConfig}
}

// fill sets the defaults, and returns an error if a value cannot be used.
func (c *Config) fill() error {
	c.Port = cmp.Or(c.Port, DefaultPort)
	c.Bind = cmp.Or(c.Bind, DefaultBind)
	c.ChecksBind = cmp.Or(c.ChecksBind, c.Bind)
	c.PeersBind = cmp.Or(c.PeersBind, c.Bind)
	c.GossipBind = cmp.Or(c.GossipBind, c.Bind)
	c.AdminBind = cmp.Or(c.AdminBind, DefaultBind)
	c.JoinWait = cmp.Or(c.JoinWait, DefaultJoinWait)
	c.hasDefaultLeaveTimeout = c.LeaveTimeout == 0
	c.LeaveTimeout = cmp.Or(c.LeaveTimeout, DefaultLeaveTimeout)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, DefaultIdleTimeout)
	c.LogDenials = cmp.Or(c.LogDenials, DefaultLogDenials)
	c.UsageKeys = cmp.Or(c.UsageKeys, DefaultUsageKeys)
	c.Patience = cmp.Or(c.Patience, 1)
	c.Replicas = cmp.Or(c.Replicas, 1)
	c.FailureMode = cmp.Or(c.FailureMode, transport.Allow)
	c.MaxBody = cmp.Or(c.MaxBody, request.DefaultMaxBody)
	c.Log = cmp.Or(c.Log, slog.Default())
	for _, check := range []func() error{
		c.fillName, c.checkBinds, c.checkBounds, c.requireSecretWithTokens, c.checkCustomerPages, c.fillProxy, c.fillRegions,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Config) checkBounds() error {
	switch {
	case c.Port < 1 || c.Port > maxPort:
		return configError("port %d: want 1 to %d, because the node also uses the following ports", c.Port, maxPort)
	case len(c.AcceptSecret) > 0 && len(c.Secret) == 0:
		return configError("accept-secret-file: requires --secret-file, which has the secret that the node sends with")
	case c.JoinWait < 0:
		return configError("join-wait %v: want more than 0", c.JoinWait)
	case c.LeaveTimeout < 0:
		return configError("leave-timeout %v: want more than 0", c.LeaveTimeout)
	case c.IdleTimeout < 0:
		return configError("idle-timeout %v: want more than 0", c.IdleTimeout)
	case c.MaxLines < 0:
		return configError("max-counters %d: want at least 1, or 0 to fit the available memory", c.MaxLines)
	case c.MaxBody < 0 || c.MaxBody > maxBody:
		return configError("max-body %d: want 1 byte to 1GB", c.MaxBody)
	case c.LogDenials < -1 || c.LogDenials > maxLogDenials:
		return configError("log-denials %d: want 0 to %d lines per minute", c.LogDenials, maxLogDenials)
	case c.UsageKeys < usagehistory.DayKeys || c.UsageKeys > usagehistory.MaxDayKeys:
		return configError("usage-keys %d: want %d to %d", c.UsageKeys, usagehistory.DayKeys, usagehistory.MaxDayKeys)
	case !(c.Patience >= minPatience && c.Patience <= maxPatience): // negated, so that it also rejects NaN
		return configError("patience %v: want %v to %v", c.Patience, minPatience, maxPatience)
	case c.Replicas < 0 || c.Replicas > hold.MaxReplicas:
		return configError("replicas %d: want 0 to %d", c.Replicas, hold.MaxReplicas)
	case !members.ValidZone(c.Zone):
		return configError("zone %.40q: want up to %d letters, digits, dots, dashes and underscores, starting with a letter or digit", c.Zone, members.MaxZone)
	case c.RESP && c.NoNetwork:
		return configError("resp: cannot open the Redis port with NoNetwork")
	}
	if err := c.timers().Check(); err != nil {
		return configError("patience %v: %w", c.Patience, err)
	}
	return nil
}

func (c *Config) checkCustomerPages() error {
	if c.CustomerPages == "" {
		return nil
	}
	u, err := url.Parse(c.CustomerPages)
	isHTTP := err == nil && (u.Scheme == "https" || u.Scheme == "http")
	if !isHTTP || u.Host == "" || u.RawQuery != "" || u.Fragment != "" {
		return configError("customer-pages %q: want the URL at which customers reach the check port or the proxy, such as https://limits.example.com", c.CustomerPages)
	}
	if !c.hasClusterSecret() {
		return configError("customer-pages: requires --secret-file, because links are encrypted with the cluster secret")
	}
	return nil
}

// requireSecretWithTokens ensures that a node with tokens has a secret. Otherwise anyone who
// reaches the peer and gossip ports could bypass the tokens. A node without seeds gets a random
// secret.
func (c *Config) requireSecretWithTokens() error {
	if c.TokenFile == "" || len(c.Secret) > 0 || c.NoNetwork {
		return nil
	}
	if len(c.Join) > 0 {
		return configError("token-file: requires --secret-file on all nodes; without it, anyone who reaches the peer and gossip ports can bypass the tokens")
	}
	c.Secret, c.ownSecret = []byte(rand.Text()), true
	return nil
}

// timers returns the timers of the node. Without a network, no other node can take over while this
// one stalls, so it keeps deciding even after a long stall.
func (c *Config) timers() hold.Timers {
	if !c.NoNetwork {
		return hold.Patience(c.Patience)
	}
	t := hold.Patience(maxPatience)
	t.Tick = hold.Patience(1).Tick
	return t
}

func (c *Config) fillName() error {
	if c.Name == "" {
		host, err := os.Hostname()
		if err != nil {
			return configError("name is not set and the hostname is unavailable: %w", err)
		}
		c.Name, c.hasDefaultName = defaultName(host, c.Port), true
	}
	if len(c.Name) > maxName {
		return configError("name %.20q…: %d bytes; the maximum is %d", c.Name, len(c.Name), maxName)
	}
	return nil
}

const maxName = 64

// defaultName shortens a host name that does not fit. A checksum keeps apart those that differ only at the end.
func defaultName(host string, port int) string {
	suffix := ""
	if port != DefaultPort {
		suffix = "-" + strconv.Itoa(port)
	}
	if len(host)+len(suffix) > maxName {
		suffix = fmt.Sprintf("-%08x%s", crc32.ChecksumIEEE([]byte(host)), suffix)
		host = host[:maxName-len(suffix)]
	}
	return host + suffix
}
