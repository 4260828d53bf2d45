package model

import (
	"slices"
	"time"
)

// A Model decides requests under one policy. Times must not go backward.
type Model struct {
	policy    *Policy
	counters  map[counterID]*counter
	overrides []Command
	blocks    []Command
	shadows   []Command
	pauses    map[string]time.Time // the deadlines, by key
	usage     map[string]*Usage    // by rule
	denied    int64
	denials   []Denial
	// mayBeCut has the running requests whose slots were freed, and from when each may be cut.
	mayBeCut map[*Job]time.Time

	// Verdict returns whether the product allows the current request. It is called only if the shares of
	// a fair limit decide. If it is nil, the results are undetermined from then on.
	Verdict func() (isAllowed bool)

	// Undetermined says why the manual no longer determines the results. It is usually "".
	Undetermined string
}

// New returns a model in which nothing is spent.
func New(p *Policy) *Model {
	return &Model{
		policy: p, counters: map[counterID]*counter{}, pauses: map[string]time.Time{},
		usage: map[string]*Usage{}, mayBeCut: map[*Job]time.Time{},
	}
}

// A limitRequest is one limit of a charge, with its counter.
type limitRequest struct {
	charge
	limit   Limit
	counter *counter
	// mayCutBack is set if fairness may deny the request.
	mayCutBack bool
	// isDeferred is set if the hits are spent only after the response, because of `reserve: false`.
	isDeferred bool
	// pausedUntil is the end of the key's latest pause.
	pausedUntil time.Time
}

// estimate returns what the request costs under the limit, unless its response says otherwise.
func (d limitRequest) estimate() int64 { return d.limit.amount(d.cost) }

// amount returns how much of the limit must remain for the request to pass.
func (d limitRequest) amount() int64 {
	if d.isDeferred {
		return 1
	}
	return d.estimate()
}

// upFront returns what the request spends when it is allowed.
func (d limitRequest) upFront() int64 {
	if d.isDeferred {
		return 0
	}
	return d.estimate()
}

// limitRequests returns every limit that a request has to pass.
func (m *Model) limitRequests(request Request, via Integration, now time.Time) []limitRequest {
	m.checkCuts(now)
	var limitRequests []limitRequest
	for _, c := range m.charges(request, via, now) {
		if c.unlimited {
			continue
		}
		if overridden := m.applyOverride(c, now); !c.isRefusal || overridden.lifted != nil {
			c = overridden
		}
		c.inShadow = m.isInShadow(c, now)
		hasQuotaLockout := c.rule.Quota != nil && len(c.rule.Lockout) > 0
		if c.blocked && hasQuotaLockout && len(m.counterOf(c.rule, c.caller, c.rule.Quota.Else).spends) > 0 {
			m.Undetermined = "a quota of 0 may use up the first denial after COUNT was lowered"
		}
		if c.blocked {
			limitRequests = append(limitRequests, limitRequest{charge: c, counter: &counter{}})
			continue
		}
		for _, limit := range c.limits {
			limit.billingDay = c.billingDay
			d := limitRequest{charge: c, limit: limit, counter: m.counterOf(c.rule, c.caller, limit)}
			d.pausedUntil = m.pauses[c.caller.String()]
			d.isDeferred = via.SeesResponse() && limit.Unit == Hits && c.rule.Outcomes != nil && c.rule.Outcomes.NoReserve
			limitRequests = m.addLimitRequest(limitRequests, d)
		}
	}
	for i, d := range limitRequests {
		if reason := d.counter.ambiguity(d.limit, now); reason != "" {
			m.Undetermined = reason
		}
		if reason := d.shadowAmbiguity(now); reason != "" {
			m.Undetermined = reason
		}
		limitRequests[i].mayCutBack = d.isEnforced() && d.hasOtherTenants(now) && !d.canNeverPass() && !d.isProtected()
		m.trackMonth(d, now)
		d.counter.mayHaveRefunds = d.counter.mayHaveRefunds || len(limitRequests) > 1
	}
	return limitRequests
}

// addLimitRequest adds d. Of two limits with the same counter, the smaller one applies.
func (m *Model) addLimitRequest(limitRequests []limitRequest, d limitRequest) []limitRequest {
	i := slices.IndexFunc(limitRequests, func(known limitRequest) bool { return known.counter == d.counter })
	if i < 0 {
		return append(limitRequests, d)
	}
	if d.limit.Count < limitRequests[i].limit.Count {
		limitRequests[i] = d
	}
	return limitRequests
}

func (m *Model) counterOf(rule *Rule, caller Caller, limit Limit) *counter {
	id := counterID{rule.Name, caller.String(), limit.Window, limit.Algorithm, limit.Unit}
	if rule.Shared {
		id.rule = ""
	}
	if m.counters[id] == nil {
		m.counters[id] = &counter{caller: caller, rule: rule}
	}
	return m.counters[id]
}

// A Decision is the model's verdict on a request.
type Decision struct {
	Allowed bool
	// Queued is set, and nothing else, if the request waits. Pass it to [Model.Dequeue].
	Queued *Queued
	// FailsClosed is set if a concurrency limit cannot be enforced or a token's key is missing, and
	// failure_mode is deny.
	FailsClosed bool
	// Blocked is set if an operator's block denies the request.
	Blocked bool
	// LeavesTrace is set if a denial changes later responses, as it does by a lockout.
	LeavesTrace bool
	// States has the state of each limit after the decision.
	States []State
	// Job is set if the request is allowed. Pass it to [Model.Settle].
	Job *Job

	keepsID bool // see CountsOnce
}

// PromisesToPass reports whether the request is denied with a wait after which it will be allowed.
func (d Decision) PromisesToPass() bool {
	// A fair limit that allows the request now may not after the wait of another limit.
	isUnsure := func(s State) bool {
		return (s.IsShared && len(d.States) > 1) || ((s.Denies || s.MayDeny) && (s.Never || s.IsHint))
	}
	return !d.Allowed && !d.FailsClosed && !slices.ContainsFunc(d.States, isUnsure)
}

// CountsOnce reports whether a resent request with an automatic ID gets the same decision, and changes nothing.
// A node remembers each verdict of /v1/begin. The ID of a check is kept by the limits that it has spent from,
// except distinct ones.
func (d Decision) CountsOnce(via Integration) bool {
	return via == BeginEnd || (via == CheckAPI && d.keepsID)
}

func keepsID(allowed []limitRequest) bool {
	spends := func(l limitRequest) bool { return l.isEnforced() && l.amount() > 0 }
	isDistinct := func(l limitRequest) bool { return l.limit.Unit == Distinct }
	return slices.ContainsFunc(allowed, spends) && !slices.ContainsFunc(allowed, isDistinct)
}

// Decide decides a request, and spends its hits if it is allowed.
func (m *Model) Decide(request Request, via Integration, now time.Time) Decision {
	limitRequests := m.limitRequests(request, via, now)
	lacksKey := m.deniesForMissingKey(request, via, now)
	if lacksKey && len(m.shadows) > 0 {
		m.Undetermined = "the rules that need a missing key may be in shadow mode"
	}
	if lacksKey || (!via.SeesResponse() && slices.ContainsFunc(limitRequests, m.failsClosed)) {
		m.denials = append(m.denials, Denial{At: now, IsUnspecified: true})
		return Decision{FailsClosed: true}
	}
	if !via.SeesResponse() {
		limitRequests = slices.DeleteFunc(limitRequests, func(d limitRequest) bool { return d.limit.Unit == Concurrent })
	}
	if wait, isBlocked := m.blockOf(request, via, now); isBlocked {
		m.recordBlocked(limitRequests)
		m.denials = append(m.denials, Denial{At: now, IsUnspecified: true})
		return blockedDecision(limitRequests, wait)
	}
	if via.Queues() && mayWaitForAShare(limitRequests, now) {
		m.Undetermined = "the shares of a fair limit decide how long a request is queued"
	}
	if queued := queue(limitRequests, now); queued != nil && via.Queues() {
		queued.unlimited = m.unlimitedCharges(request, via, now)
		return Decision{Queued: queued}
	}
	decision := m.decide(limitRequests, via, now)
	if decision.Allowed {
		m.recordUnlimited(m.unlimitedCharges(request, via, now))
	} else {
		m.addUnlimitedToDenial(m.unlimitedCharges(request, via, now))
	}
	return decision
}

func (m *Model) decide(limitRequests []limitRequest, via Integration, now time.Time) Decision {
	decision := Decision{Allowed: true}
	for _, d := range limitRequests {
		m.returnAttempts(d, now)
		decision.Allowed = decision.Allowed && d.passes(now)
		if reason := d.counter.ambiguity(d.limit, now); reason != "" {
			m.Undetermined = reason
		}
	}
	decision.Allowed = decision.Allowed && m.judge(limitRequests)
	hasTenant := recordTenants(limitRequests, decision.Allowed, now)
	if decision.Allowed {
		decision.Job = m.spend(limitRequests, via, now)
		decision.keepsID = keepsID(limitRequests)
	} else {
		denying := slices.DeleteFunc(slices.Clone(limitRequests), func(d limitRequest) bool { return !d.mayDeny(now) })
		m.recordDenied(denying)
		m.logDenial(limitRequests, denying, now)
		decision.LeavesTrace = m.recordDenial(limitRequests, now) || hasTenant
		for _, d := range limitRequests {
			if !d.passes(now) {
				d.counter.deniedAt, d.counter.hasChangedSinceDenial = now, false
				d.counter.deniedSize = d.limit.Size()
			}
		}
	}
	for _, d := range limitRequests {
		if !d.isEnforced() {
			continue
		}
		if !decision.Allowed {
			d.counter = d.others()
		}
		decision.States = append(decision.States, d.state(now, decision.Allowed))
	}
	return decision
}

func (m *Model) failsClosed(d limitRequest) bool {
	mode := d.rule.FailureMode
	if mode == "" {
		mode = m.policy.FailureMode
	}
	return d.limit.Unit == Concurrent && mode == "deny" && !d.inShadow
}

func (d limitRequest) fits(now time.Time) bool {
	return !d.blocked && d.others().used(d.limit, now)+d.amount() <= d.limit.Size()
}

// others returns what competes with the request: under a distinct limit, only the other values.
func (d limitRequest) others() *counter {
	if d.limit.Unit != Distinct {
		return d.counter
	}
	return d.counter.without(func(s spend) bool { return s.value == d.value })
}

func (d limitRequest) passes(now time.Time) bool {
	return !d.isEnforced() || (d.fits(now) && d.barredFor(now) == 0)
}

// canNeverPass reports whether the request is denied however long it waits.
func (d limitRequest) canNeverPass() bool { return d.blocked || d.amount() > d.limit.Size() }

// isHeldByReservations reports whether only requests in flight keep this one from fitting.
func (d limitRequest) isHeldByReservations(now time.Time) bool {
	settled := d
	settled.counter = d.counter.withoutReservations()
	return !d.fits(now) && settled.fits(now)
}

func (m *Model) spend(limitRequests []limitRequest, via Integration, now time.Time) *Job {
	m.recordAllowed(limitRequests)
	job := &Job{}
	for _, d := range limitRequests {
		if !d.isEnforced() && !d.fits(now) {
			continue // it would have denied
		}
		s := spend{hits: d.upFront(), at: now, value: d.value, tenant: d.tenant}
		if via.SeesResponse() && d.needsResponse() {
			s.job = job
			job.limitRequests = append(job.limitRequests, d)
		}
		d.counter.add(d.limit, s, m.policy.TimeZone)
		if s.hits > 0 {
			m.recordLastAttempt(d, now)
		}
		if d.limit.Size() != d.counter.deniedSize {
			d.counter.hasChangedSinceDenial = true
		}
		d.counter.recordExhaustion(d.limit, now)
	}
	return job
}

// recordDenial starts lockouts. It reports whether it changed anything.
func (m *Model) recordDenial(limitRequests []limitRequest, now time.Time) bool {
	changed := false
	for _, d := range limitRequests {
		if len(d.rule.Lockout) == 0 || d.limit.Unit == Concurrent || !d.isEnforced() {
			continue
		}
		if d.fits(now) {
			if p := d.counter.pending; p != nil && now.Before(p.until) {
				p.wasRolledBack = true
			}
			if 0 < d.counter.exhaustedSize && d.counter.exhaustedSize < d.limit.Size() {
				m.Undetermined = "a request that another rule denies has raised COUNT"
			}
			continue
		}
		changed = true
		wasLowered := d.counter.exhaustedSize == 0 && d.counter.used(d.limit, now) >= d.limit.Size()
		d.counter.exhaustedSize = d.limit.Size()
		isLockedOut := d.counter.lockout(d.limit, d.rule.Lockout, now) > 0
		if !isLockedOut && !wasLowered && !d.canNeverPass() && !d.isHeldByReservations(now) {
			m.lockOut(d, d.lockoutStart(now))
			if d.counter.mayBeCached(now) {
				m.Undetermined = "a cached denial may hide a violation"
			}
		}
	}
	return changed
}
