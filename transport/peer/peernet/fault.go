package peernet

import (
	"slices"
	"syscall"
	"time"
)

// resend is the longest time that a sender takes to notice that a link works again.
const resend = 200 * time.Millisecond

// SetDelay sets how long packets take, one way. It counts for packets that are sent from now on.
func (n *Net) SetDelay(min, max time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.min, n.max = min, max
}

// The times after which Linux first retransmits a segment, and a request to connect.
const (
	retransmit    = 200 * time.Millisecond
	synRetransmit = time.Second
)

// SetLoss sets the share of the packets that are lost, below 1. As with TCP, their bytes arrive with
// a retransmission, and later bytes wait for them. Each write counts as one packet.
func (n *Net) SetLoss(share float64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.loss = share
}

// Cut cuts a link in both directions. Packets that are sent over it, or are under way, do not
// arrive. Neither end is told.
func (n *Net) Cut(a, b string) {
	n.CutOneWay(a, b)
	n.CutOneWay(b, a)
}

// CutOneWay cuts one direction of a link.
func (n *Net) CutOneWay(from, to string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	way := link{hostOf(from), hostOf(to)}
	if _, cut := n.cut[way]; !cut {
		n.cut[way] = time.Now().Add(-1) // what arrives at this very moment is lost, too
	}
}

// Heal heals all links. Each connection that has lost bytes goes on, late, or it is dead.
func (n *Net) Heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.connsLocked {
		lost := slices.ContainsFunc(c.in.queue, c.in.lostLocked) || slices.ContainsFunc(c.out.queue, c.out.lostLocked)
		if !lost || (!c.dialed && !c.peer.closed) { // else the other end decides
			continue
		}
		dies, again := n.rand.IntN(2) == 0, time.Now().Add(n.tripLocked()+time.Duration(n.rand.Int64N(int64(resend))))
		for _, s := range []*stream{c.in, c.out} {
			if dies {
				s.dieLocked()
				continue
			}
			for i := range s.queue {
				if g := &s.queue[i]; s.lostLocked(*g) {
					g.at = again
				}
			}
		}
	}
	clear(n.cut)
	n.changedLocked()
}

// A Firewall says what happens to connections that other hosts open to a host. Connections that the
// host opens itself are not touched.
type Firewall uint8

const (
	Open    Firewall = iota
	Refuses          // new connections are refused, and open ones are reset
	Drops            // packets get lost, and no host is told
)

// SetFirewall sets a host's firewall. It also counts for connections that are open.
func (n *Net) SetFirewall(host string, f Firewall) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hostLocked(hostOf(host))
	h.firewall = f
	for c := range h.conns {
		switch {
		case c.dialed:
		case f == Refuses:
			c.closeLocked(syscall.ECONNRESET)
		case f == Drops:
			c.in.dieLocked()
			c.out.dieLocked()
		}
	}
	n.changedLocked()
}

// Pause stops a host as SIGSTOP stops a process. No read, write or accept of the host returns
// before Resume. Other hosts can still connect and send. Deadlines pass, and so do the timers of
// the process, which this cannot stop.
func (n *Net) Pause(host string) { n.pause(host, true) }

// Resume ends a Pause.
func (n *Net) Resume(host string) { n.pause(host, false) }

func (n *Net) pause(host string, paused bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hostLocked(hostOf(host)).paused = paused
	n.changedLocked()
}

// Crash ends the host's process. Its listeners are closed, its connections end as with Close, and
// new ones are refused. The host may Listen again.
func (n *Net) Crash(host string) { n.end(host, false) }

// Vanish takes a host off the network. No other host is told, and dials to it get no answer. The
// host is back once it listens again.
func (n *Net) Vanish(host string) { n.end(host, true) }

func (n *Net) end(name string, silent bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hostLocked(hostOf(name))
	h.gone, h.paused = silent, false
	for c := range h.conns {
		c.vanished = silent
		c.closeLocked(c.lastWordLocked())
	}
	for _, l := range h.listeners {
		l.closeLocked()
	}
	n.changedLocked()
}
