package node

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/members/gossipnet"
	"github.com/stint-limiter/stint/node/internal/cluster/watchdog"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport/peer"
	"github.com/stint-limiter/stint/transport/peer/peernet"
)

// A sim is a cluster of whole nodes in one synctest bubble. It has real gossip over gossipnet.MemNet,
// and real peer clients and servers over peernet, in simulated time. A seed decides what happens to
// it, and when. But synctest does not control the order of goroutines. So a seed repeats the
// schedule, and often the result, but not each detail.
type sim struct {
	t     *testing.T
	class string
	seed  uint64
	rng   *rand.Rand // only for the schedule
	begin time.Time
	trace simTrace

	gossip gossipnet.MemNet
	peers  *peernet.Net
	secret string       // of the next nodes that start
	hasher table.Hasher // of the cluster that began with the first secret
	ledger *ledger

	data     string // a directory for snapshots; "": none
	noLeases bool
	patience map[string]float64 // what nodes say of their timers, by name
	// what the nodes of a large cluster share; nil: each node has its own, and work takes no time
	large       *simLarge
	zones       int         // how many zones there are; 0: nodes do not know theirs
	replicas    int         // Config.Copies
	timers      hold.Timers // Config.Timers
	dropsClaims atomic.Bool // nodes accept packets with claims, and drop them
	distance    simDistance
	hot         bool     // some keys have large limits, and are asked for all the time
	names       []string // of the hosts: first the members, then those that join later
	first       int      // how many are members at first
	steps       []simStep
	background  sync.WaitGroup // goroutines that must end before the bubble may

	mu         sync.Mutex // protects following fields
	up         map[string]*simNode
	allNodes   []*simNode            // all that were ever started
	down       map[string]bool       // hosts without gossip
	cut        map[[2]string]bool    // cut ways: from, to
	hosts      map[netip.Addr]string // names by address
	partCount  int                   // parts of the cluster that do not reach each other
	errorCount int
	starts     uint64 // start IDs given out
}

// simDelay is the shortest time of a packet one way. The longest is ten times that.
const simDelay = 100 * time.Microsecond

// A simNode is one run of a member.
type simNode struct {
	*Node
	name    string
	start   uint64
	members *members.Members
	server  *peer.Server
	dead    atomic.Bool // it has crashed, and its answers reach no caller
	leaving atomic.Bool
	// leaveBegan is the time of the simulation at which Leave was called.
	leaveBegan atomic.Int64
	paused     atomic.Bool
	pauses     atomic.Int64
	// clocksStopped is how long its clocks have been stopped, in ns.
	clocksStopped *atomic.Int64
}

func newSim(t *testing.T, class string, seed uint64, hot bool) *sim {
	s := &sim{t: t, class: class, seed: seed, rng: rand.New(rand.NewPCG(seed, 1)), begin: time.Now(), secret: "the cluster's secret",
		up: map[string]*simNode{}, down: map[string]bool{}, cut: map[[2]string]bool{}, hosts: map[netip.Addr]string{}}
	s.first = []int{3, 3, 4, 5}[s.rng.IntN(4)]
	for i := range s.first + 2 {
		s.names = append(s.names, string(rune('a'+i)))
	}
	s.peers = peernet.New(rand.New(rand.NewPCG(seed, 2)))
	s.peers.SetDelay(simDelay, 10*simDelay)
	texts := simLimits
	s.hot = hot
	if hot {
		texts = simHotLimits
	}
	s.hasher = hashkey.Derive([]byte(s.secret)).Hasher()
	s.ledger = newLedger(s.hasher, simKeys, texts)
	s.gossip.Link(func(from, to netip.AddrPort) bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		a, b := s.hosts[from.Addr()], s.hosts[to.Addr()]
		return !s.down[a] && !s.down[b] && !s.cut[[2]string{a, b}]
	})
	return s
}

// now returns the time since the sim began.
func (s *sim) now() time.Duration { return time.Since(s.begin) }

func (s *sim) logf(format string, args ...any) { s.trace.printf(s.now(), format, args...) }

// addr returns a host's address. ip returns the same as text, for peernet.
func (s *sim) addr(name string) netip.Addr {
	i := slices.Index(s.names, name)
	return netip.AddrFrom4([4]byte{10, 0, byte(i / 250), byte(1 + i%250)})
}

// zone returns the zone of a host. The hosts take turns.
func (s *sim) zone(name string) string {
	if s.zones == 0 {
		return ""
	}
	return fmt.Sprint("zone", slices.Index(s.names, name)%s.zones)
}

func (s *sim) ip(name string) string { return s.addr(name).String() }

// start starts a node with all hosts as seeds.
func (s *sim) start(name string, first bool) *simNode {
	ip := s.addr(name)
	s.mu.Lock()
	s.starts++
	start := s.starts
	s.hosts[ip] = name
	delete(s.down, name)
	s.mu.Unlock()
	s.logf("start %s, start ID %d", name, start)
	level := slog.LevelInfo
	if s.large != nil {
		level = slog.LevelWarn // hundreds of nodes would log the names of hundreds
	}
	log := slog.New(slog.NewTextHandler(&simWriter{s, name}, &slog.HandlerOptions{Level: level, ReplaceAttr: withoutTime}))
	var seeds []string
	for i := range 8 { // of all names, so that not all seeds are restarted at once
		seeds = append(seeds, netip.AddrPortFrom(s.addr(s.names[i*len(s.names)/8]), 7072).String())
	}
	transport, err := s.gossip.Listen(netip.AddrPortFrom(ip, 7072))
	s.must(err)
	ln, err := s.peers.Listen(netip.AddrPortFrom(ip, 7071).String())
	s.must(err)
	hashKey := hashkey.FromSecret([]byte(s.secret), start)
	var timing members.Timing
	if s.large != nil {
		// memberlist makes it longer with more members. Hundreds that start at once hear of each
		// other sooner
		timing.PushPull = time.Second
	}
	g, err := members.New(members.Config{Name: name, StartID: start, PeerPort: 7071, DataPort: 7070, Seeds: seeds,
		Constants: ring.Constants(), HashKey: hashKey, Patience: s.patience[name], Wire: peer.WireVersions, Zone: s.zone(name), Log: log, Transport: transport, Timing: timing})
	s.must(err)
	x := &simNode{name: name, start: start, members: g, clocksStopped: new(atomic.Int64)}
	began := time.Now()
	dial := s.peers.Dialer(s.ip(name))
	cfg := Config{
		Name: name, StartID: start, Gossip: g, First: first, HashKey: hashKey, MaxEntries: 100_000, Log: log, Replicas: s.replicas, Timers: s.timers, NoLeases: s.noLeases, Data: s.data,
		readClocks: func() watchdog.Reading {
			passed := time.Since(began) - time.Duration(x.clocksStopped.Load())
			return watchdog.Reading{Mono: passed, Wall: passed}
		},
		NewClient: func(c peer.ClientConfig) (*peer.Client, error) {
			c.Dial = dial
			if s.large != nil {
				c.DeliverPacket = s.carryControl(c.Self, c.Peer)
			}
			return peer.NewClient(c)
		},
	}
	cfg.Server = func(c peer.ServerConfig) (*peer.Server, error) {
		deliver := c.HandlePacket
		c.HandlePacket = func(from peer.Member, packet []byte) error {
			if s.dropsClaims.Load() && hasClaim(from, packet) {
				return nil
			}
			return deliver(from, packet)
		}
		return peer.NewServer(c)
	}
	if !long {
		cfg.buildRing = cachedRing
	}
	if s.large != nil {
		cfg.afterStep, cfg.buildRing = s.large.charge(x, s.timers.Tick), s.large.buildRing
	}
	n, err := New(cfg)
	s.must(err)
	srv := n.server
	s.inBackground(func() { srv.Serve(ln) })
	x.Node, x.server = n, srv
	s.mu.Lock()
	s.up[name] = x
	s.allNodes = append(s.allNodes, x)
	s.mu.Unlock()
	return x
}

func (s *sim) must(err error) {
	if err != nil {
		s.t.Fatalf("at %v: %v", s.now(), err)
	}
}

// shutdown ends the server's goroutines.
func (x *simNode) shutdown() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	x.server.Shutdown(ctx)
}

// ringCache has the rings that simulations have built, by members and zones. Rings are immutable.
var ringCache sync.Map

// cachedRing is a Config.buildRing that builds each ring once. Most simulations have the same few.
func cachedRing(now *ring.Ring, names []string, zones map[string]string) (*ring.Ring, error) {
	key := fmt.Sprint(names, zones)
	if r, ok := ringCache.Load(key); ok {
		return r.(*ring.Ring), nil
	}
	r, err := buildRing(now, names, zones)
	if err == nil {
		ringCache.Store(key, r)
	}
	return r, err
}

// inBackground runs f beside the schedule.
func (s *sim) inBackground(f func()) { s.background.Go(f) }

// crash stops a node like kill -9. With silent, it is like pulling the plug: others get no refusal.
func (s *sim) crash(x *simNode, silent bool) { s.crashCosting(x, silent, s.unsettled() != "") }

// crashCosting is crash, and costsAll says whether the crash may cost all that a key has spent.
func (s *sim) crashCosting(x *simNode, silent, costsAll bool) {
	x.dead.Store(true)
	s.ledger.fault(simFault{at: s.now(), what: "crash", name: x.name, costsAll: costsAll})
	s.logf("crash %s, silent %v, unsettled %q", x.name, silent, s.unsettled())
	s.mu.Lock()
	s.down[x.name] = true
	if s.up[x.name] == x {
		delete(s.up, x.name)
	}
	s.mu.Unlock()
	if silent {
		s.peers.Vanish(s.ip(x.name))
	} else {
		s.peers.Crash(s.ip(x.name))
	}
	x.Close()
	if !silent {
		s.hangUp(x)
	}
	s.inBackground(x.shutdown)
	s.recordSplit(s.now())
	if !silent {
		s.mu.Lock()
		delete(s.down, x.name)
		s.mu.Unlock()
	}
}

// pause stops a node for a while, like SIGSTOP. The loop stalls, its packets wait, and
// callers do not use it. Two things differ from a real SIGSTOP. A check under way may still be
// decided, as long as the last tick is fresh. And gossip loses packets that a stopped process would
// read later.
func (s *sim) pause(x *simNode, d time.Duration) {
	if x.paused.Swap(true) {
		return
	}
	x.pauses.Add(1)
	s.logf("pause %s for %v", x.name, d)
	s.ledger.fault(simFault{at: s.now(), what: "pause", name: x.name, comesBack: true, costsAll: s.unsettled() != ""})
	s.mu.Lock()
	s.down[x.name] = true
	s.mu.Unlock()
	s.recordSplit(s.now()) // it may have been a relay
	s.peers.Pause(s.ip(x.name))
	x.blockLoop(d)
	s.inBackground(func() {
		time.Sleep(d)
		if s.get(x.name) == x { // it has not crashed meanwhile
			s.mu.Lock()
			delete(s.down, x.name)
			s.mu.Unlock()
			s.peers.Resume(s.ip(x.name))
		}
		s.logf("%s goes on", x.name)
		s.ledger.fault(simFault{at: s.now(), what: "wake"})
		x.paused.Store(false)
	})
}

// suspend suspends the virtual machine of a node, with all its clocks. What others send it
// meanwhile does not arrive.
func (s *sim) suspend(x *simNode, d time.Duration) {
	s.logf("suspend %s for %v", x.name, d)
	x.paused.Store(true)
	s.ledger.fault(simFault{at: s.now(), what: "suspension", name: x.name, comesBack: true, costsAll: s.unsettled() != ""})
	for _, other := range s.names {
		if other != x.name {
			s.cutOneWay(x.name, other)
			s.cutOneWay(other, x.name)
		}
	}
	x.queue.runInLoop(func(*loop) {
		time.Sleep(d)
		x.clocksStopped.Add(int64(d))
		s.heal()
		x.paused.Store(false)
	})
}

// leaveTime is how long a leave may take, as in the binary.
const leaveTime = 10 * time.Second

// leave makes a node leave in order, as the binary does.
func (s *sim) leave(x *simNode) {
	if !x.leaving.Swap(true) {
		s.leaveWithin(x, leaveTime)
	}
}

// leaveWithin returns how long the leave took.
func (s *sim) leaveWithin(x *simNode, within time.Duration) time.Duration {
	s.logf("leave %s", x.name)
	if s.parts() > 1 {
		s.ledger.fault(simFault{at: s.now(), what: "leave of a side", name: x.name, costsAll: true})
	}
	x.Drain()
	began := s.now()
	x.leaveBegan.Store(int64(began))
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	err := x.Leave(ctx)
	took := s.now() - began
	s.logf("%s has left after %v: %v", x.name, took, err)
	if x.dead.Load() {
		return took
	}
	if took >= within {
		s.ledger.fault(simFault{at: s.now(), what: "leave that took too long", name: x.name, costsAll: s.unsettled() != ""})
	}
	s.mu.Lock()
	if s.up[x.name] == x {
		delete(s.up, x.name)
	}
	s.mu.Unlock()
	x.shutdown()
	x.dead.Store(true)
	x.Close()
	s.hangUp(x)
	s.recordSplit(began) // a node that leaves is no relay
	return took
}

// hasDeparted reports whether a node has handed off everything, and so announces that it has left.
// Leave returns up to a second later.
func (x *simNode) hasDeparted() bool {
	select {
	case <-x.allReleased:
		return true
	default:
		return false
	}
}

// cutOneWay cuts the way from one host to another, for gossip and for peers.
func (s *sim) cutOneWay(from, to string) {
	s.mu.Lock()
	s.cut[[2]string{from, to}] = true
	s.mu.Unlock()
	s.peers.CutOneWay(s.ip(from), s.ip(to))
}

// heal repairs all ways.
func (s *sim) heal() {
	for _, x := range s.live() {
		if x.hasDeparted() { // leaveWithin would look for this split only after the healing
			s.recordSplit(time.Duration(x.leaveBegan.Load()))
		}
	}
	s.mu.Lock()
	cuts := len(s.cut)
	clear(s.cut)
	s.partCount = 1
	s.mu.Unlock()
	if cuts > 0 {
		s.logf("heal")
		s.ledger.fault(simFault{at: s.now(), what: "heal"})
	}
	s.peers.Heal()
}

// connected reports whether two hosts reach each other both ways.
func (s *sim) connected(a, b string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.cut[[2]string{a, b}] && !s.cut[[2]string{b, a}]
}

// parts returns how many parts of the cluster do not reach each other. A relay helps over one hop,
// if it serves.
func (s *sim) parts() int {
	nodes := s.live()
	reach := func(a, b *simNode) bool {
		return s.connected(a.name, b.name) || slices.ContainsFunc(nodes, func(r *simNode) bool {
			serves := !r.paused.Load() && r.Phase() != Starting && !r.hasDeparted()
			return r != a && r != b && serves && s.connected(a.name, r.name) && s.connected(r.name, b.name)
		})
	}
	// The largest set of nodes that do not reach each other. One partition cannot have more holders.
	var largestSet func(from int, picked []*simNode) int
	largestSet = func(from int, picked []*simNode) int {
		best := len(picked)
		for i := from; i < len(nodes); i++ {
			if !slices.ContainsFunc(picked, func(p *simNode) bool { return reach(p, nodes[i]) }) {
				best = max(best, largestSet(i+1, append(slices.Clone(picked), nodes[i])))
			}
		}
		return best
	}
	return largestSet(0, nil)
}

// recordSplit records a new split since then. A cut can cause it, or the end of a relay.
func (s *sim) recordSplit(since time.Duration) {
	parts := s.parts()
	s.mu.Lock()
	more := parts - max(s.partCount, 1)
	s.partCount = max(s.partCount, parts)
	s.mu.Unlock()
	if more > 0 {
		s.logf("which is a split into %d", parts)
		s.ledger.fault(simFault{at: s.now(), what: "split"})
		s.ledger.split(more, since)
	}
}

// live returns the nodes that run, by name.
func (s *sim) live() []*simNode {
	s.mu.Lock()
	defer s.mu.Unlock()
	var list []*simNode
	for _, x := range s.up {
		list = append(list, x)
	}
	slices.SortFunc(list, func(a, b *simNode) int { return strings.Compare(a.name, b.name) })
	return list
}

// readyNodes returns the live nodes that are ready, and neither paused nor leaving.
func (s *sim) readyNodes() []*simNode {
	return slices.DeleteFunc(s.live(), func(x *simNode) bool { return x.leaving.Load() || x.paused.Load() || !x.Ready() })
}

// simTrace collects events, and what the nodes log.
type simTrace struct {
	mu      sync.Mutex
	entries []string
}

func (t *simTrace) printf(at time.Duration, format string, args ...any) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries = append(t.entries, fmt.Sprintf("%10.3f ms  ", float64(at)/1e6)+fmt.Sprintf(format, args...))
}

type simWriter struct {
	s    *sim
	name string
}

func (w *simWriter) Write(b []byte) (int, error) {
	w.s.logf("    %s: %s", w.name, strings.TrimSpace(string(b)))
	return len(b), nil
}

func withoutTime(_ []string, a slog.Attr) slog.Attr {
	if a.Key == slog.TimeKey {
		return slog.Attr{}
	}
	return a
}
