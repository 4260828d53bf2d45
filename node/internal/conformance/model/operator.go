package model

import (
	"slices"
	"time"
)

// A Verb is an operator's command.
type Verb string

// The commands of docs/reference/overrides.md.
const (
	SetOverride    Verb = "override set"
	RemoveOverride Verb = "override remove"
	Block          Verb = "block"
	Unblock        Verb = "unblock"
	Reset          Verb = "reset"
	StartShadow    Verb = "shadow start"
	StopShadow     Verb = "shadow stop"
)

// Pause is a check with pause_ms, on the key of a caller.
const Pause Verb = "pause"

// A Command is an operator's action on the callers that have one value of an attribute. Shadow mode
// has no Key.
type Command struct {
	Verb Verb
	Key  Field
	// Rule restricts an override, a reset or shadow mode to one rule.
	Rule string
	// Limits are those of an override. Without any, it is unlimited.
	Limits []Limit
	// KeepOthers adds a limit with a new window, and ReplaceAll lifts the limits with other windows.
	KeepOthers, ReplaceAll bool
	// Slots makes a reset free the concurrency slots too.
	Slots bool
	// For is how long an override, a block or a pause lasts. 0 means that it never expires.
	For time.Duration

	expires time.Time
	extent  extent
}

func (c Command) isActive(now time.Time) bool { return c.expires.IsZero() || now.Before(c.expires) }

// targets reports whether the command applies to the counters of a rule for a caller.
func (c Command) targets(rule *Rule, caller Caller) bool {
	if c.Rule != "" && c.Rule != rule.Name {
		return false
	}
	return len(caller) == 1 && caller[0].Name == c.Key.Name && matchesValue(c.Key.Value, caller[0].Value)
}

// reaches is like targets, but includes keys derived from the command's by a table or a network.
func (m *Model) reaches(c Command, rule *Rule, caller Caller) bool {
	if c.targets(rule, caller) {
		return true
	}
	if len(caller) != 1 || m.policy.Attribute(caller[0].Name) == nil {
		return false
	}
	derived := c
	derived.Key.Name = caller[0].Name
	switch source := m.policy.Attribute(caller[0].Name).Sources[0]; {
	case source.Kind == FromNetwork && c.Key.Name == "ip":
		derived.Key.Value = maskAs(networkOf(c.Key.Value).Addr(), source.Name)
	case source.Kind == FromTable && c.Key.Name == source.By:
		derived.Key.Value = m.policy.cell(source, c.Key.Value)
	default:
		return false
	}
	return derived.targets(rule, caller)
}

// Run executes a command that Stint has accepted.
func (m *Model) Run(c Command, now time.Time) {
	if c.For > 0 {
		c.expires = now.Add(c.For)
	}
	isSame := func(earlier Command) bool { return earlier.Key == c.Key && earlier.Rule == c.Rule }
	switch c.Verb {
	case SetOverride:
		c.extent, c.Limits = m.resolve(c, now)
		m.overrides = append(slices.DeleteFunc(m.overrides, func(old Command) bool { return isSame(old) && c.ends(old) }), c)
		m.endLockoutsOfRaised(c)
	case RemoveOverride:
		m.overrides = slices.DeleteFunc(m.overrides, isSame)
	case Block:
		m.blocks = c.addTo(m.blocks, isSame)
	case Unblock:
		m.blocks = slices.DeleteFunc(m.blocks, isSame)
		m.endLockouts(c)
	case StartShadow:
		m.shadows = append(slices.DeleteFunc(m.shadows, isSame), c)
	case StopShadow:
		m.shadows = slices.DeleteFunc(m.shadows, func(earlier Command) bool { return c.Rule == "" || isSame(earlier) })
	case Reset:
		m.reset(c)
		m.endPause(c, now)
	case Pause:
		m.pause(c)
	}
}

// addTo replaces the same blocks in a list. Only the lowest can stay, and it then precedes c.
func (c Command) addTo(list []Command, isSame func(Command) bool) []Command {
	layers := []Command{c}
	if i := slices.IndexFunc(list, isSame); i >= 0 && c.For > 0 && list[i].isActive(c.expires) {
		layers = []Command{list[i], c}
	}
	return append(slices.DeleteFunc(list, isSame), layers...)
}

func (m *Model) reset(c Command) {
	for id, counter := range m.counters {
		switch {
		case !m.reaches(c, counter.rule, counter.caller), c.Rule == "" && !c.targets(counter.rule, counter.caller), id.unit == Concurrent && !c.Slots:
			continue
		case id.unit == Concurrent:
			m.freeSlots(counter)
		default:
			m.checkReset(counter)
		}
		counter.spends, counter.tenants = nil, nil
		counter.violations = 0
		counter.last = nil
		counter.pending = nil
		counter.exhaustedSize = 0
		counter.hasChangedSinceDenial = true
	}
}

// firstRenewal is how long a request runs before its slot is renewed ("Concurrency limits" in
// docs/reference/limits.md).
const firstRenewal = 15 * time.Second

// freeSlots notes the requests that lose a slot. Each runs on until a renewal.
func (m *Model) freeSlots(c *counter) {
	for _, s := range c.spends {
		if s.job != nil {
			m.mayBeCut[s.job] = s.at.Add(firstRenewal)
		}
	}
}

// checkCuts gives up once a request without its slot may have been cut. The ledger test covers that.
func (m *Model) checkCuts(now time.Time) {
	for _, from := range m.mayBeCut {
		if !now.Before(from) {
			m.Undetermined = "a request may have been cut, because its slot was freed"
		}
	}
}

func (m *Model) checkReset(c *counter) {
	if slices.ContainsFunc(c.spends, func(s spend) bool { return s.job != nil }) {
		m.Undetermined = "a counter with an open reservation was reset"
	}
}

func (m *Model) endLockouts(c Command) {
	for _, counter := range m.counters {
		if m.reaches(c, counter.rule, counter.caller) {
			m.returnAttemptsEarly(counter)
			counter.endLockout()
		}
	}
}

func (m *Model) endLockoutsOfRaised(c Command) {
	for id, counter := range m.counters {
		if !c.targets(counter.rule, counter.caller) || m.skips(c, counter.rule) {
			continue
		}
		raises := func(size int64) bool {
			return len(c.Limits) == 0 || slices.ContainsFunc(c.Limits, func(l Limit) bool {
				return l.Window == id.window && (l.Algorithm == id.algorithm || (l.Algorithm == SlidingWindow && !l.isSliding)) && l.Size() > size
			})
		}
		if counter.last != nil && raises(counter.last.size) {
			m.returnAttemptsEarly(counter)
		}
		if raises(counter.lockedSize) {
			counter.endLockout()
		}
	}
}

// LimitsChanged reports whether an override or shadow mode has expired after from, and no later than to.
func (m *Model) LimitsChanged(from, to time.Time) bool {
	var ends []time.Time
	for _, o := range slices.Concat(m.overrides, m.shadows) {
		ends = append(ends, o.expires)
	}
	for _, rule := range m.policy.Rules {
		for _, o := range rule.Overrides {
			ends = append(ends, o.Until)
		}
	}
	return slices.ContainsFunc(ends, func(end time.Time) bool { return end.After(from) && !end.After(to) })
}

// blockRetry is the maximum Retry-After for a blocked caller.
const blockRetry = time.Minute

// blockOf reports whether an operator has blocked the caller of a request, and returns the wait to
// report. If several blocks match, the response may come from any of them.
func (m *Model) blockOf(request Request, via Integration, now time.Time) (Span, bool) {
	r := m.policy.evaluate(request, via, now)
	asSent := evaluation{policy: m.policy, request: request, via: via, now: now} // blocks also see ignored headers
	wait := Span{Min: forever}
	for _, block := range m.blocks {
		isNamed := func(text string) bool { return matchesValue(block.Key.Value, text) }
		texts := slices.Concat(r.attribute(block.Key.Name).texts, asSent.attribute(block.Key.Name).texts)
		if !block.isActive(now) || !slices.ContainsFunc(texts, isNamed) {
			continue
		}
		left := blockRetry
		if !block.expires.IsZero() {
			left = min(left, block.expires.Sub(now))
		}
		wait = Span{min(wait.Min, left), max(wait.Max, left)}
	}
	return wait, wait.Max > 0
}

func blockedDecision(limitRequests []limitRequest, wait Span) Decision {
	decision := Decision{Blocked: true}
	// The manual does not say which of the rules reports a block.
	for _, d := range append(limitRequests, limitRequest{charge: charge{rule: &Rule{Name: "inline"}}}) {
		limits := d.lifted
		if limits == nil {
			limits = []Limit{d.limit}
		}
		for _, limit := range limits {
			decision.States = append(decision.States, State{
				Rule: d.rule, Caller: d.caller, Limit: limit,
				Denies: true, IsHint: true, Wait: wait, Reset: Span{0, wait.Max},
			})
		}
	}
	return decision
}
