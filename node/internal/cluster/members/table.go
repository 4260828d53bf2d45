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
	// maxGone limits how many members that left or are forgotten stay in the table. People see them.
	maxGone = 100
	// maxDead is the same for dead members. They count as missing until they are back or forgotten,
	// and only one in the table can be forgotten.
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
	// all other members by name: live ones, and the last that have gone (maxGone, maxDead)
	peers      map[string]*peer
	live       int       // peers that are not gone
	departures uint64    // how many times a member has gone or was forgotten; numbers peer.departure
	refusals   []Refusal // the last ones, the oldest first, at most maxRefused

	listed atomic.Bool // another node's list of members had this run of this node; see joined
	rival  *rival      // another node with this node's name; nil: none is known

	// earlyLeaves has the start ID of each run that said goodbye before this node had learned of
	// it, by name; at most maxGone.
	earlyLeaves map[string]uint64
}

// A peer is what this node knows about another member. If the member comes back with a new start
// ID, the fields begin anew.
type peer struct {
	addr netip.AddrPort // for gossip
	meta meta           // what the member says about itself

	state     State
	gone      bool   // memberlist reported that it is gone; one that said goodbye may still be there
	departure uint64 // table.departures when it went, or was forgotten; the lowest is removed first
	wentAt    time.Time
	// the highest start ID that it had before; above the present one if a member with its name was
	// started twice
	latestStart uint64

	// another member or this node has the same address, and the member has not answered there yet
	// (dispute.go)
	addrDisputed bool
	clocks       []clockOffset // the last two measurements
	noUDP        bool          // it is suspect, but answers over TCP (udp.go)
	greeted      bool          // this node greets it, or leaves that to others (greet.go)
}

func (p *peer) member(name string) Member {
	at := func(port uint16) string { return netip.AddrPortFrom(p.addr.Addr(), port).String() }
	state, noUDP := p.state, p.noUDP && p.state == Suspect
	if noUDP {
		state = Alive
	}
	return Member{
		Name: name, StartID: p.meta.startID,
		Addr: p.addr.String(), PeerAddr: at(p.meta.peerPort), DataAddr: at(p.meta.dataPort),
		State: state, NoUDP: noUDP,
		Serving: p.meta.Serving, Leaving: p.meta.Leaving, Unreached: p.meta.Unreached, RingID: p.meta.RingID, Policies: p.meta.Policies,
		Version: p.meta.version, Patience: float64(p.meta.patience) / 1000, Wire: p.meta.wire, Zone: p.meta.zone, TZData: p.meta.tzdata,
	}
}

func newTable(self string) *table {
	return &table{self: self, isOwnAddr: func(netip.AddrPort) bool { return false }, peers: map[string]*peer{}, earlyLeaves: map[string]uint64{}}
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
		p.clocks, p.noUDP = was.clocks, was.noUDP
		if was.state == Suspect || was.state == Left { // it will not take its goodbye back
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

// setGone records that a member is gone. Without a goodbye it counts as dead.
func (t *table) setGone(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[name]
	if p == nil || p.gone {
		return
	}
	t.live--
	t.departures++
	p.gone, p.departure, p.wentAt = true, t.departures, time.Now()
	if p.state != Left {
		p.state = Dead
	}
	t.keepLastLocked(maxDead, Dead)
	t.keepLastLocked(maxGone, Left, Forgotten)
}

// keepLastLocked keeps so many of the members that have gone and have one of these states. It
// removes those that went first.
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

// setResponsive records whether a member answered a direct probe. It reports whether that changed
// anything: a member that does not answer is suspect, and the address of one that answers is not
// disputed.
func (t *table) setResponsive(name string, answers bool) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p, state := t.peers[name], Suspect
	if answers {
		state = Alive
	}
	if p == nil || !p.state.live() || (p.state == state && !(answers && p.addrDisputed)) {
		return false
	}
	p.state, p.addrDisputed = state, p.addrDisputed && !answers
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

// joined reports whether another member has let this node in. The node must also have learned of
// another member, because the list that has this node may be its own: it can call itself at an
// address that it does not know as its own.
func (t *table) joined() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.joinedLocked()
}

func (t *table) joinedLocked() bool { return len(t.peers) > 0 && t.listed.Load() }

// full reports whether a new live member with this name would be one too many.
func (t *table) full(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[name]
	return (p == nil || p.gone) && t.live+1 >= maxMembers // with this node
}

// snapshot returns the members and refusals for a view. Until another member has let this node in,
// it returns only self: a node that sees nobody waits to be let in. One whose name is taken never
// is, so it does not begin to serve beside the member that has the name.
//
// Members with another hash key are left out, unless they decide nothing yet and are about to take
// this node's.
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
	// Members that died in the last callAllFor are all called. Of the others, most never come back.
	// After a split one call is enough: gossip then brings back the others that it had cut off. So
	// only callOld of them are called at a time, by chance.
	rejoinAllFor     = time.Minute
	rejoinSampleSize = 3
)

// toRejoin returns the addresses of dead members to call now, and those of live members if liveToo
// says so. Members that left or were forgotten are not called.
func (t *table) toRejoin(liveToo bool) []netip.AddrPort {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []netip.AddrPort
	old := 0
	for _, p := range t.peers { // in an order of chance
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
