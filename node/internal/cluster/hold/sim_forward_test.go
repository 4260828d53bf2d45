package hold_test

import (
	"fmt"
	"maps"
	"slices"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// send forwards a check to a member, and gives up after CheckTimeout. The circuit then opens: all
// requests to this member fail at once for a while.
func (n *node) send(to string, a *forwardRequest, done func(*reply)) {
	w := n.w
	a.to = process{to, n.pipes[to]}
	if a.to.start == 0 || n.circuit[a.to] > w.now {
		n.after(0, func() { done(nil) })
		return
	}
	a.done, a.sent = done, w.now
	n.requests[a.id] = a
	w.tracef("  check %d: %s%d asks %s%d (epoch %d, failed %v, through %v)", a.check, n.name, n.start, to, a.to.start, a.epoch, a.failed, a.through)
	sent := w.now
	fail := func() {
		if n.requests[a.id] == a {
			delete(n.requests, a.id)
			if n.repliedAt[a.to] < sent {
				n.circuit[a.to] = w.now + w.timers.CircuitOpen
			}
			done(nil)
		}
	}
	if w.net.acceptsConnection(n, to, fail) {
		// A peer server that was paused asks for the request again. With long timeouts, the sender is still waiting then.
		isResent := n.machine.Scale() > 0
		w.net.sendPacket(n, to, a.to.start, isResent, func(d *node) {
			if isResent && n.requests[a.id] != a {
				return
			}
			d.meetStart(n.name, n.start)
			d.onRequest(a, n.name, n.start)
		}, fail)
	}
	timeout := n.machine.Timers().CheckTimeout
	n.after(timeout+w.distance.rtt, func() {
		if w.distance.rtt > 0 && n.repliedAt[a.to] > sent+w.distance.rtt+timeout/10 {
			n.after(timeout, fail) // like a peer client, it waits longer for a member that is heard
		} else {
			fail()
		}
	})
}

// memberReplied records that a member has responded, which closes its circuit.
func (n *node) memberReplied(r process) {
	delete(n.circuit, r)
	n.repliedAt[r] = n.w.now
}

// failAllRequests fails all requests in flight, because the connections were dropped.
func (n *node) failAllRequests() {
	for _, id := range slices.Sorted(maps.Keys(n.requests)) {
		if a := n.requests[id]; a != nil {
			delete(n.requests, id)
			a.done(nil)
		}
	}
}

// onRequest handles a check that another node has forwarded.
func (n *node) onRequest(a *forwardRequest, from string, start uint64) {
	w := n.w
	back := func(r reply) {
		w.net.send(n, from, start, func(d *node) {
			d.meetStart(n.name, n.start)
			if d.requests[a.id] == a {
				delete(d.requests, a.id)
				d.memberReplied(a.to)
				a.done(&r)
			}
		}, func() {})
	}
	if yes, ok := n.partitions[a.partition].decisions[a.id]; ok { // the ask came twice
		back(reply{code: decided, yes: yes})
		return
	}
	if r := n.machine.Route(a.partition); a.through && r.Kind == hold.RouteForward && n.pipes[r.To] != 0 {
		w.lastRequestID++
		n.send(r.To, &forwardRequest{id: w.lastRequestID, check: a.check, partition: a.partition, key: a.key, epoch: max(a.epoch, r.Hold.Epoch)}, func(r *reply) {
			if r == nil {
				n.checkFailed(a.partition, a.epoch)
				r = &reply{code: broken}
			}
			back(*r)
		})
		return
	}
	r := n.decide(a)
	if r.grantsLease {
		n.grantLease(a, from, start, n.machine.Route(a.partition))
	}
	switch {
	case a.through && r.code == moved && r.epoch == a.epoch:
		r.code = wait
	case a.through && r.code == wait && n.machine.Route(a.partition).Kind == hold.RouteRelay:
		r.code = broken // this node does not reach the holder either
	}
	back(r)
}

// decide decides an ask, or says who else may.
func (n *node) decide(a *forwardRequest) reply {
	r := n.machine.Route(a.partition)
	out := reply{holder: r.Hold.Holder, epoch: r.Hold.Epoch}
	switch {
	case r.Kind == hold.RouteLocal && n.tickIsFresh():
		out.code, out.yes = decided, n.take(a.check, a.partition, a.key) == allowed
		out.grantsLease = out.yes && r.MayLease
		n.partitions[a.partition].decisions[a.id] = out.yes
	case r.Kind == hold.RouteForward && (r.Hold.Epoch < a.epoch || r.Hold.Holder == n.name):
		if a.failed {
			n.checkFailed(a.partition, a.epoch)
		}
	case r.Kind == hold.RouteForward && (!a.failed || r.Hold.Epoch > a.epoch || n.checkFailed(a.partition, a.epoch)):
		out.code = moved // if the asking node found the holder silent, this means: I reach it
	case r.Kind == hold.RouteRelay && r.Hold.Epoch > a.epoch:
		out.code = moved
	case r.Kind == hold.RouteFailover && (a.failed || r.To == n.name):
		n.checkFailed(a.partition, r.Hold.Epoch)
	}
	return out
}

// take decides a check. It notes a violation if a newer holder has decided before.
func (n *node) take(id uint64, partition, key int) verdict {
	w := n.w
	h, state := n.machine.Hold(partition)
	p := &n.partitions[partition]
	if state == hold.StateHeld && p.accessState != open {
		w.violationf("%s%d decides for partition %d, which is not open", n.name, n.start, partition)
	}
	if top := w.highestDecided[partition]; h.Compare(top) > 0 {
		w.highestDecided[partition] = h
	} else if h != top && !w.wasSplit() && n.couldKnowBetter(partition) {
		w.lateDecisions = append(w.lateDecisions, fmt.Sprintf("at %v %s decides as %v after %v has", w.now, n.name, h, top))
		w.tracef("!! stale: %s", w.lateDecisions[len(w.lateDecisions)-1])
	}
	if p.entries.total(key) >= w.limit[key] {
		return denied
	}
	p.entries.take(key)
	w.spent[partition][key]++
	w.spentAt[key] = append(w.spentAt[key], w.now)
	return allowed
}
