package members

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/stint-limiter/stint/node/internal/cluster/affiliation"
	"github.com/stint-limiter/stint/node/internal/cluster/members/gossipnet"
	"github.com/stint-limiter/stint/node/internal/cluster/provenance"
)

// Members is this node's membership in the cluster. It is safe for concurrent use.
//
//	New ──▶ not admitted yet ──▶ Admitted ──▶ Leave (graceful) or Close (looks like a crash)
type Members struct {
	cfg Config // with defaults; never changes

	// These are set in New and never change.
	startedAt   time.Time
	bindAddr    netip.Addr     // the node listens here; may be a wildcard
	addr        netip.AddrPort // the advertise address; never a wildcard
	addrGuessed bool           // addr is not configured, and no seed resolved in time to find it
	localAddrs  []localAddr    // all addresses of this machine; nil with Config.Transport
	seeds       []*seed        // as in Config.Seeds, in the same order
	joinSlots   chan struct{}  // semaphore for join attempts; its capacity is maxJoins

	ml      *memberlist.Memberlist
	keyring *memberlist.Keyring // nil: the cluster has no secret
	table   *table              // what memberlist's callbacks reported
	joins   sync.Map            // join attempts in progress: netip.AddrPort → *joinAttempt
	seedsMu sync.Mutex          // protects the mutable fields of seeds; taken before mu

	recentLogs recentLogs // what logOnce has logged

	checksum   metaChecksum        // of what memberlist's callbacks reported
	compared   chan comparison     // to repairLoop; buffers one
	listWanted chan netip.AddrPort // from requestList to repairLoop; buffers one

	view    atomic.Pointer[View]   // never nil after New
	applied atomic.Pointer[string] // this node's metadata as memberlist has it now; never nil after New
	// respondsAtOwnAddr is true if a ping to addr has reached this node itself, although addr is
	// not an address of this machine (NAT).
	respondsAtOwnAddr atomic.Bool

	isSuperseded atomic.Bool // a member has refused this run, because it knows a later one

	heardUDP, heardTCP atomic.Bool // gossip of other members has arrived at addr by this protocol (greet.go)
	heardOtherSecret   atomic.Bool // a node with another secret has tried to join this one

	// Each of these channels buffers one signal, which may stand for several events.
	viewChanged        chan struct{} // to the reader of Changed
	tableChanged       chan struct{} // to viewLoop
	memberJoined       chan struct{} // to greetLoop
	selfChanged        chan struct{} // to selfLoop
	affiliationChanged chan struct{} // to selfLoop, in addition
	replaced           chan struct{} // to joinLoop
	fatal              chan error    // buffers one error

	yieldedToAt atomic.Uint64          // see provenance.Node
	noteData    atomic.Pointer[func()] // see NoteDataInJoins; nil until then

	mu          sync.Mutex     // protects the following fields
	self        meta           // this node's metadata; selfLoop passes it on to memberlist
	lastRefused refusedCluster // the other cluster that this node has last refused
	lastMet     refusedCluster // the serving cluster that it has last met while it had none
	arrival     arrival        // the zero value: there is none
	// lastJudged has the node that each verdict was last about.
	lastJudged  [provenance.Verdicts]provenance.Node
	affiliation *affiliation.Machine // self has its latest state

	ctx       context.Context // done once Close has begun; ends all goroutines, joins and streams
	cancel    context.CancelFunc
	wg        sync.WaitGroup // all goroutines
	leaveOnce sync.Once
	leaveErr  error // the result of Leave, for later calls
	closeOnce sync.Once
}

// New starts to listen, and joins the seeds in the background. It fails if the Config is invalid or
// the port is in use.
func New(cfg Config) (*Members, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	m := &Members{
		cfg:                cfg,
		startedAt:          time.Now(),
		table:              newTable(cfg.Name),
		viewChanged:        make(chan struct{}, 1),
		tableChanged:       make(chan struct{}, 1),
		memberJoined:       make(chan struct{}, 1),
		selfChanged:        make(chan struct{}, 1),
		affiliationChanged: make(chan struct{}, 1),
		replaced:           make(chan struct{}, 1),
		fatal:              make(chan error, 1),
		listWanted:         make(chan netip.AddrPort, 1),
		compared:           make(chan comparison, 1),
		joinSlots:          make(chan struct{}, maxJoins),
		self: meta{
			Local:   Local{Unreached: true}, // until SetLocal says otherwise
			startID: cfg.StartID, peerPort: cfg.PeerPort, dataPort: cfg.DataPort,
			constants: cfg.Constants, version: cfg.Version[:min(len(cfg.Version), maxVersion)],
			patience: uint32(math.Round(cfg.Patience * 1000)), wire: cfg.Wire, zone: cfg.Zone, tzdata: cfg.TZData,
			data: cfg.Data,
		},
	}
	var err error
	m.keyring, err = newKeyring(cfg.Secret, cfg.AcceptSecret)
	if err != nil {
		return nil, fmt.Errorf("cannot encrypt gossip: %w", err)
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	t, err := m.listen()
	if err != nil {
		m.cancel()
		return nil, err
	}
	if err := m.start(t); err != nil {
		m.cancel()
		_ = t.Shutdown()
		return nil, err
	}
	m.publish()
	m.wg.Go(m.viewLoop)
	m.wg.Go(m.selfLoop)
	m.wg.Go(m.joinLoop)
	m.wg.Go(m.greetLoop)
	m.wg.Go(m.udpLoop)
	m.wg.Go(m.repairLoop)
	return m, nil
}

// Validate returns the error that New would return for the name, the seeds or the advertise address. It opens no
// port. Only with AllowsHost does it look up the seeds.
func Validate(cfg Config) error {
	if err := cfg.validate(); err != nil {
		return err
	}
	m := &Members{cfg: cfg.withDefaults(), ctx: context.Background(), tableChanged: make(chan struct{}, 1)}
	m.addr = netip.AddrPortFrom(netip.Addr{}, cfg.BindPort)
	return m.readSeeds()
}

// start determines the advertise address, and starts memberlist.
func (m *Members) start(t memberlist.NodeAwareTransport) error {
	if err := m.readSeeds(); err != nil {
		return err
	}
	ip, err := m.findAdvertiseAddr()
	if err != nil {
		return err
	}
	m.addr = netip.AddrPortFrom(ip, m.addr.Port())
	m.affiliation = newAffiliation(m.cfg.Identity, m.addr, m.seeds)
	m.self.State = m.affiliation.State()
	m.table.isOwnAddr = m.isOwnAddr
	m.ml, err = memberlist.Create(m.memberlistConfig(t))
	if err != nil {
		return fmt.Errorf("cannot start gossip on %s: %w", m.addr, err)
	}
	return nil
}

// readSeeds sets seeds, and returns an error if this node could never join one of them.
func (m *Members) readSeeds() error {
	for _, text := range m.cfg.Seeds {
		s, err := m.newSeed(text)
		if err != nil {
			return err
		}
		m.seeds = append(m.seeds, s)
	}
	return m.checkSeedHosts()
}

// listen opens the sockets, and sets bindAddr and addr. If bindAddr is a wildcard, addr is not
// known yet.
func (m *Members) listen() (memberlist.NodeAwareTransport, error) {
	if t := m.cfg.Transport; t != nil {
		ip, port, err := t.FinalAdvertiseAddr("", 0)
		m.addr = hostPort(ip, uint16(port))
		m.bindAddr = m.addr.Addr()
		return t, err
	}
	var err error
	m.bindAddr, err = hostAddr(m.cfg.BindAddr)
	if err != nil {
		return nil, fmt.Errorf("cannot bind gossip to %q: %w; use an IP address of this host", m.cfg.BindAddr, err)
	}
	m.localAddrs = machineAddrs()
	// If the system chooses a free TCP port, the same UDP port may be taken. So try several.
	tries := 1
	if m.cfg.BindPort == 0 {
		tries = 10
	}
	for range tries {
		var t *memberlist.NetTransport
		t, err = memberlist.NewNetTransport(&memberlist.NetTransportConfig{
			BindAddrs: []string{m.bindAddr.String()}, BindPort: int(m.cfg.BindPort), Logger: m.newMemberlistLog(),
		})
		if err == nil {
			m.addr = netip.AddrPortFrom(m.bindAddr, uint16(t.GetAutoBindPort()))
			return gossipnet.NewSockets(m.ctx, t, gossipnet.SocketsConfig{
				Keyring:       m.keyring,
				Streams:       m.cfg.Streams,
				Messages:      m.cfg.Messages,
				AllowsHost:    m.allowsHost,
				OnOtherHost:   m.reportOtherHost,
				OnOtherSecret: func() { m.heard(&m.heardOtherSecret) },
			}), nil
		}
	}
	return nil, fmt.Errorf("cannot bind gossip to %s: %w; if another node runs there, use a different --port",
		netip.AddrPortFrom(m.bindAddr, m.cfg.BindPort), err)
}

// View returns the current view. It never blocks.
func (m *Members) View() *View { return m.view.Load() }

// Changed gets a signal after a new view was published. One signal may stand for several views.
// Only one goroutine may read it.
func (m *Members) Changed() <-chan struct{} { return m.viewChanged }

// Fatal delivers at most one error, after which this node cannot be a member. If another member has
// this node's name, the caller should report the error and stop the node. After a *LaterStartError
// it should restart the node, and after a *SetAsideError do so without the data that it names.
func (m *Members) Fatal() <-chan error { return m.fatal }

// Closed is closed once gossip has ended, which also happens when this node gives up its name.
func (m *Members) Closed() <-chan struct{} { return m.ctx.Done() }

// Addr returns the gossip address that this node advertises.
func (m *Members) Addr() netip.AddrPort { return m.addr }

// Alone returns View.Alone.
func (m *Members) Alone() bool { return m.View().Alone }

// Admitted reports whether another member has admitted this node since it started. Until then a
// view shows only this node: it has reached no member yet, or the members reject it.
func (m *Members) Admitted() bool { return m.table.joined() }

// Close stops at once, without a leave message. The other members see a crash.
func (m *Members) Close() error {
	var err error
	m.closeOnce.Do(func() {
		m.cancel()
		// memberlist must stop first: it closes the transport, which ends the joins that the
		// goroutines wait for.
		if err = m.ml.Shutdown(); err != nil {
			err = fmt.Errorf("cannot stop gossip: %w", err)
		}
	})
	m.wg.Wait() // inside Do, a second caller would wait for a mutex, which stops a simulated clock
	return err
}

// Leave notifies the other members and closes. That takes a few gossip intervals, and at most the
// timeout. Without other members it is quick. After an error, some members may have missed the
// leave message, and see a crash until another member tells them. The membership is closed in any
// case.
func (m *Members) Leave(timeout time.Duration) error {
	m.leaveOnce.Do(func() {
		if m.ctx.Err() == nil {
			m.leaveErr = m.announceLeave(timeout)
		}
		m.leaveErr = errors.Join(m.leaveErr, m.Close())
	})
	return m.leaveErr
}

// viewLoop publishes a view some time after the table has changed (Timing.Debounce).
func (m *Members) viewLoop() {
	for {
		select {
		case <-m.tableChanged:
		case <-m.ctx.Done():
			return
		}
		if m.sleep(m.cfg.Timing.Debounce) {
			m.publish()
		}
	}
}

// sleep returns false at once when the node closes.
func (m *Members) sleep(d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-m.ctx.Done():
		return false
	}
}

// publish makes a new view, if anything that it shows has changed. Only New and viewLoop call it.
func (m *Members) publish() {
	m.concludeData()
	m.updateStanding()
	m.mu.Lock()
	self := (&peer{addr: m.addr, meta: m.self}).member(m.cfg.Name)
	m.mu.Unlock()
	choice, claim := m.cfg.HashKey.Current()
	next := &View{Self: m.cfg.Name, HashKey: choice, OtherCluster: m.describeOtherCluster(), MetCluster: m.describeMetCluster()}
	next.Members, next.Refused = m.table.snapshot(self, claim)
	own := m.own() // after the members, so that none is from a merge that the view lacks
	next.Cluster = own.Cluster
	next.Standing = own.Standing
	m.describeSeeds(next)
	isLivePeer := func(o Member) bool { return o.Name != next.Self && o.Live() }
	next.NoGossip = !m.heardUDP.Load() && !m.heardTCP.Load() && slices.ContainsFunc(next.Members, isLivePeer)
	if old := m.view.Load(); old != nil {
		if old.equal(next) {
			return
		}
		next.Seq = old.Seq + 1
	}
	m.view.Store(next)
	signal(m.viewChanged)
	signal(m.selfChanged) // once this node is admitted, it stops gossiping BeganAlone
}

// signal never blocks: if the channel has a signal already, that one stands for both.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// hostPort converts an address from memberlist, which may have an IPv4 address in 16 bytes.
func hostPort(ip []byte, port uint16) netip.AddrPort {
	a, _ := netip.AddrFromSlice(ip)
	return netip.AddrPortFrom(a.Unmap(), port)
}

// asNode converts a member to memberlist's type.
func asNode(name string, addr netip.AddrPort) *memberlist.Node {
	return &memberlist.Node{Name: name, Addr: addr.Addr().AsSlice(), Port: addr.Port()}
}
