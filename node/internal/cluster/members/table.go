package members

import (
	"cmp"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
)

const (
	// maxMembers is the largest number of members in a ring. The next one is refused.
	maxMembers = 1000
	// maxGone limits how many members that left or were removed stay in the table, for display.
	maxGone = 100
	// maxDead is the same for dead members. They count as missing until they are back or removed,
	// and only one that is in the table can be removed.
	maxDead = maxMembers
	// maxRefused limits the refusals that a view shows.
	maxRefused = 16
)

// A table has what memberlist's callbacks reported. Views are made from it. The callbacks take its
// lock under memberlist's lock, so nothing that may block is called while it is held.
type table struct {
	self      string                    // this node's name; never changes
	isOwnAddr func(netip.AddrPort) bool // reports whether an address is this node's; set once

	mu sync.Mutex // protects the following fields
	// peers has all other members by name: the live ones, and the most recently gone (maxGone,
	// maxDead).
	peers      map[string]*peer
	live       int       // peers that are not gone
	departures uint64    // how many times a member has gone or was removed; numbers peer.departure
	refusals   []Refusal // the last ones, the oldest first, at most maxRefused

	listed atomic.Bool // another node's list of members had this run of this node; see joined
	rival  *rival      // another node with this node's name; nil: none is known

	// earlyLeaves has, by name, the start ID of each run that left before this node had learned of
	// it; at most maxGone.
	earlyLeaves map[string]uint64
}

// A peer is what this node knows about another member. The fields are reset if the member comes
// back with a new start ID.
type peer struct {
	addr netip.AddrPort // for gossip
	meta meta           // as the member gossips it

	state     State
	gone      bool   // memberlist reported that it is gone; one that sent a leave message may not be yet
	departure uint64 // table.departures when it went or was removed; the lowest is evicted first
	wentAt    time.Time
	// latestStart is the highest start ID of the runs that gossip reported before this one. It exceeds
	// the current one if the member's clock has moved backward, or gossip is out of order (startid.go).
	latestStart uint64

	// addrDisputed: another member or this node has the same address, and the member has not
	// responded there yet (addrconflict.go).
	addrDisputed bool
	clocks       []clockOffset // the last two measurements
	noUDP        bool          // it is suspect, but responds over TCP (udpcheck.go)
	toldDeath    uint64        // the departure of the last dead member of which this node has told it (deadlist.go)
	greeted      bool          // this node greets it, or leaves that to others (greet.go)
}

func (p *peer) member(name string) Member {
	at := func(port uint16) string { return netip.AddrPortFrom(p.addr.Addr(), port).String() }
	state, noUDP := p.state, p.noUDP && p.state == Suspect
	if noUDP {
		state = Alive
	}
	return Member{
		Name: name, StartID: p.meta.startID, ID: p.meta.Node,
		Addr: p.addr.String(), PeerAddr: at(p.meta.peerPort), DataAddr: at(p.meta.dataPort),
		State: state, NoUDP: noUDP,
		Serving: p.meta.Serving, Leaving: p.meta.Leaving, Unreached: p.meta.Unreached,
		IsRejected: p.meta.IsRejected, IsNamesake: p.meta.IsNamesake,
		HasRestored: p.meta.HasRestored,
		RingID:      p.meta.RingID, Policies: p.meta.Policies,
		Version: p.meta.version, Patience: float64(p.meta.patience) / 1000, Wire: p.meta.wire,
		Zone: p.meta.zone, TZData: p.meta.tzdata,
	}
}

func newTable(self string) *table {
	return &table{
		self: self, isOwnAddr: func(netip.AddrPort) bool { return false },
		peers: map[string]*peer{}, earlyLeaves: map[string]uint64{},
	}
}

// setLive records that a member is live, with this address and metadata.
func (t *table) setLive(name string, addr netip.AddrPort, m meta) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[name]
	if p == nil {
		p = &peer{gone: true}
		t.peers[name] = p
	}
	if p.gone {
		t.live++
	}
	was := *p
	sameRun := was.meta.startID == m.startID
	sameAddr := sameRun && was.addr == addr
	disputed := !sameAddr || was.addrDisputed
	if disputed {
		owner := t.memberAtLocked(addr)
		disputed = t.isOwnAddr(addr) || (owner != "" && owner != name)
	}
	*p = peer{addr: addr, addrDisputed: disputed, meta: m, latestStart: max(was.latestStart, was.meta.startID)}
	if sameRun {
		p.clocks, p.noUDP, p.toldDeath = was.clocks, was.noUDP, was.toldDeath
		if was.state == Suspect || was.state == Left { // a leave is final
			p.state = was.state
		}
	}
	p.greeted = sameAddr && was.greeted && !was.gone
	if start, ok := t.earlyLeaves[name]; ok && start <= m.startID {
		if start == m.startID {
			p.state = Left
		}
		delete(t.earlyLeaves, name)
	}
}

// setGone records that a member is gone. Without a leave message it counts as dead.
func (t *table) setGone(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[name]
	if p == nil || p.gone {
		return
	}
	t.live--
	t.departures++
	p.gone = true
	p.departure = t.departures
	p.wentAt = time.Now()
	if p.state != Left {
		p.state = Dead
	}
	t.keepLastLocked(maxDead, Dead)
	t.keepLastLocked(maxGone, Left, Forgotten)
}

// keepLastLocked keeps the limit most recently gone members that have one of these states, and
// evicts the rest.
func (t *table) keepLastLocked(limit int, states ...State) {
	var names []string
	for name, p := range t.peers {
		if p.gone && slices.Contains(states, p.state) {
			names = append(names, name)
		}
	}
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(t.peers[a].departure, t.peers[b].departure) })
	for _, name := range names[:max(len(names)-limit, 0)] {
		delete(t.peers, name)
	}
}

// setResponsive records whether a member responded to a direct probe, and reports whether that
// changed anything. A member that does not respond is suspect, and the address of one that responds
// is not disputed.
func (t *table) setResponsive(name string, responds bool) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, state := t.peers[name], Suspect
	if responds {
		state = Alive
	}
	if p == nil || !p.state.live() {
		return false
	}
	endsDispute := responds && p.addrDisputed
	if p.state == state && !endsDispute {
		return false
	}
	p.state = state
	p.addrDisputed = p.addrDisputed && !responds
	p.noUDP = false
	return true
}

// addRefusal records a refusal. It reports whether the refusal is new.
func (t *table) addRefusal(r Refusal) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(t.refusals, r) {
		return false
	}
	if len(t.refusals) == maxRefused {
		t.refusals = slices.Delete(t.refusals, 0, 1)
	}
	t.refusals = append(t.refusals, r)
	return true
}

// joined reports whether another member has admitted this node. The node must also know another
// member, because the list that has this node may be its own: it can join itself at an address that
// it does not recognize as its own.
func (t *table) joined() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.joinedLocked()
}

func (t *table) joinedLocked() bool { return len(t.peers) > 0 && t.listed.Load() }

// full reports whether a new live member with this name would exceed maxMembers.
func (t *table) full(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[name]
	return (p == nil || p.gone) && t.live+1 >= maxMembers // with this node
}

// hasServingPeer reports whether another live member serves.
func (t *table) hasServingPeer() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.peers {
		if p.state.live() && p.meta.Serving {
			return true
		}
	}
	return false
}

// snapshot returns the members and refusals for a view. Until another member has admitted this
// node, it returns only self, and a node that sees no member waits to be admitted. One whose name
// is in use never is, so it does not start serving beside the member that has the name.
//
// Members with a different hash key are omitted, unless they decide nothing yet and are about to
// adopt this node's key.
func (t *table) snapshot(self Member, hashKey hashkey.Proposal) ([]Member, []Refusal) {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]Member, 0, len(t.peers)+1)
	list = append(list, self)
	if t.joinedLocked() {
		for name, p := range t.peers {
			if !p.addrDisputed && hashKey.Accepts(p.meta.hashKey) {
				list = append(list, p.member(name))
			}
		}
	}
	slices.SortFunc(list, func(a, b Member) int { return cmp.Compare(a.Name, b.Name) })
	return list, slices.Clone(t.refusals)
}

const (
	// All members that died within rejoinAllFor are retried. Most of the others never come back,
	// and after a network partition one successful join is enough, because gossip brings back the
	// rest. So only a random sample of rejoinSampleSize is retried at a time.
	rejoinAllFor     = time.Minute
	rejoinSampleSize = 3
)

// toRejoin returns the addresses of the dead members to retry now, and with liveToo those of the
// live members. Members that left or were removed are not retried.
func (t *table) toRejoin(liveToo bool) []netip.AddrPort {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []netip.AddrPort
	old := 0
	for _, p := range t.peers { // in random order
		if p.addrDisputed || (p.state != Dead && !(liveToo && p.state.live())) {
			continue
		}
		if p.state == Dead && time.Since(p.wentAt) > rejoinAllFor {
			old++
			if old > rejoinSampleSize {
				continue
			}
		}
		list = append(list, p.addr)
	}
	return list
}
