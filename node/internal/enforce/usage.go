package enforce

import (
	"bytes"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// Record reports a request to the usage, other regions, the denial log and the webhooks. It
// implements lifetime.Node.
func (s *Checker) Record(r *lifetime.Record) {
	if r.IsFromClient {
		s.completeClientRecord(r)
	}
	switch {
	case r.Scope == lifetime.Running:
		if s.regions != nil {
			s.regions.Record(r)
		}
		return
	case r.Scope == lifetime.Lost:
		for i := range r.Checks {
			s.recordCorrection(&r.Checks[i], usage.Decision{Allowed: true, Hits: max(r.Checks[i].Hits, 1), IsUnknown: true})
		}
		return
	case r.Scope == lifetime.Withdrawn: // other regions and webhooks have not counted an undecided check
		s.recordUsage(make([]usage.Decision, 0, 2), r)
		s.recordRequests(r)
		return
	case r.Scope == lifetime.CountersOnly:
	case len(r.Checks) <= 1:
		var few [2]usage.Decision // faster than the pool
		s.recordUsage(few[:0], r)
	default:
		many := decisionBuffers.Get().(*[128]usage.Decision)
		s.recordUsage(many[:0], r)
		decisionBuffers.Put(many)
	}
	s.recordRequests(r)
	if s.regions != nil {
		s.regions.Record(r)
	}
	if w := s.notifier.Watcher(); w != nil {
		w.Observe(r)
	}
}

// RecordIncident implements lifetime.IncidentSink.
func (s *Checker) RecordIncident(in lifetime.Incident) {
	switch in := in.(type) {
	case *lifetime.Outage:
		s.OnOutage(in)
	case lifetime.FullQueue:
		s.CountRefusedWaiter()
	}
}

// completeClientRecord adds what has applied to the checks at the node. Other regions must charge the
// counters of an override, and the denial log and the webhooks must learn of a block.
func (s *Checker) completeClientRecord(r *lifetime.Record) {
	s.updateClientColumns(r)
	if r.Scope == lifetime.Lost {
		return // it has no decisions
	}
	s.overrideClientChecks(r.Checks)
	for i, block := range s.blocks(r.Checks) {
		r.Decisions[i].Blocked = block != nil && !r.Decisions[i].Allowed
	}
}

// Running counts the allowed requests that have no record yet. See lifetime.Node.
func (s *Checker) Running(delta int) { s.usage.Running(delta) }

// decisionBuffers are for records with many checks, because the recorder is faster with a batch.
var decisionBuffers = sync.Pool{New: func() any { return new([128]usage.Decision) }}

// recordUsage counts each check under its rules. buffer is empty, and zero up to its capacity.
// recordUsage leaves it so, which also keeps the pool from retaining keys.
func (s *Checker) recordUsage(buffer []usage.Decision, r *lifetime.Record) {
	// next returns a zero decision to fill in place. Copying one would cost as much as counting it.
	next := func() *usage.Decision {
		if len(buffer) == cap(buffer) {
			s.usage.AddAll(buffer)
			clear(buffer)
			buffer = buffer[:0]
		}
		buffer = buffer[:len(buffer)+1]
		return &buffer[len(buffer)-1]
	}
	isWithdrawn, hasDenial := r.Scope == lifetime.Withdrawn, false
	for i := range r.Checks {
		c, d := &r.Checks[i], &r.Decisions[i]
		switch {
		case isCorrection(c) && isWithdrawn:
		case isCorrection(c):
			correction := s.correctionOf(c, d)
			setAssumption(&correction, r, i) // the refund of an assumed cost is assumed too
			s.recordCorrection(c, correction)
		case !isRequest(c, d):
		case !d.Allowed:
			if by := denyingLimit(c, d); by >= 0 {
				a := next()
				*a = s.recordDenial(c, d, by)
				a.IsRepeat = i > 0 && s.repeatsKey(r, i)
				hasDenial = true
			}
		case r.Ending.WasAllowed(): // otherwise another check has denied the request
			for from, to := 0, 0; from < len(c.Limits); from = to {
				to = from + len(firstRuleLimits(c.Limits[from:]))
				a := next()
				s.setAllowed(a, c, d, from, to)
				a.Hits = r.Hits(i)
				if c.Limits[from].IsBlock() {
					a.Hits = 1 // it passed in shadow mode, with a cost that only serves to exceed the limit
				}
				a.Corrects = r.Scope == lifetime.Fragment
				if isWithdrawn {
					a.Undone, a.WouldDeny = true, false
				}
				if isEstimate(r, i) {
					a.Estimated = max(a.Hits-r.ReportedHits(i), 0)
				}
				setAssumption(a, r, i)
				dropForeignAssumption(a)
				a.IsRepeat = from > 0 || (i > 0 && s.repeatsKey(r, i))
			}
		}
	}
	for _, u := range r.Unlimited {
		*next() = usage.Decision{
			Key: u.Key, Columns: u.Columns, Rule: usage.Rule{Policy: u.Policy, Rule: u.Rule},
			Allowed: true, Hits: u.Hits, IsRepeat: u.IsRepeat, Undone: isWithdrawn,
		}
	}
	s.usage.AddAll(buffer)
	clear(buffer)
	if hasDenial {
		s.recordCallerDenials(r)
	}
}

// setAssumption adds to a decision what was assumed about the cost of its check.
func setAssumption(a *usage.Decision, r *lifetime.Record, check int) {
	if !r.Assumptions.Of(check).Exists() {
		return
	}
	a.Assumption = &r.Assumptions[check]
	if a.Assumption.IsEstimate() {
		a.Estimated = a.Hits
	}
}

// dropForeignAssumption makes a decision exact if its assumption is about other rules of its check.
func dropForeignAssumption(a *usage.Decision) {
	if a.Assumption != nil && a.Assumption.Spares(a.Rule.Rule) {
		a.Assumption, a.Estimated = nil, 0
	}
}

// isEstimate reports whether nothing has confirmed the cost of a check. A direct reservation is an
// estimate until its settlement corrects it.
func isEstimate(r *lifetime.Record, check int) bool {
	if len(r.IsEstimate) > 0 {
		return r.IsEstimate[check]
	}
	c := &r.Checks[check]
	return c.Op == bucket.Reserve && slices.ContainsFunc(c.Limits, countsHits)
}

// isRequest reports whether a check is new demand. Peeks, renewals and repeats of a job are not, and
// neither is a check that still waits for its turn.
func isRequest(c *transport.Check, d *transport.Decision) bool {
	spends := c.Hits > 0 || c.Op == bucket.Reserve
	isRepeat := c.Op != bucket.Ask && d.Repeat
	return spends && !isRepeat && d.Turn != bucket.Queued
}

// setAllowed describes in a the usage of an allowed check under the rule that has Limits[from:to].
func (s *Checker) setAllowed(a *usage.Decision, c *transport.Check, d *transport.Decision, from, to int) {
	a.Key = s.shownKey(c)
	a.Columns = c.Columns
	a.Rule, a.Calendar = ruleOf(&c.Limits[from]), calendarOf(c.Limits[from:to])
	a.Allowed = true
	if from <= d.By && d.By < to {
		a.Limit, a.Remaining = d.Limit, d.Remaining
	}
	limitsOfRule := uint64(1)<<to - uint64(1)<<from
	a.WouldDeny = d.Shadowed&limitsOfRule != 0
}

// recordDenial reports a denied check to the denial log, and a block to the webhooks. It returns
// the usage under the rule of the denying limit.
func (s *Checker) recordDenial(c *transport.Check, d *transport.Decision, by int) usage.Decision {
	key := s.shownKey(c)
	if d.Blocked {
		key = s.blockedKey(c)
		s.notifyBlocked(c, key)
	}
	if s.denials != nil {
		s.denials.denied(time.Now(), key, &c.Limits[by], d.Blocked)
	}
	first := by
	for first > 0 && sameRule(&c.Limits[first-1], &c.Limits[by]) {
		first--
	}
	calendar := calendarOf(firstRuleLimits(c.Limits[first:]))
	denial := usage.Decision{Key: key, Rule: ruleOf(&c.Limits[by]), Calendar: calendar, Limit: d.Limit, Remaining: d.Remaining}
	if !d.Blocked || bytes.Equal(key, s.shownKey(c)) {
		denial.Columns = c.Columns
	}
	return denial
}

func (s *Checker) notifyBlocked(c *transport.Check, key []byte) {
	w := s.notifier.Watcher()
	if w == nil {
		return
	}
	if block := s.blockOf(c, s.match(c), s.Table.Now()); block != nil {
		w.Blocked(c, key, block)
	}
}

// denyingLimit returns the index of the limit that denied a check. If failure_mode or on_full did,
// it is the first limit that is not a shadow limit. It is -1 if the check was not evaluated, because
// another check of its request was denied.
func denyingLimit(c *transport.Check, d *transport.Decision) int {
	if d.By >= 0 && d.By < len(c.Limits) {
		return d.By
	}
	if d.Via != transport.ViaUnavailable && d.Via != transport.ViaFull {
		return -1
	}
	return max(slices.IndexFunc(c.Limits, func(l transport.Limit) bool { return !l.Shadow }), 0)
}

func ruleOf(l *transport.Limit) usage.Rule { return usage.Rule{Policy: l.Policy, Rule: l.Rule} }

// calendarOf returns the calendar of a rule's first monthly limit, or none.
func calendarOf(ofRule []transport.Limit) usage.Calendar {
	for i := range ofRule {
		if l := &ofRule[i].Limit; l.IsMonthly() {
			return usage.CalendarOf(l)
		}
	}
	return 0
}

func sameRule(a, b *transport.Limit) bool { return a.Rule == b.Rule && a.Policy == b.Policy }
