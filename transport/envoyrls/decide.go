package envoyrls

import (
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/policy"
)

// A call holds the pooled memory for one RPC.
type call struct {
	gate          *admission.Gate
	inUse         bool // a background refund still uses the memory, so it must not be pooled
	partlyInvalid bool // a descriptor had an invalid limit override

	requests []policy.Request // one for each descriptor
	entries  []policy.Entry   // of all descriptors
	hits     []int64          // by descriptor
	plans    []*policy.Plan   // by descriptor
	first    []int            // by descriptor: its first check; one more for the end

	round  admission.Round
	all    policy.Plan // the checks of all plans
	policy policy.Answer
}

var calls = sync.Pool{New: func() any { return new(call) }}

func newCall() *call { return calls.Get().(*call) }

func (c *call) release() {
	clear(c.requests)
	clear(c.entries)
	c.round.Reset()
	c.gate = nil
	c.partlyInvalid = false
	c.all.Checks = nil
	c.requests = c.requests[:0]
	c.entries = c.entries[:0]
	c.hits = c.hits[:0]
	c.plans = c.plans[:0]
	c.first = c.first[:0]
	calls.Put(c)
}

// isCharge reports whether descriptor i reports a cost that was already incurred.
//
// With apply_on_stream_done, Envoy charges a response's cost after the response has ended. It sends
// the same RPC as before a request and ignores the result. Only the number of hits tells the two
// apart: at most one for admission, and the cost for a charge. More than one hit is therefore spent
// unconditionally.
func (c *call) isCharge(i int) bool { return c.hits[i] > 1 }

// collectChecks adds the checks of all plans to one round.
func (c *call) collectChecks() {
	for i := range c.requests {
		plan := c.plans[i]
		if len(c.requests[i].Descriptor) == 0 {
			plan.Checks = plan.Checks[:0] // Envoy has left out all entries
		}
		for k := range plan.Checks {
			check := &plan.Checks[k]
			// If all limits are shadow limits, only Each provides the rule's status.
			check.Each = check.Each || !slices.ContainsFunc(check.Limits, func(l transport.Limit) bool { return !l.Shadow })
			if c.isCharge(i) {
				check.Limits = transport.WithoutAttempts(check.Limits)
			}
		}
		first, _ := c.round.Add(plan, c.hits[i])
		c.first = append(c.first, first)
	}
	c.first = append(c.first, len(c.round.Checks))
	c.all.Checks = c.round.Checks
	c.all.RespondAs(c.plans[:len(c.requests)])
}

// decide reports whether the call is allowed. It spends the hits of all descriptors, or else only
// the charges.
func (c *call) decide() bool {
	c.round.Decide(c.gate.Checker)
	c.gate.RecordLatency(&c.round)
	if transport.AllAllowed(c.round.Decisions) {
		return true
	}
	c.afterDenial()
	return false
}

// afterDenial refunds the hits of a denied call and applies its charges. It waits only until the
// deadline, because Envoy fails open on a late response.
func (c *call) afterDenial() {
	back := transport.Request{Deadline: transport.GiveBackBy(c.round.Deadline), Undo: true}
	charge := transport.Request{Deadline: back.Deadline}
	var charged []int
	for i := range c.requests {
		from, to := c.first[i], c.first[i+1]
		checks, decisions := c.round.Checks[from:to], c.round.Decisions[from:to]
		if !c.isCharge(i) {
			transport.Unrecord(c.gate.Checker, checks, decisions)
			back.Checks = transport.AppendGiveBack(back.Checks, checks, decisions)
			continue
		}
		for k := range checks {
			if d := &decisions[k]; !d.Allowed && d.By >= 0 && checks[k].Limits[d.By].Text != transport.Blocked {
				spent := checks[k]
				spent.Op, spent.Each = bucket.Charge, false
				charge.Checks = append(charge.Checks, spent)
				charged = append(charged, from+k)
				d.Remaining = 0
			}
		}
	}
	if len(back.Checks)+len(charge.Checks) == 0 {
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, r := range [...]*transport.Request{&charge, &back} {
			if len(r.Checks) > 0 {
				c.gate.Checker.Check(r)
			}
		}
	}()
	late := time.NewTimer(time.Until(c.round.Deadline))
	defer late.Stop()
	select {
	case <-done:
		for n, i := range charged {
			if d, now := &c.round.Decisions[i], &charge.Decisions[n]; now.By >= 0 {
				d.Reset, d.Retry = max(d.Reset, now.Reset), max(d.Retry, now.Reset)
			}
		}
	case <-late.C:
		c.inUse = true // the keys of the checks alias the plans
	}
}
