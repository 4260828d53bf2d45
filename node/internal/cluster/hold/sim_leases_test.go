package hold_test

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// leaseTerm is the term of a lease, as in package lease.
const leaseTerm = 200 * ms

// grantLease grants a lease with an allowed request, if the route permits. The term starts when the
// request was sent. On the lessee's first tick after it, the unused hits are returned. They must
// reach the hold that granted the lease.
func (n *node) grantLease(a *forwardRequest, from string, start uint64, r hold.Route) {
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
				w.tracef("!! a lease under %v is returned to %s, which is %v under %v", r.Hold, d.name, s, h)
			}
		}, func() { w.lateReturns = append(w.lateReturns, r.Hold) })
	})
}

// noLostLeases are the classes in which no node dies, pauses or is cut off. No lease may be lost there.
var noLostLeases = map[string]bool{"calm": true, "delay": true, "join": true, "leave": true, "roll": true, "full": true}

// leaseTermOf returns the lease term of a class.
func leaseTermOf(class string) time.Duration {
	if class == "scenario" {
		return 0 // scenarios decide when a handoff happens, so nothing may delay it
	}
	return leaseTerm
}
