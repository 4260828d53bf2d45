package policy

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// Wait returns how a denied request may be queued, given the decisions for the plan's checks. ok is
// false if a denying rule has no delay, or if the request cannot be allowed within it.
func (plan *Plan) Wait(decisions []transport.Decision) (w Wait, ok bool) {
	var turn Turn
	turn.Add(plan, decisions)
	return turn.Wait, turn.MayWait()
}

// A Turn works out whether a denied request may wait, from its decisions under one or more policies.
// A decision names only one denying limit. A Turn sees the others only if the check has Each set,
// which requests the state of every limit. Stint's own integrations leave the prediction to the key's holder.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type Turn struct {
	// Waited is how long the request has been queued, or 0 if it has just arrived. Set it before Add.
	Waited time.Duration
	// Wait is the queue of the limit with the longest wait.
	Wait

	cannotWait   bool
	unqueuedWait time.Duration // the longest wait of the limits that queue nothing
}

// Add adds the decisions for a plan's checks.
func (t *Turn) Add(plan *Plan, decisions []transport.Decision) {
	for i := range decisions {
		c, d := &plan.Checks[i], &decisions[i]
		switch {
		case d.Allowed:
		case d.By < 0 && d.Via != transport.ViaUnavailable && d.Via != transport.ViaFull:
			// No limit denied it (By < 0). It was skipped, because another check was denied.
		case d.By < 0 || d.By >= len(c.Limits) || d.Never || d.Blocked || d.Retry <= 0:
			t.cannotWait = true
		default:
			t.addDenial(plan, i, d.By, d.Retry)
			for j := range d.Each {
				if j != d.By && d.Each[j].Retry > 0 && !c.Limits[j].Shadow {
					t.addDenial(plan, i, j, d.Each[j].Retry)
				}
			}
		}
	}
}

func (t *Turn) addDenial(plan *Plan, check, limit int, wait time.Duration) {
	if plan.Checks[check].Limits[limit].Unit == bucket.Places {
		wait = min(wait, PermitPollInterval)
	}
	switch queue, ok := plan.Queue(check, limit); {
	case !ok:
		t.unqueuedWait = max(t.unqueuedWait, wait)
	case t.Waited+wait > queue.Most:
		t.cannotWait = true
	case wait > t.Next:
		t.Wait = queue
		t.Next = wait
	}
}

// MayWait reports whether the request may wait for Next. A limit without a queue denies a request
// that has just arrived. It denies a queued one only at its turn, or if it will have no capacity
// before the delay ends.
func (t *Turn) MayWait() bool {
	if t.cannotWait || t.Next == 0 {
		return false
	}
	return t.unqueuedWait == 0 || (t.Waited > 0 && t.Waited+t.unqueuedWait <= t.Most)
}
