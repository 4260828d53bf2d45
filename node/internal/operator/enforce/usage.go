package enforce

import (
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/transport"
)

// decisionBuffers are for requests with many checks, because the recorder is faster with a batch.
var decisionBuffers = sync.Pool{New: func() any { return new([128]usage.Decision) }}

// record adds the decisions of a request to the usage.
func (s Checker) record(r *transport.Request) {
	if len(r.Checks) == 1 {
		var few [2]usage.Decision // faster than the pool
		s.recordIn(few[:0], r)
		return
	}
	many := decisionBuffers.Get().(*[128]usage.Decision)
	s.recordIn(many[:0], r)
	decisionBuffers.Put(many)
}

// recordIn records a request, with the empty list as its buffer. It clears the buffer before it
// returns, so that the pool retains no keys.
func (s Checker) recordIn(list []usage.Decision, r *transport.Request) {
	for i := range min(len(r.Checks), len(r.Decisions)) {
		c, d := &r.Checks[i], &r.Decisions[i]
		if !r.Undo && (c.Op == bucket.Settle || c.GivesBack()) {
			s.recordCorrection(c, d)
			continue
		}
		isPeek := c.Hits == 0 && c.Op != bucket.Reserve && c.Op != bucket.Undo
		if isPeek || c.GivesBack() != r.Undo || (c.Op != bucket.Ask && d.Repeat) {
			continue // it spends nothing
		}
		by, key := decidedBy(c, d), shownKey(c)
		if !d.Allowed && r.Waits {
			continue
		} else if !d.Allowed && !r.Undo {
			if by < 0 {
				continue // another check of the request was denied
			}
			key = s.deniedKey(c)
			if l := &c.Limits[by]; s.denials != nil {
				s.denials.denied(time.Now(), key, l, func() bool { return s.blocks(r.Checks[i:i+1]) != nil })
			}
		}
		for k := range c.Limits {
			l := &c.Limits[k]
			if k > 0 && sameRule(&c.Limits[k-1], l) {
				continue // a rule is counted once
			}
			if len(list) == cap(list) {
				s.usage.AddAll(list)
				clear(list)
				list = list[:0]
			}
			a := usage.Decision{
				Key:     key,
				Rule:    usage.Rule{Policy: l.Policy, Rule: l.Rule},
				Allowed: true,
				Undone:  r.Undo,
				Hits:    max(c.Hits, -c.Hits),
			}
			if decides := by >= 0 && c.Limits[by].Rule == l.Rule && c.Limits[by].Policy == l.Policy; decides && !r.Undo {
				a.Allowed = d.Allowed
				a.Limit = d.Limit
				a.Remaining = d.Remaining
			} else if !d.Allowed && !r.Undo {
				continue // another rule has denied it
			}
			for j := k; d.Shadowed != 0 && j < len(c.Limits) && sameRule(&c.Limits[j], l); j++ {
				a.WouldDeny = a.WouldDeny || d.Shadowed&(1<<j) != 0
			}
			list = append(list, a)
		}
	}
	s.usage.AddAll(list)
	clear(list)
}

// recordCorrection records how a settlement or a refund changed the cost of earlier requests.
func (s Checker) recordCorrection(c *transport.Check, d *transport.Decision) {
	correction, ok := correctionOf(c, d)
	for k := range c.Limits {
		if l := &c.Limits[k]; ok && (k == 0 || !sameRule(&c.Limits[k-1], l)) {
			correction.Rule = usage.Rule{Policy: l.Policy, Rule: l.Rule}
			s.usage.Add(&correction)
		}
	}
}

func correctionOf(c *transport.Check, d *transport.Decision) (a usage.Decision, ok bool) {
	a = usage.Decision{Key: shownKey(c), Corrects: true}
	replaced, isKnown := d.Replaced()
	switch {
	case c.Op != bucket.Settle:
		a.Hits = -replaced
	case c.Hits == bucket.AsReserved || d.Repeat:
	case isKnown:
		a.Hits = c.Hits - replaced
	case !slices.ContainsFunc(c.Limits, countsHits):
		if d.Settled && c.Hits == 0 && c.Refundable == bucket.RefundableAll {
			a.Hits = -1 // an outcome that does not count, under limits on requests
		}
	case c.Hits > 0 || d.Settled || d.Via == transport.ViaUnavailable:
		// No node has decided, the reservation is lost, or its holder runs an earlier release.
		a.Hits, a.IsUnknown = max(c.Hits, 1), true
	}
	return a, a.Hits != 0
}

func countsHits(l transport.Limit) bool { return l.Unit == bucket.Hits }

func sameRule(a, b *transport.Limit) bool { return a.Rule == b.Rule && a.Policy == b.Policy }

// Unrecord implements transport.Recorder.
func (s Checker) Unrecord(checks []transport.Check) {
	s.record(&transport.Request{Checks: checks, Decisions: make([]transport.Decision, len(checks)), Undo: true})
}

// RecordDenial records a request that a door denied itself, because other requests are queued ahead
// of it.
func (s Checker) RecordDenial(r *transport.Request) { s.record(r) }

// decidedBy returns the index of the limit that decided a check. If failure_mode or on_full denied
// the check, it is the first limit that is not a shadow limit. It is -1 if the check was not
// decided, or was allowed without a limit.
func decidedBy(c *transport.Check, d *transport.Decision) int {
	if d.By >= 0 && d.By < len(c.Limits) {
		return d.By
	}
	if d.Allowed || (d.Via != transport.ViaUnavailable && d.Via != transport.ViaFull) {
		return -1
	}
	return max(slices.IndexFunc(c.Limits, func(l transport.Limit) bool { return !l.Shadow }), 0)
}
