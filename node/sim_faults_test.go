package node

import (
	"context"
	"slices"
	"time"
)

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
	s.inBackground(func() {
		select {
		case <-x.allReleased:
			s.recordSplit(began) // it is no relay any more, although Leave has not returned
		case <-x.stopped:
		}
	})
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
