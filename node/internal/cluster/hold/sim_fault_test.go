package hold_test

import (
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// fault records that a fault happens now.
func (w *simulation) fault(format string, args ...any) {
	w.wasSplit()
	w.faults = append(w.faults, w.now)
	w.tracef("FAULT %s", fmt.Sprintf(format, args...))
}

// excuse records what a crash (forGood) or a pause of a node may cost: the hits that were spent
// there and that no other node has or has acknowledged. All other hits must survive.
func (w *simulation) excuse(n *node, forGood bool) {
	for p := range w.parts {
		_, s := n.machine.Hold(p)
		if s == hold.StateNone || (s == hold.StateReplica && !w.nobodyHas(p)) {
			continue
		}
		for key := range w.keys {
			mine, best := n.partitions[p].entries, 0
			for _, o := range w.alive() {
				if o != n && !o.paused && !o.gone && len(w.net.cut) == 0 {
					best = max(best, mine.common(o.partitions[p].entries, key))
					if n.holds(p) {
						// that node has acknowledged them, and must keep them until another node
						// has them
						best = max(best, n.partitions[p].acked[process{o.name, o.start}][key])
					}
				}
			}
			cost := mine.total(key) - best
			w.excusedOver[p][key] += cost
			if forGood {
				w.excusedLost[p][key] += cost
			}
			if cost > 0 {
				w.tracef("  which may cost %d of %d hits on key %d of partition %d", cost, mine.total(key), key, p)
			}
		}
	}
}

// nobodyHas reports whether the partition has no holder and no former holder. Then only replicas are
// left.
func (w *simulation) nobodyHas(p int) bool {
	for _, n := range w.alive() {
		if _, s := n.machine.Hold(p); !n.paused && s != hold.StateNone && s != hold.StateReplica {
			return false
		}
	}
	return true
}

// crash kills a node, and starts it again after the time back, unless that is 0.
func (w *simulation) crash(name string, back time.Duration) {
	n := w.nodes[name]
	if n == nil || !n.alive {
		return
	}
	w.fault("crash %s%d", name, n.start)
	w.excuse(n, true)
	n.die()
	if back > 0 {
		w.after(back, func() { w.start(name) })
	}
}

// crashWithReplica kills a holder and its first replica.
func (w *simulation) crashWithReplica() {
	holder := w.holder(0)
	w.crashTogether(holder, w.nodes[holder].machine.Explain(0).Replica)
}

// crashTogether kills members at once. Partition 0 may lose what was spent since the last batch, and no more.
func (w *simulation) crashTogether(names ...string) {
	late := w.now - w.replicationLag()
	for _, name := range names {
		w.crash(name, 0)
	}
	for key, lost := range w.excusedLost[0] {
		recent := 0
		for _, at := range w.spentAt[key] {
			if at > late {
				recent++
			}
		}
		if lost > recent {
			w.violationf("simultaneous crashes lost %d hits, want at most the %d since the last batch", lost, recent)
		}
	}
}

func (n *node) die() {
	w := n.w
	n.alive, n.diedAt = false, w.now
	n.backlog = nil
	if w.refuses { // the others notice that its connections close
		for _, d := range w.alive() {
			if w.net.up(n.name, d.name) {
				w.after(w.net.minDelay, func() { d.do("", func() { d.machine.ConnectionsClosed(n.name, n.start) }) })
			}
		}
	}
}

// reboot stops all nodes at once, and starts them again with snapshots of what they held.
func (w *simulation) reboot() {
	w.fault("reboot")
	for _, n := range w.alive() {
		n.die()
		saved := map[int]*exported{}
		versions := map[int]hold.Version{}
		for p := range w.parts {
			if h, s := n.machine.Hold(p); s == hold.StateHeld || s == hold.StateFrozen || s == hold.StateReturning {
				saved[p] = n.partitions[p].entries.copy()
				versions[p] = hold.Version{Epoch: h.Epoch, StartID: h.StartID, Seq: saved[p].seq}
			}
		}
		w.after(w.between(20*ms, 800*ms), func() {
			w.start(n.name)
			for p := range w.parts {
				if saved[p] != nil {
					w.nodes[n.name].partitions[p].entries.replace(saved[p])
					w.nodes[n.name].step(hold.Restored{Partition: p, Version: versions[p]})
				}
			}
		})
	}
}

// pause stops a node as SIGSTOP does. Messages and its own timers wait until it runs again.
func (w *simulation) pause(name string, d time.Duration) {
	n := w.nodes[name]
	if n == nil || !n.alive || n.paused {
		return
	}
	w.fault("pause %s%d for %v", name, n.start, d)
	if d > n.machine.MaxTickAge()-w.timers.Tick {
		w.excuse(n, false)
	}
	n.paused, n.pausedAt = true, w.now
	w.after(d, func() {
		if n.alive && n.paused {
			w.wake(n)
		}
	})
}

// knowsPause is how long others may take to tell a node that it was suspended.
const knowsPause = 200 * ms

// suspend suspends a node's virtual machine with all its clocks. Nothing that was sent meanwhile
// arrives.
func (w *simulation) suspend(name string, d time.Duration) {
	n := w.nodes[name]
	if n == nil || !n.alive || n.paused {
		return
	}
	defer w.pause(name, d)
	w.after(d, func() { // just before it wakes
		n.clockOffset -= d
		n.lastTick += d
		n.backlog = slices.DeleteFunc(n.backlog, func(x waiting) bool { return x.from != "" })
		w.splitUntil = max(w.splitUntil, w.now+w.longerWait(knowsPause))
	})
}

func (w *simulation) wake(n *node) {
	w.fault("wake %s%d", n.name, n.start)
	n.paused, n.wokeAt = false, w.now
	if w.splitUntil > n.pausedAt {
		w.splitUntil = w.now + healTime // for this node, the split ends now
	}
	log := n.backlog
	n.backlog = nil
	if !w.scripted && w.chance(.5) {
		w.rng.Shuffle(len(log), func(i, j int) { log[i], log[j] = log[j], log[i] })
	}
	for _, x := range log {
		n.doOn(x.from, x.conn, x.do)
	}
}

// cut cuts a link, in one direction or both.
func (w *simulation) cut(a, b string, both bool) {
	w.fault("cut %s %s both=%v", a, b, both)
	w.net.cut[link{a, b}] = true
	if both {
		w.net.cut[link{b, a}] = true
	}
	w.excuseAgain()
}

// excuseAgain is for a cut right after a crash: the copy may be out of reach before anybody has
// claimed it.
func (w *simulation) excuseAgain() {
	for _, n := range w.all() {
		if !n.alive && w.now-n.diedAt < time.Second {
			w.excuse(n, true)
		}
	}
}

// shutPort closes or opens a node's port for other members.
func (w *simulation) shutPort(name string, shut bool) {
	w.fault("port of %s closed=%v", name, shut)
	w.net.closed[name] = shut
}

// split cuts all links between the nodes of one side and the others.
func (w *simulation) split(side []string) {
	w.fault("split %v", side)
	in := map[string]bool{}
	for _, name := range side {
		in[name] = true
	}
	for _, a := range w.names {
		for _, b := range w.names {
			if in[a] != in[b] {
				w.net.cut[link{a, b}] = true
			}
		}
	}
	w.excuseAgain()
}

func (w *simulation) heal() {
	w.fault("heal")
	if w.splitUntil > 0 {
		w.splitUntil = w.now + healTime // what waited on a cut link may tell of the other side only now
	}
	w.net.heal()
}

// anybody returns a random running node.
func (w *simulation) anybody() string {
	al := w.alive()
	if len(al) == 0 {
		return pick(w, w.names...)
	}
	return pick(w, al...).name
}

// holder returns the holder of a partition, or a random node if there is none.
func (w *simulation) holder(p int) string {
	var best *node
	var top hold.Hold
	for _, n := range w.alive() {
		if h, _ := n.machine.Hold(p); n.holds(p) && h.Compare(top) > 0 {
			best, top = n, h
		}
	}
	if best == nil {
		return w.anybody()
	}
	return best.name
}
