package members

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/members/gossipnet"
	"github.com/stint-limiter/stint/node/internal/cluster/provenance"
	"github.com/stint-limiter/stint/transport/budget"
)

// A Config describes this node and its seeds. Name, StartID and BindAddr are required; a Transport
// replaces BindAddr.
type Config struct {
	// Name is unique in the cluster. It has 1 to 64 letters, digits, dots, dashes and underscores,
	// and begins with a letter or a digit.
	Name string
	// StartID is different for each run of the node, and never 0.
	StartID uint64
	// Identity is what the node has stored in an earlier run, or the zero value.
	Identity Identity
	// Data describes what the node has stored. Default: nothing.
	Data provenance.State
	// These are required once any node has data. Each is called before the other side's records can arrive, and must not block.
	// Prevail is for the verdict provenance.Prevails.
	Prevail func()
	// Yield is for provenance.Yields in a merge of clusters.
	Yield func()
	// TakeOver is for a node with edits that joins this one while it serves.
	TakeOver func(from string)
	// FormerMembers has the names of the members of the last run, by their Identity.Node.
	FormerMembers map[uint64]string

	// BindAddr is an IP address or host name of this machine. The node listens there for gossip, on
	// UDP and TCP.
	BindAddr string
	BindPort uint16 // 0: any free port
	// AdvertiseAddr is the address at which the other members reach this node, for gossip, peer
	// requests and checks. Default: BindAddr; if that is a wildcard, the source address of the
	// route to the seeds (advertise.go).
	AdvertiseAddr string
	// PeerPort and DataPort are this node's ports for requests between members and for checks.
	// Gossip passes them on.
	PeerPort, DataPort uint16

	// Seeds are the members to join first, at most 64, each as HOST:GOSSIP-PORT. This node may be
	// one of them. A host name stands for all of its addresses.
	Seeds []string
	// Secret encrypts and authenticates gossip. All members need the same one. AcceptSecret is
	// accepted too; see Members.SetSecrets.
	Secret, AcceptSecret []byte
	// AllowsHost restricts a node without a Secret to the addresses of its own host. The node neither
	// joins any other, nor reads its gossip. Default: all addresses are allowed.
	AllowsHost func(netip.Addr) bool

	// Constants are the values that determine where a key is placed, as words of the form
	// name=value. A node with different ones is rejected.
	Constants string
	// HashKey is this node's hash key. It changes if gossip shows that the cluster has another one.
	// Default: the public constant.
	HashKey *hashkey.Agreement
	Version string // of this program, for display; truncated to 64 bytes
	// Patience is the factor of this node's timers; 0: unknown. Members with different factors are
	// admitted, and the difference is reported.
	Patience float64
	// Zone is this node's failure domain, such as a data center or a rack; "": unknown. Replicas
	// are placed in other zones. See ValidZone.
	Zone string
	// TZData is the release of the tz database that this node uses, such as 2026f.
	TZData string
	// Wire has the peer protocol versions that this node supports (peer.WireVersions); 0: unknown.
	// A node with no version in common is rejected.
	Wire uint8

	// Streams limits inbound TCP streams, and Messages the memory for large messages that arrive
	// over them. Default: no limit.
	Streams, Messages *budget.Share

	// Clock is the clock by which this node counts windows, in µs since 1970. The members compare
	// it. Default: the wall clock.
	Clock func() int64

	// Log must not block: memberlist's callbacks log, and failure detection stops while one blocks.
	// Default: none.
	Log       *slog.Logger
	Timing    Timing
	Transport memberlist.NodeAwareTransport // default: UDP and TCP sockets; tests use gossipnet.MemNet

	// Only tests set these. The defaults are this machine's resolver, its routes and its wall clock.
	resolve func(ctx context.Context, host string) ([]netip.Addr, error)
	source  func(to netip.AddrPort) netip.Addr // see sourceAddr
	now     func() time.Time
}

func (c Config) withDefaults() Config {
	c.Timing = c.Timing.withDefaults()
	c.Data.Content = cmp.Or(c.Data.Content, provenance.Empty)
	if c.resolve == nil {
		c.resolve = func(ctx context.Context, host string) ([]netip.Addr, error) {
			return net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		}
	}
	if c.source == nil {
		c.source = sourceAddr
	}
	if c.now == nil {
		c.now = time.Now
	}
	if c.HashKey == nil {
		c.HashKey = hashkey.Fixed(hashkey.Public.Hasher())
	}
	if c.Clock == nil {
		c.Clock = func() int64 { return c.now().UnixMicro() }
	}
	if c.Log == nil {
		c.Log = slog.New(slog.DiscardHandler)
	}
	return c
}

// maxSeeds limits the goroutines that resolve and join seeds.
const maxSeeds = 64

func (c *Config) validate() error {
	if !validName(c.Name) {
		return fmt.Errorf("invalid node name %q: want 1 to 64 letters, digits, dots, dashes and underscores, starting with a letter or digit", c.Name)
	}
	if c.StartID == 0 {
		return errors.New("cannot join: the start ID must not be 0")
	}
	if len(c.Constants) > maxConstants || !printable(c.Constants) {
		return fmt.Errorf("invalid ring constants %q: want at most %d printable bytes", c.Constants, maxConstants)
	}
	if !printable(c.Version) {
		return fmt.Errorf("invalid version %q: want printable ASCII", c.Version)
	}
	if !(c.Patience >= 0 && c.Patience*1000 <= math.MaxUint32) { // written so that it refuses NaN
		return fmt.Errorf("invalid patience %v: want a positive number of at most 4 million", c.Patience)
	}
	if !ValidZone(c.Zone) {
		return fmt.Errorf("invalid zone name %q", c.Zone)
	}
	if a, err := netip.ParseAddr(c.AdvertiseAddr); err == nil {
		if err := checkAdvertised(c.AdvertiseAddr, a.Unmap()); err != nil {
			return err
		}
	} else if strings.Contains(c.AdvertiseAddr, ":") {
		return fmt.Errorf("cannot advertise %q: want an IP address or a host name, without a port", c.AdvertiseAddr)
	}
	if len(c.Seeds) > maxSeeds {
		return fmt.Errorf("too many --join addresses (%d): the maximum is %d, and one or two running nodes are enough", len(c.Seeds), maxSeeds)
	}
	return nil
}

// ValidZone reports whether the text can be a node's zone: it is "", or has the form of a name and
// at most MaxZone bytes.
func ValidZone(s string) bool { return s == "" || (len(s) <= MaxZone && validName(s)) }

// validName allows only names that are safe in logs, metrics and URLs. The ring takes at most 64 bytes.
func validName(s string) bool {
	if len(s) == 0 || len(s) > 64 {
		return false
	}
	for i := range len(s) {
		c := s[i]
		alnum := (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9')
		if !alnum && (i == 0 || (c != '.' && c != '-' && c != '_')) {
			return false
		}
	}
	return true
}

// memberlistConfig starts from memberlist's profile for local networks.
func (m *Members) memberlistConfig(t memberlist.NodeAwareTransport) *memberlist.Config {
	d := delegate{m}
	c := memberlist.DefaultLANConfig()
	c.Name = m.cfg.Name
	c.Label = gossipnet.Label
	c.Transport = tracingTransport{t, &m.joins}
	c.BindAddr, c.BindPort = m.bindAddr.String(), int(m.addr.Port())
	c.AdvertiseAddr, c.AdvertisePort = m.addr.Addr().String(), int(m.addr.Port())
	c.Keyring = m.keyring
	if c.Keyring != nil {
		c.GossipVerifyIncoming, c.GossipVerifyOutgoing = true, true
	}
	c.ProbeInterval, c.ProbeTimeout = m.cfg.Timing.ProbeInterval, m.cfg.Timing.ProbeTimeout
	// A suspect is declared dead after this many probe intervals. Above 10 members, that is
	// multiplied by log10 of their number.
	c.SuspicionMult = 8
	// By default a suspect gets six times as long until other members confirm the suspicion. After
	// several simultaneous crashes no member may be left to confirm it, and nodes with these names
	// at new addresses would be rejected for 30 s. Clusters of three never wait for confirmation.
	c.SuspicionMaxTimeoutMult = 1
	// By default a node probes up to eight times less often while its probes fail, and so the last
	// of several crashed members would be noticed late.
	c.AwarenessMaxMultiplier = 1
	c.GossipInterval = m.cfg.Timing.GossipInterval
	// Nearly all packets are too small to benefit, and compression costs 5% of an idle node's CPU time.
	c.EnableCompression = false
	// Each gossip packet goes to three random members. With memberlist's default of 4, one metadata
	// change in 300 misses a member of a cluster of five. That member learns of the change seconds
	// later (repair.go), and until then gives a new member no partitions.
	c.RetransmitMult = 8
	c.PushPullInterval = m.cfg.Timing.PushPull
	c.TCPTimeout = m.cfg.Timing.Dial
	c.DeadNodeReclaimTime = m.cfg.Timing.Reclaim
	c.Delegate = d
	c.Events = d
	c.Alive = d
	c.Merge = d
	c.Conflict = d
	c.Ping = d
	c.DisableTcpPingsForNode = d.probeUnanswered
	c.LogOutput, c.Logger = nil, m.newMemberlistLog()
	return c
}
