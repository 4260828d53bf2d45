package server

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/node/internal/history"
	"github.com/stint-limiter/stint/node/internal/hold"
	"github.com/stint-limiter/stint/node/internal/members"
	"github.com/stint-limiter/stint/node/internal/policyset"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/proxy"
)

// A node has its ports in a row. Config.Port is the first one, for checks. These are the distances of the others.
const (
	PeersOffset  = 1
	GossipOffset = 2
	AdminOffset  = 3
	GRPCOffset   = 4 // only with Config.GRPC
	RESPOffset   = 5 // only with Config.RESP

	// maxPort leaves room for the other ports, also for those that are closed unless a Config asks for them.
	maxPort = 65535 - 5
)

// The defaults of a Config's fields.
const (
	DefaultPort         = 7070
	DefaultBind         = "127.0.0.1"
	DefaultJoinWait     = 15 * time.Second
	DefaultLeaveTimeout = 10 * time.Second
	DefaultIdleTimeout  = 75 * time.Minute
	DefaultLogDenials   = 6
	DefaultUsageKeys    = history.DayKeys
)

// A Config says how a node runs. The zero value is a cluster of one on loopback. Each field has the name and the meaning of a flag of `stint serve`.
type Config struct {
	// Name is unique in the cluster, 1 to 64 bytes. Default: the host's name, with the port if it is not 7070.
	Name string
	// Port is the port for checks. The next three are for peers, gossip (TCP and UDP) and admin. Default: 7070.
	Port int
	// Bind is the IP address to listen on for checks, peers and gossip. Whoever reaches the checks may use them, unless there is a TokenFile. Default: 127.0.0.1.
	Bind string
	// ChecksBind, PeersBind and GossipBind are for one port each. Default: Bind.
	ChecksBind, PeersBind, GossipBind string
	// AdminBind is the IP address to listen on for admin. Who may use it is the same. Default: 127.0.0.1.
	AdminBind string
	// Advertise is the address at which other members reach this node. Default: Bind, or the address from which this host connects to the members in Join.
	Advertise string
	// GRPC opens a fifth port, for callers that speak gRPC. It has the address of the checks.
	GRPC bool
	// NoNetwork opens no port. The node is then a cluster of one, and only this program can ask it.
	NoNetwork bool

	// Zone is where the node is: a data centre, or a rack. The copies for a crash go to other zones. "": not known.
	Zone string
	// Join names members to join, HOST or HOST:GOSSIPPORT. Name all nodes on each node: a node ignores its own address.
	Join []string
	// JoinWait is how long the node calls them before it begins alone, as one side of a split. Default: 15 s.
	JoinWait time.Duration
	// First makes the node begin at once, even if no member answers.
	First bool
	// Secret encrypts and authenticates all that members say to each other. It is the same on all nodes, and has at least 16 bytes. Nil: no secret.
	Secret []byte
	// AcceptSecret is accepted too, while the cluster's secret is changed. See Server.SetSecrets. Nil: none.
	AcceptSecret []byte
	// ownSecret says that Secret is random, and that no other node has it.
	ownSecret bool
	// HashKey is the secret of the hash of callers' keys. It is the same on all nodes, never changes while the cluster lives, and has at least 16 bytes. Nil: the nodes
	// make it from the Secret with which the cluster began, and without one it is a public constant.
	HashKey []byte

	// TokenFile names the tokens of callers and operators, and their roles. With it, each request from outside needs one. "": none does.
	TokenFile string
	// AllowedHosts are names by which browsers may ask this node, besides those that it knows from Name, Advertise and Join. Programs may ask by any name.
	AllowedHosts []string
	// TLSCert is a file with the certificate (PEM) with which the ports for checks and admin speak TLS. TLSKey has its key; default: it is in the same file. Callers
	// must have a certificate that an authority in TLSClientCA has signed. Default of both: no TLS, and no certificates of callers. See Server.Reload.
	TLSCert, TLSKey, TLSClientCA string

	// RESP opens a port for Redis clients, which then have the command CL.THROTTLE. It listens on ChecksBind.
	RESP bool
	// Proxy puts the policies' limits in front of an API. Nil: the node only answers questions.
	Proxy *proxy.Config
	// Policies are policy files. See Server.Reload.
	Policies []string
	// NotifyPrivate allows webhooks of policies at private, loopback and other special addresses.
	NotifyPrivate bool
	// FailureMode is the answer if no node can decide. OnFull is the answer for a new key if all lines in memory are denying. Default: Allow.
	FailureMode, OnFull transport.Mode
	// OnSplit says what each side of a split cluster may grant. Default: SplitFull.
	OnSplit transport.OnSplit
	// Patience multiplies the times that nodes wait for each other. It is 0.5 to 100, and the same on all nodes. Default: 1.
	Patience float64
	// NoLeases sends every check to its key's holder.
	NoLeases bool
	// NoBackups keeps no copies for a crash.
	NoBackups bool
	// Copies is how many other nodes have a copy for a crash: 1 or 2. Default: 1.
	Copies int

	// MaxLines limits the memory. Each key has a line for each limit, with 64 bytes and some room. Default: as many as fit into the memory that the process may use.
	MaxLines int
	// MaxBody is how many bytes of a request's body are read for the fields that policies name. Default: 20 MiB.
	MaxBody int64
	// Data is a directory for a snapshot of the counts, and for the history of usage. "": the node writes nothing.
	Data string
	// LeaveTimeout is the most time that Stop takes. Default: 10 s.
	LeaveTimeout time.Duration
	// IdleTimeout is how long a caller's connection may be idle before the node closes it. Default: 75 minutes.
	IdleTimeout time.Duration

	// LogDenials is how many log lines a minute are about denied checks at most. Default: 6. -1: none.
	LogDenials int

	// UsageKeys is how many keys of each day the history of usage keeps. With 100,000 it takes 50 MB more. It is the same on all nodes. Default: 10,000.
	UsageKeys int

	// CustomerPages is the URL at which customers reach the port for checks. Then operators can give them links to a page with their limits and use. "": there are no such pages.
	CustomerPages string

	// OwnsProcess says that nothing else runs in this process. Then the node tunes the garbage collector, unless GOGC or GOMEMLIMIT is set.
	OwnsProcess bool
	// Version is the program's version. Other members and metrics show it.
	Version string
	// Log gets the node's log. It must not block. Default: slog.Default().
	Log *slog.Logger
	// LogDropped returns how many log lines were dropped, for metrics. It may be nil.
	LogDropped func() uint64
}

// With less than minPatience, ordinary delays of the scheduler look like faults. With more than maxPatience, a failover takes half a minute.
const minPatience, maxPatience = 0.5, 100

// maxBody is far more than any request whose fields somebody would limit by.
const maxBody = 1 << 30

// maxLogDenials is a hundred lines a second: more is no sample.
const maxLogDenials = 6000

// ErrConfig is wrapped by each error about a Config that cannot be used. The text of such an error begins with the name of the flag, without --.
var ErrConfig = errors.New("wrong setting")

// A PolicyError says that policy files have mistakes. Its field Problems has them all.
type PolicyError = policyset.PolicyError

// A markedError wraps an error such as ErrConfig that says what to do, but its text is only that of its cause.
type markedError struct {
	error
	mark error
}

func (e markedError) Is(target error) bool { return target == e.mark }
func (e markedError) Unwrap() error        { return e.error }

func wrong(format string, args ...any) error {
	return markedError{fmt.Errorf(format, args...), ErrConfig}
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
	c.LeaveTimeout = cmp.Or(c.LeaveTimeout, DefaultLeaveTimeout)
	c.IdleTimeout = cmp.Or(c.IdleTimeout, DefaultIdleTimeout)
	c.LogDenials = cmp.Or(c.LogDenials, DefaultLogDenials)
	c.UsageKeys = cmp.Or(c.UsageKeys, DefaultUsageKeys)
	c.Patience = cmp.Or(c.Patience, 1)
	c.Copies = cmp.Or(c.Copies, 1)
	c.FailureMode = cmp.Or(c.FailureMode, transport.Allow)
	c.OnFull = cmp.Or(c.OnFull, transport.Allow)
	c.OnSplit = cmp.Or(c.OnSplit, transport.SplitFull)
	c.MaxBody = cmp.Or(c.MaxBody, policy.DefaultMaxBody)
	c.Log = cmp.Or(c.Log, slog.Default())
	for _, check := range []func() error{c.fillName, c.checkBinds, c.checkBounds, c.closeNodePorts, c.checkCustomerPages, c.fillProxy} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Config) checkBounds() error {
	switch {
	case c.Port < 1 || c.Port > maxPort:
		return wrong("port %d: want 1 to %d, because the node also uses the next ports", c.Port, maxPort)
	case len(c.AcceptSecret) > 0 && len(c.Secret) == 0:
		return wrong("accept-secret-file: want --secret-file too, because a node sends with that one")
	case c.JoinWait < 0:
		return wrong("join-wait %v: want more than 0", c.JoinWait)
	case c.LeaveTimeout < 0:
		return wrong("leave-timeout %v: want more than 0", c.LeaveTimeout)
	case c.IdleTimeout < 0:
		return wrong("idle-timeout %v: want more than 0", c.IdleTimeout)
	case c.MaxLines < 0:
		return wrong("max-lines %d: want at least 1, or 0 for what fits the memory", c.MaxLines)
	case c.MaxBody < 0 || c.MaxBody > maxBody:
		return wrong("max-body %d: want 1 byte to 1GB", c.MaxBody)
	case c.LogDenials < -1 || c.LogDenials > maxLogDenials:
		return wrong("log-denials %d: want 0 to %d lines a minute", c.LogDenials, maxLogDenials)
	case c.UsageKeys < history.DayKeys || c.UsageKeys > history.MaxDayKeys:
		return wrong("usage-keys %d: want %d to %d", c.UsageKeys, history.DayKeys, history.MaxDayKeys)
	case !(c.Patience >= minPatience && c.Patience <= maxPatience): // written so that it refuses NaN too
		return wrong("patience %v: want %v to %v", c.Patience, minPatience, maxPatience)
	case c.Copies < 0 || c.Copies > hold.MaxCopies:
		return wrong("copies %d: want 1 to %d", c.Copies, hold.MaxCopies)
	case !members.ValidZone(c.Zone):
		return wrong("zone %.40q: want up to %d letters, digits, dots, dashes and underscores, a letter or digit first", c.Zone, members.MaxZone)
	case c.RESP && c.NoNetwork:
		return wrong("resp: a node without a network has no port for Redis clients")
	}
	if err := c.timers().Check(); err != nil {
		return wrong("patience %v: %w", c.Patience, err)
	}
	return nil
}

func (c *Config) checkCustomerPages() error {
	if c.CustomerPages == "" {
		return nil
	}
	if u, err := url.Parse(c.CustomerPages); err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.RawQuery != "" || u.Fragment != "" {
		return wrong("customer-pages %q: want the address by which customers reach the port for checks, such as https://limits.example.com", c.CustomerPages)
	}
	if len(c.Secret) == 0 || c.ownSecret {
		return wrong("customer-pages: want --secret-file too, because links are sealed with the cluster's secret")
	}
	return nil
}

// closeNodePorts sees to it that a node with tokens has a secret. Without one, everybody who reaches the ports for nodes could do without a token what others
// need one for. A node that joins nobody gets a secret that nobody else knows.
func (c *Config) closeNodePorts() error {
	if c.TokenFile == "" || len(c.Secret) > 0 || c.NoNetwork {
		return nil
	}
	if len(c.Join) > 0 {
		return wrong("token-file: want --secret-file too, on all nodes: without it, whoever reaches the ports for nodes needs no token")
	}
	c.Secret, c.ownSecret = []byte(rand.Text()), true
	return nil
}

// timers returns the timers of the node. Without a network no other node can take over while this one is paused. So it may be paused for long, and still go on
// deciding.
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
			return wrong("name is missing and the host has none: %w", err)
		}
		c.Name = host
		if c.Port != DefaultPort {
			c.Name += "-" + strconv.Itoa(c.Port)
		}
	}
	if len(c.Name) > 64 {
		return wrong("name %.20q…: %d bytes; the most is 64", c.Name, len(c.Name))
	}
	return nil
}
