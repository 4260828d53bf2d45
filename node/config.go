package node

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/peer"
)

// Gossip is the source of membership: *members.Members, or one in memory for a test.
type Gossip interface {
	// View returns the present members, with this node. The view never changes.
	View() *members.View
	// Changed gets a value when there is a new view.
	Changed() <-chan struct{}
	// SetLocal tells the members what this node is now. It does not block.
	SetLocal(members.Local)
	// Alone reports whether there is no other member to call.
	Alone() bool
	// Leave says goodbye. It waits for at most this long until the message is sent.
	Leave(timeout time.Duration) error
	// Close stops without a goodbye.
	Close() error
}

// A Config is what New needs. Name, StartID, Gossip and Pipe are required.
type Config struct {
	// Name is unique among the members, and has 1 to 64 bytes.
	Name string
	// StartID names this run of the node. It must be higher than in all earlier runs: Unix
	// nanoseconds are.
	StartID uint64
	Gossip  Gossip
	// First makes the node begin at once, without waiting for another member.
	First bool
	// JoinWait is how long the node calls its seeds before it begins alone, as one side of a split.
	// Default: 15 s.
	JoinWait time.Duration

	// HashKey is the key that callers' keys are hashed with. Gossip must have the same Agreement.
	// Default: the public constant.
	HashKey *hashkey.Agreement
	// MaxLines bounds the node's memory. Default: 8,388,608 lines.
	MaxLines int
	// FailureMode answers checks that nobody can decide, if they have no mode of their own.
	// Default: Allow.
	FailureMode transport.Mode
	// OnFull answers checks whose line has no room. Default: Allow.
	OnFull transport.Mode
	// OnSplit says what may be granted during a split, for checks that do not say it. Default:
	// SplitFull.
	OnSplit transport.OnSplit
	// Timers must be the same on all nodes. Default: hold.Patience(1).
	Timers hold.Timers
	// NoLeases turns loans and remembered denials off. Then every check goes to its holder.
	NoLeases bool
	// NoBackups turns copies for a crash off. This saves half of the memory, but a crash forgets
	// all that the node held.
	NoBackups bool
	// Copies is how many other members have a copy of each partition for a crash: 1 or 2. Default: 1.
	Copies int
	// Data is a directory for snapshots, which outlive a restart of the whole cluster. "": none.
	Data string

	// Pipe opens a pipe to a member. The caller adds the cluster's secret. The node closes the pipe
	// when the member has gone or restarted.
	Pipe func(peer.ClientConfig) (*peer.Client, error)
	// Server makes the server for other members. The caller adds the cluster's secret and what the
	// port may use, and serves it. nil: nobody else is served.
	Server func(peer.ServerConfig) (*peer.Server, error)

	// Said returns a sum of what operators have said, as far as this node knows. Idle members
	// compare it. nil: they do not.
	Said func() uint64

	Clock *transport.Clock // default: a new one
	Log   *slog.Logger     // default: slog.Default()

	readClocks func() moment // nil: those of the machine
	// charge is called when the loop has handled an event of the machine and its effects. Tests in
	// fake time, where work takes no time, let some pass here. nil: it is not called.
	charge func(hold.Event, []hold.Effect)
	// buildRing makes the ring that follows the present one, in tests in which hundreds of nodes
	// share their rings. nil: each node builds its own.
	buildRing func(now *ring.Ring, names []string, zones map[string]string) (*ring.Ring, error)
}

// buildRing is the default of Config.buildRing.
func buildRing(now *ring.Ring, names []string, zones map[string]string) (*ring.Ring, error) {
	if now == nil {
		return ring.New(names, zones)
	}
	return now.Next(names, zones)
}

func (c *Config) fill() error {
	switch {
	case c.Name == "" || len(c.Name) > 64:
		return fmt.Errorf("node: name %q: want 1 to 64 bytes", c.Name)
	case c.StartID == 0:
		return fmt.Errorf("node: start ID is required")
	case c.Gossip == nil || c.Pipe == nil:
		return fmt.Errorf("node: gossip and peer connections are required")
	case c.Copies < 0 || c.Copies > hold.MaxReplicas:
		return fmt.Errorf("node: replicas %d: want 1 to %d", c.Copies, hold.MaxReplicas)
	case c.MaxLines < 0:
		return fmt.Errorf("node: max-counters %d: must not be negative", c.MaxLines)
	}
	c.Timers = cmp.Or(c.Timers, hold.Patience(1))
	c.FailureMode = cmp.Or(c.FailureMode, transport.Allow)
	c.OnFull = cmp.Or(c.OnFull, transport.Allow)
	c.OnSplit = cmp.Or(c.OnSplit, transport.SplitFull)
	c.MaxLines = cmp.Or(c.MaxLines, table.DefaultMaxEntries)
	c.Clock = cmp.Or(c.Clock, transport.NewClock())
	c.HashKey = cmp.Or(c.HashKey, hashkey.Fixed(hashkey.Public.Hasher()))
	c.Log = cmp.Or(c.Log, slog.Default())
	if c.Server == nil {
		c.Server = peer.NewServer
	}
	if c.buildRing == nil {
		c.buildRing = buildRing
	}
	if err := c.Timers.Check(); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	return nil
}
