package node

import (
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/backlog"
	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/node/internal/cluster/cutback"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/lease"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/cluster/policydiff"
	"github.com/stint-limiter/stint/node/internal/cluster/side"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/cluster/watchdog"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
)

// A Node is one member of the cluster. All its methods may be called from any goroutine. What only
// the loop may touch is in type loop.
type Node struct {
	cfg    Config // complete and valid; never changes
	log    *slog.Logger
	clock  *transport.Clock
	hasher atomic.Pointer[table.Hasher] // hashes keys, see hashkey.go
	table  *table.Table                 // the entries of all partitions, both held and replicated
	// detects stalls of the loop; without a fresh tick the node decides nothing
	watchdog *watchdog.Watchdog

	phase atomic.Int32 // a Phase; only increases
	// the node has its home partitions and replicas, or has waited long enough for them
	homeReceived atomic.Bool
	active       atomic.Bool // a caller or a member has requested a decision since the last tick
	draining     atomic.Bool // Drain was called: the node is not ready, but still decides
	// the node is still starting and no member can decide for it, so failure_mode applies immediately
	cannotDecide atomic.Bool
	roundTimeout atomic.Int64                     // Timers.RoundTimeout, extended for the round-trip time
	scale        atomic.Uint32                    // a hold.Scale: see patience.go
	retrying     atomic.Int64                     // requests that wait for another attempt
	obstacles    obstacles                        // why the node is not ready
	warnings     atomic.Pointer[[]health.Finding] // see warnings.go
	shortage     atomic.Pointer[shortage]         // the latest one of CPU; nil: there was none
	lost         atomic.Pointer[[]LostMember]     // see lost.go
	disconnected atomic.Pointer[[]uint64]         // see lost.go
	leaveLoss    atomic.Pointer[error]            // see leaveloss.go
	policies     policies
	names        counterNames
	former       formerCounters

	// routes has one route per partition, never nil. Only the loop stores them.
	routes       []atomic.Pointer[route]
	ring         atomic.Pointer[ring.Ring]  // nil before the first ring
	split        atomic.Pointer[side.Split] // nil while no member is missing
	rejoin       rejoin
	contacts     contacts
	server       *peer.Server // for other members
	inbox        *control.Inbox
	controlStats control.Stats
	queue        *loopQueue
	// this node's leases and cached denials; closed if Config.NoLeases is set
	leases *lease.Cache
	ends   *backlog.Backlog // ends of jobs that no holder has decided yet: see ends.go
	saver  *snapshot.Saver  // nil without Config.Data
	// rosterFile is nil without Config.Data.
	rosterFile *rosterFile

	returning chan struct{}  // semaphore, held while unused hits are returned
	unused    []lease.Unused // guarded by returning

	workspaces sync.Pool   // of *workspace
	cutBacks   cutback.Log // the tenants that were cut back in the checks that this node has received
	stats      sharedStats
	published  atomic.Pointer[Stats] // the loop's last published stats

	allReleased chan struct{} // the loop closes it when a leaving node holds nothing any more
	stop        chan struct{} // Close closes it: all goroutines end
	stopped     chan struct{} // the loop closes it when it ends
	stopOnce    sync.Once

	background sync.WaitGroup // goroutines that end after stop is closed
	// goroutines that may wait for a peer client: they end after all peer clients are closed
	clientUsers sync.WaitGroup
}

var (
	_ transport.Checker = (*Node)(nil)
	_ transport.Denier  = (*Node)(nil)
	_ peer.Decider      = (*Node)(nil)
)

// New starts a node, and returns immediately. Phase reports when the node is serving.
func New(cfg Config) (*Node, error) {
	if err := cfg.applyDefaults(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, log: cfg.Log, clock: cfg.Clock,
		routes:      make([]atomic.Pointer[route], ring.Partitions),
		queue:       newLoopQueue(cfg.Timers.TrustHolder),
		leases:      lease.New(0),
		ends:        backlog.New(),
		returning:   make(chan struct{}, 1),
		allReleased: make(chan struct{}), stop: make(chan struct{}), stopped: make(chan struct{}),
	}
	n.table = table.NewTable(table.Config{Partitions: ring.Partitions, MaxEntries: cfg.MaxEntries, WakeRemote: n.contacts.wakeRemote})
	n.watchdog = watchdog.New(watchdog.Config{
		Clock: cfg.Clock, Interval: cfg.Timers.Tick, MaxAge: cfg.Timers.MaxTickAge, HasNoPeers: n.hasNoPeers, Read: cfg.readClocks,
	})
	leaseTerm := lease.Term
	if cfg.NoLeases {
		n.leases.Close()
		leaseTerm = 0 // this node grants no leases either
	}
	n.inbox = control.NewInbox(ring.Partitions, &n.controlStats)
	lp := &loop{
		Node:          n,
		view:          &members.View{},
		release:       sync.OnceFunc(func() { close(n.allReleased) }),
		loopStats:     newLoopStats(),
		events:        newEventSummary(),
		warned:        map[string]time.Duration{},
		policyWatch:   policyWatch{others: policydiff.Comparison{}},
		routeCache:    routeCache{},
		observedLinks: map[string]side.Link{},
		maxSilence:    maxSilentAttempts * cfg.Timers.CheckTimeout,
	}
	lp.machine = hold.New(hold.Config{
		Name:       cfg.Name,
		StartID:    cfg.StartID,
		Partitions: ring.Partitions,
		Timers:     cfg.Timers,
		LeaseTerm:  leaseTerm,
		NoReplicas: cfg.NoReplication,
		Replicas:   cfg.Replicas,
		Withholds:  lp.withholds,
		ClaimLead:  claimLead,
		Disabled:   cfg.disabledRules,
	})
	n.roundTimeout.Store(int64(cfg.Timers.RoundTimeout))
	unknown := &route{}
	for p := range n.routes {
		n.routes[p].Store(unknown)
	}
	n.workspaces.New = func() any { return &workspace{counts: n.stats.nextShard()} }
	lp.hashKey = cfg.HashKey.Choice()
	hasher := lp.hashKey.Hasher // a copy, because the loop changes lp.hashKey
	n.hasher.Store(&hasher)
	n.contacts.openLink = lp.openLink
	var err error
	n.server, err = cfg.Server(peer.ServerConfig{
		Self:              n.self(),
		Decider:           n,
		HandlePacket:      n.ReceiveControl,
		HandleStalePacket: n.receiveStaleControl,
		Disconnected:      n.PeerDisconnected,
		Cluster:           ClusterID(lp.hashKey.Hasher),
		Log:               cfg.Log,
	})
	if err != nil {
		return nil, err
	}
	n.server.HandleQuery(peer.QueryShares, peerjson.Handler(2, n.handleSharesQuery))
	n.server.HandleQuery(peer.QueryReserved, peerjson.Handler(2+8*maxReservedEntries, n.handleReservedQuery))
	n.saver = lp.newSaver()
	hasRestored := false
	if n.saver != nil {
		hasRestored = lp.restore()
		n.background.Go(func() { n.saver.Run(n.stop) })
	}
	lp.startSide(hasRestored)
	lp.publishStats()
	n.clientUsers.Go(n.deliverEnds)
	go lp.run()
	return n, nil
}

// openLink creates the client and the outbox for a run of a member.
func (lp *loop) openLink(m peer.Member, addr string) (*peerLink, error) {
	l := &peerLink{Member: m, addr: addr, outbox: control.NewOutbox(&lp.controlStats)}
	t := &lp.cfg.Timers
	var err error
	l.client, err = lp.cfg.NewClient(peer.ClientConfig{
		Self: lp.self(), Peer: m, Addr: addr, Cluster: ClusterID(lp.hashKey.Hasher), Log: lp.log,
		BatchTimeout: t.CheckTimeout, CircuitOpen: t.CircuitOpen, ControlTimeout: t.CheckTimeout,
		Stalled: lp.stalledBy, TimeoutFactor: lp.timeoutFactor,
		LateLease: func(limits []table.LimitRequest, l peer.Lease, epoch uint64) {
			lp.returnLateLease(limits, l, lease.HoldID{Holder: m.Name, Epoch: epoch})
		},
		LateDenial: func(limits []table.LimitRequest, hits uint32, denial *bucket.Outcome, epoch uint64, sentAt time.Time) {
			lp.storeLateDenial(limits, hits, denial, lease.HoldID{Holder: m.Name, Epoch: epoch}, sentAt)
		},
		NextPacket: func(stream peer.ControlStream, dst []byte) []byte { return l.outbox.NextPacket(stream, dst) },
		Undelivered: func(_ peer.ControlStream, err error) {
			lp.controlFailed(m, err)
			if errors.Is(err, peer.ErrSuperseded) && !l.superseded.Swap(true) {
				if gossip, ok := lp.cfg.Gossip.(nameChecker); ok {
					gossip.CheckName(m.Name)
				}
			}
			if errors.Is(err, peer.ErrHungUp) {
				lp.queue.runInLoop(func(lp *loop) { lp.side.HungUp(lp.lastTick, m.Name, m.StartID) })
			}
			if errors.Is(err, peer.ErrUnreachable) || errors.Is(err, peer.ErrRestarted) {
				lp.queue.runInLoop(func(lp *loop) { lp.recordUnreachable(m) })
			}
		},
	})
	return l, err
}

// self returns the identity of this run of the node.
func (n *Node) self() peer.Member { return peer.Member{Name: n.cfg.Name, StartID: n.cfg.StartID} }

// Name returns the node's name.
func (n *Node) Name() string { return n.cfg.Name }

// Phase returns the node's lifecycle phase.
func (n *Node) Phase() Phase { return Phase(n.phase.Load()) }

// Drain makes the node unready, so that load balancers send callers to other nodes. The node still
// decides. Call Leave when the doors are closed.
func (n *Node) Drain() { n.draining.Store(true) }

// Ring returns the active ring, or nil before the first one. A ring is immutable.
func (n *Node) Ring() *ring.Ring { return n.ring.Load() }

// Gossip returns the source of the node's membership.
func (n *Node) Gossip() Gossip { return n.cfg.Gossip }

// Clock returns the clock that the node decides by.
func (n *Node) Clock() *transport.Clock { return n.clock }

// Close stops the node. Unless Leave was called before, the other members see a crash.
func (n *Node) Close() error {
	n.stopOnce.Do(func() { close(n.stop) })
	<-n.stopped
	n.background.Wait()
	n.phase.Store(int32(Closed))
	n.watchdog.Stop()
	n.contacts.closeAll()
	n.contacts.closing.Wait()
	n.clientUsers.Wait()
	return n.cfg.Gossip.Close()
}
