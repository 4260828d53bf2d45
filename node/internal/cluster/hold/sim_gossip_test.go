package hold_test

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// Gossip in a simulation is as late and as wrong as SWIM. A node learns of a join after up to 1.5 s, of
// a death after 4 to 9 s, and of a return after a cut up to 5 s later. Nodes learn at different
// times. A quick restart does not look like a death. Gossip never says who holds what.
const gossipEvery = 200 * ms

func (w *simulation) gossip() {
	if w.scripted {
		return
	}
	for _, n := range w.alive() {
		if n.paused || !n.joined {
			continue
		}
		reach := w.reach(n.name)
		changed := false
		for _, name := range w.names {
			y := w.nodes[name]
			if name == n.name || y == nil {
				continue
			}
			s := n.view[name]
			if !reach[name] || !y.joined || y.gone {
				if s == nil {
					continue
				}
				if _, ok := n.downAt[name]; !ok {
					n.downAt[name] = w.now + w.between(4*time.Second, 9*time.Second)
				}
				if w.now >= n.downAt[name] {
					delete(n.downAt, name)
					delete(n.view, name)
					w.tracef("%s%d believes that %s is dead", n.name, n.start, name)
					changed = true
				}
				continue
			}
			delete(n.downAt, name)
			if s == nil || s.start != y.start || s.leaving != y.leaving || s.serving == y.starting {
				if n.goodbyes[name] >= y.start {
					continue
				}
				k := process{name, y.start}
				if _, ok := n.learnAt[k]; !ok {
					n.learnAt[k] = w.now + w.between(0, 1500*ms)
					if s == nil && n.met[name] {
						n.learnAt[k] += w.between(0, 5*time.Second)
					}
				}
				if w.now >= n.learnAt[k] {
					delete(n.learnAt, k)
					n.view[name] = &seen{y.start, !y.starting, y.leaving}
					n.meet(name, y.start)
					changed = true
				}
			}
		}
		if changed {
			n.do("", n.viewChanged)
		}
	}
	w.after(gossipEvery, w.gossip)
}

// meet records that gossip lists this start of a member. From now on messages go there.
func (n *node) meet(name string, start uint64) {
	n.met[name] = true
	n.meetStart(name, start)
}

// meetStart notes a member's start ID, from gossip or from its own messages.
func (n *node) meetStart(name string, start uint64) {
	if n.met[name] && start > n.pipes[name] {
		n.pipes[name] = start
	}
}

// start starts a node, for the first time or again.
func (w *simulation) start(name string) {
	if n := w.nodes[name]; n != nil && n.alive {
		return
	}
	w.fault("start %s", name)
	n := newNode(w, name)
	w.nodes[name] = n
	n.viewChanged()
	n.loops()
	if w.withoutSeed {
		n.serve()
	}
	n.join()
}

// startAlone starts a node that could call no other node, and begins alone.
func (w *simulation) startAlone(name string) {
	w.fault("start %s alone", name)
	n := newNode(w, name)
	w.nodes[name] = n
	n.alone, n.starting = true, false
	n.viewChanged()
	n.loops()
}

// join calls all members until one answers that serves. A little later, this node may serve too.
func (n *node) join() {
	w := n.w
	if !n.starting {
		return
	}
	for _, name := range w.names {
		if y := w.nodes[name]; name != n.name && y != nil && y.alive && !y.leaving && w.net.up(n.name, name) && w.net.up(name, n.name) {
			w.after(w.between(w.net.minDelay, w.net.maxDelay), func() { y.do("", func() { y.greet(n) }) })
		}
	}
	// If all nodes are starting, they begin when they agree, or the one with the lowest name begins.
	alone, lowest := true, true
	for name, s := range n.view {
		alone, lowest = alone && !s.serving, lowest && n.name < name
	}
	if since := w.now - n.heardAt; n.heardAt > 0 && alone && ((since > time.Second && w.agreeOnStart) || (since > 3*time.Second && lowest)) {
		w.tracef("%s%d goes first", n.name, n.start)
		n.serve()
		return
	}
	n.after(w.between(150*ms, 250*ms), n.join)
}

// greet exchanges what a member and a joining node know.
func (y *node) greet(n *node) {
	if !n.alive || y.leaving {
		return
	}
	y.view[n.name] = &seen{start: n.start, serving: !n.starting}
	delete(y.goodbyes, n.name)
	y.meet(n.name, n.start)
	y.viewChanged()
	n.w.after(n.w.between(n.w.net.minDelay, n.w.net.maxDelay), func() {
		n.do("", func() {
			for _, name := range n.w.names {
				s := y.view[name]
				if name == y.name {
					s = &seen{y.start, !y.starting, y.leaving}
				}
				if s == nil || name == n.name || (n.view[name] != nil && n.view[name].start >= s.start) {
					continue
				}
				c := *s
				n.view[name] = &c
				n.meet(name, s.start)
			}
			if n.heardAt == 0 {
				n.heardAt = n.w.now
			}
			n.joined, y.joined = true, true
			n.viewChanged()
			if wait := n.w.between(20*ms, 700*ms); !y.starting && n.starting && n.w.scripted {
				n.after(50*ms, n.serve)
			} else if !y.starting && n.starting {
				n.after(wait, n.serve)
			}
		})
	})
}

// serve ends the start of a node: from now on it may hold partitions.
func (n *node) serve() {
	if n.starting && !n.heardPacket && !n.w.scripted && !ruleOff(n.w.disabled, hold.RulePresence) && len(n.view) > 0 {
		n.after(20*ms, n.serve) // wait for a packet: perhaps nobody reaches this node
		return
	}
	if n.starting {
		n.w.wasSplit() // from now on this node may connect two others
		n.starting = false
		n.viewChanged()
		n.spread(func(s *seen) { s.serving = true })
	}
}

// spread tells all reachable members something about this node. Gossip tells the others later.
func (n *node) spread(what func(*seen)) {
	for _, name := range n.w.names {
		if start := n.pipes[name]; start != 0 {
			n.w.net.send(n, name, start, func(d *node) {
				if s := d.view[n.name]; s != nil && s.start == n.start {
					what(s)
					d.viewChanged()
				}
			}, func() {})
		}
	}
}

// leave stops a node in order: it hands over, announces its leave and ends.
func (w *simulation) leave(name string) {
	n := w.nodes[name]
	staying := slices.DeleteFunc(w.alive(), func(n *node) bool { return n.leaving })
	if n == nil || !n.alive || n.leaving || n.starting || len(staying) <= 2 {
		return
	}
	w.fault("leave %s", name)
	n.do("", func() {
		n.leaving, n.leaveAt = true, w.now
		n.spread(func(s *seen) { s.leaving = true })
		n.viewChanged()
		n.step(hold.Leave{})
		n.after(400*ms, n.left)
	})
}

const leaveTimeout = 4 * time.Second

func (n *node) left() {
	if !n.machine.MayQuit() && n.w.now-n.leaveAt < leaveTimeout {
		n.after(30*ms, n.left)
		return
	}
	n.w.excuse(n, true) // what it could not hand over in time
	n.w.tracef("%s%d says goodbye", n.name, n.start)
	n.gone = true
	n.step(hold.Quit{})
	for _, name := range n.w.names {
		if start := n.pipes[name]; start != 0 {
			n.w.net.send(n, name, start, func(d *node) {
				d.goodbyes[n.name] = max(d.goodbyes[n.name], n.start)
				delete(d.met, n.name)
				if s := d.view[n.name]; s != nil && s.start == n.start {
					delete(d.view, n.name)
				}
				d.viewChanged()
			}, func() {})
		}
	}
	n.after(100*ms, func() {
		n.w.tracef("%s%d ends", n.name, n.start)
		n.die()
	})
}
