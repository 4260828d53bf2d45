package policy

import (
	"slices"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file implements `delay`: an integration that can keep a request waiting queues it instead of
// denying it.

// MaxDelay is the longest delay a rule may set. It is bounded because a queued request holds a
// connection open.
const MaxDelay = 30 * time.Second

func readDelay(d *parser, r *Rule, key, val *yaml.Node) {
	s, ok := d.Text(val, "delay")
	var err error
	r.Delay, err = time.ParseDuration(s)
	if ok && (err != nil || r.Delay < time.Millisecond || r.Delay > MaxDelay) {
		d.Errorf(val, "delay: 2s", "delay: %s is not a duration from 1ms to %v", yamlfile.Quote(s), MaxDelay)
	} else if ok && r.Lockout != (bucket.Lockout{}) {
		d.Errorf(key, "", "delay and lockout are mutually exclusive: a caller that is locked out cannot be queued")
	} else if ok && (r.Blocked || len(r.Descriptor) > 0) {
		d.Errorf(key, "", "delay cannot be used with a descriptor or with limits: blocked")
	}
}

// Delays reports whether any rule queues excess requests.
func (p *Policy) Delays() bool {
	return slices.ContainsFunc(p.rules, func(r *Rule) bool { return r.Delay > 0 })
}

// A Wait describes how a denied request can be queued until it is allowed.
type Wait struct {
	ID       string        // of the wait queue; there is one per rule, key and tenant
	Next     time.Duration // time until the next attempt
	MaxWait  time.Duration // maximum total time in the queue
	Capacity int           // of the queue: how many requests can be allowed within MaxWait
}

// PermitPollInterval is how often a queued request polls for a concurrency slot, which may be
// released at any moment.
const PermitPollInterval = 50 * time.Millisecond

// Queue returns the queue for requests that exceed one limit of one of the plan's checks. ok is
// false if the limit queues nothing. [Wait.Next] is not set.
func (plan *Plan) Queue(check, limit int) (w Wait, ok bool) {
	c := &plan.Checks[check]
	l := &c.Limits[limit]
	rule := plan.policy.byName[l.Rule]
	if rule.Delay == 0 || l.Shadow || l.LocksOut() {
		return Wait{}, false
	}
	return plan.queueOf(rule, l, c), true
}

// queueOf returns the queue for a rule and the key of a check. Each tenant has its own, so that a
// quiet one does not wait behind a loud one.
func (plan *Plan) queueOf(r *Rule, l *transport.Limit, c *transport.Check) Wait {
	name := plan.policy.Name + "\x00" + r.Name + "\x00" + string(c.Key)
	if c.Tenant != nil {
		name += "\x00" + string(c.Tenant.Name)
	}
	return Wait{ID: name, MaxWait: r.Delay, Capacity: queueCapacity(l, r.Delay)}
}

// queueCapacity returns how many requests a limit can allow within delay.
func queueCapacity(l *transport.Limit, delay time.Duration) int {
	capacity, window := int64(l.Max()), max(l.Window.Longest(), time.Millisecond)
	switch {
	case l.Unit == bucket.Slots: // the duration of running requests is unknown
		return int(capacity * int64(delay/PermitPollInterval+1))
	case l.Algorithm == bucket.TokenBucket:
		return int(max(float64(l.Count)*float64(delay)/float64(window), 1))
	}
	return int(capacity * int64(delay/window+1))
}

// Queues yields the wait queues that the request would join if it were denied. [Wait.Next] is not set.
func (plan *Plan) Queues(yield func(Wait) bool) {
	for i := range plan.Checks {
		for k := range plan.Checks[i].Limits {
			if queue, ok := plan.Queue(i, k); ok && !yield(queue) {
				return
			}
		}
	}
}
