package policy

import (
	"slices"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// This file implements `delay`: an integration that can keep a request waiting queues it instead of
// denying it.

// MaxDelay is the longest delay a rule may set. It is bounded because a queued request holds a
// connection open.
const MaxDelay = 30 * time.Second

func readDelay(d *parser, r *rule, key, val *yaml.Node) {
	s, ok := d.Text(val, "delay")
	var err error
	r.delay, err = time.ParseDuration(s)
	if ok && (err != nil || r.delay < time.Millisecond || r.delay > MaxDelay) {
		d.Errorf(val, "delay: 2s", "delay: %s is not a duration from 1ms to %v", yamlfile.Quote(s), MaxDelay)
	} else if ok && r.lockout != (bucket.Lockout{}) {
		d.Errorf(key, "", "delay and lockout are mutually exclusive: a caller that is locked out cannot be queued")
	} else if ok && (r.blocked || len(r.descriptor) > 0) {
		d.Errorf(key, "", "delay cannot be used with a descriptor or with limits: blocked")
	}
}

// Delays reports whether any rule queues excess requests.
func (p *Policy) Delays() bool {
	return slices.ContainsFunc(p.rules, func(r *rule) bool { return r.delay > 0 })
}

// A Wait describes how a denied request can be queued until it is allowed.
type Wait struct {
	Line   string        // the ID of the wait queue; there is one per rule, key and tenant
	Next   time.Duration // time until the next attempt
	Most   time.Duration // maximum total time in the queue
	Places int           // capacity of the queue: how many requests can be allowed within Most
}

// PermitPollInterval is how often a queued request polls for a concurrency slot, which may be
// released at any moment.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
const PermitPollInterval = 50 * time.Millisecond

// Wait returns how a denied request may be queued, given the decisions for the plan's checks. ok is
// false if a denying rule has no delay, or if the request cannot be allowed within it.
func (plan *Plan) Wait(decisions []transport.Decision) (w Wait, ok bool) {
	var turn Turn
	turn.Add(plan, decisions)
	return turn.Wait, turn.MayWait()
}

// A Turn works out whether a denied request may wait, from its decisions under one or more policies.
// A decision names only one denying limit. A Turn sees the others only if the check has Each set,
// which requests the state of every limit.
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

// Queue returns the queue for requests that exceed one limit of one of the plan's checks. ok is
// false if the limit queues nothing. [Wait.Next] is not set.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (plan *Plan) Queue(check, limit int) (w Wait, ok bool) {
	c := &plan.Checks[check]
	l := &c.Limits[limit]
	rule := plan.policy.byName[l.Rule]
	if rule.delay == 0 || l.Shadow || l.LocksOut() {
		return Wait{}, false
	}
	return plan.queueOf(rule, l, c), true
}

// queueOf returns the queue for a rule and the key of a check. Each tenant has its own, so that a
// quiet one does not wait behind a loud one.
func (plan *Plan) queueOf(r *rule, l *transport.Limit, c *transport.Check) Wait {
	name := plan.policy.Name + "\x00" + r.name + "\x00" + string(c.Key)
	if c.Tenant != nil {
		name += "\x00" + string(c.Tenant.Name)
	}
	return Wait{Line: name, Most: r.delay, Places: queueCapacity(l, r.delay)}
}

// queueCapacity returns how many requests a limit can allow within delay.
func queueCapacity(l *transport.Limit, delay time.Duration) int {
	capacity, window := int64(l.Most()), max(l.Window.Longest(), time.Millisecond)
	switch {
	case l.Unit == bucket.Places: // the duration of running requests is unknown
		return int(capacity * int64(delay/PermitPollInterval+1))
	case l.Algorithm == bucket.TokenBucket:
		return int(max(float64(l.Count)*float64(delay)/float64(window), 1))
	}
	return int(capacity * int64(delay/window+1))
}

// Lines yields the wait queues that the request would join if it were denied. [Wait.Next] is not set.
func (plan *Plan) Lines(yield func(Wait) bool) {
	for i := range plan.Checks {
		for k := range plan.Checks[i].Limits {
			if queue, ok := plan.Queue(i, k); ok && !yield(queue) {
				return
			}
		}
	}
}
