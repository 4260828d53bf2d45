package hold_test

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// leaseTerm is how long nodes lend hits: as long as in package lease.
const leaseTerm = 200 * ms

// grantLease grants a loan together with an allowed ask, if the route allows lending. The term counts
// from when the ask was sent. After it, with the borrower's next tick, the unused hits come back.
// They must find the hold that granted the loan.
func (n *node) grantLease(a *ask, from string, start uint64, r hold.Route) {
	w := n.w
	if !r.MayLease || a.through {
		return
	}
	w.leases++
	x := w.nodes[from]
	w.after(a.sent+leaseTerm-w.now+w.between(0, w.timers.Tick+ms), func() {
		if !x.alive || x.gone || x.start != start {
			return // it returned the hits before it left, or it crashed
		}
		w.net.send(x, n.name, n.start, func(d *node) {
			if h, s := d.machine.Hold(a.partition); h != r.Hold || s != hold.StateHeld {
				w.lateReturns = append(w.lateReturns, h)
				w.tracef("!! the rest of a loan under %v comes to %s, which is %v under %v", r.Hold, d.name, s, h)
			}
		}, func() { w.lateReturns = append(w.lateReturns, r.Hold) })
	})
}

// noLostLeases are the classes in which no node dies, pauses or is cut off. No loan may be lost there.
var noLostLeases = map[string]bool{"calm": true, "delay": true, "join": true, "leave": true, "roll": true, "full": true}

// leaseTermOf returns how long the nodes of a class lend hits.
func leaseTermOf(class string) time.Duration {
	if class == "scenario" {
		return 0 // scenarios decide when a handoff happens, so nothing may delay it
	}
	return leaseTerm
}
