// Package replay runs logged requests through a policy in simulated time. It reports what each rule
// would have denied, and proposes the smallest limits that most callers would have stayed within.
//
// [Replay.Add] takes requests in order, and a simulation decides them as a proxy would. The
// replay also records the time of every hit of every caller (callers.go). [Replay.Report] finds
// limits by testing candidates against those hits on real counters (propose.go).
//
// Memory use is bounded. If there are too many callers, the replay keeps a sample, and the report
// gives the sampling ratio.
package replay

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/admission/machine"
	"github.com/stint-limiter/stint/transport/local"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// MaxCounters is the maximum number of counters in a replay, each of about 80 bytes. It equals a
// node's default.
const MaxCounters = table.DefaultMaxEntries

// A Replay runs requests through a policy. It is not safe for concurrent use.
type Replay struct {
	// Size is the response size of the next request in bytes, or 0 if it is not logged.
	Size int64

	policy  *policy.Policy
	sim     *admission.Simulation
	hasher  table.Hasher
	rules   []*rule // in file order
	byName  map[string]*rule
	callers sampling

	isAllowed bool // see Allowed

	from, to                             time.Time
	requests, denied, uncounted, tooMuch uint64
}

// A rule holds the statistics of one policy rule.
type rule struct {
	Name   string
	Shadow bool
	// Limits excludes concurrency limits and limits on messages, because a log has only the requests.
	Limits           []transport.Limit
	notTried         []transport.Limit // the excluded limits
	requests, denied uint64
	deniedBy         []uint64 // by limit
	callers          map[table.KeyHash]*caller
	tenants          map[tenantID]*Tenant // of a rule with fair
}

// New returns an empty replay for p.
func New(p *policy.Policy) *Replay {
	r := &Replay{
		policy:  p,
		sim:     admission.NewSimulation(local.New(0, admission.BusyPartitions, MaxCounters)),
		hasher:  table.NewHasher(nil),
		byName:  map[string]*rule{},
		callers: sampling{budget: maxMemory},
	}
	r.policy.Watch(time.Time{})
	ofMessages := inspect.MessageRules(p)
	for _, of := range p.Rules() {
		one := &rule{Name: of.Name, Shadow: of.Shadow, callers: map[table.KeyHash]*caller{}}
		one.Limits, one.notTried = splitConcurrency(of.Limits)
		if slices.Contains(ofMessages, of.Name) {
			one.Limits, one.notTried = nil, of.Limits
		}
		one.deniedBy = make([]uint64, len(one.Limits))
		r.rules = append(r.rules, one)
		r.byName[of.Name] = one
	}
	return r
}

// splitConcurrency separates rate limits from concurrency limits.
func splitConcurrency(limits []transport.Limit) (others, concurrency []transport.Limit) {
	if !slices.ContainsFunc(limits, isConcurrency) {
		return limits, nil
	}
	for _, l := range limits {
		if isConcurrency(l) {
			concurrency = append(concurrency, l)
		} else {
			others = append(others, l)
		}
	}
	return others, concurrency
}

func isConcurrency(l transport.Limit) bool { return l.Unit == bucket.Slots }

// Add runs one request through the policy. now must not be earlier than the previous request.
// status is the API's response status, or 0 if it is not logged.
func (r *Replay) Add(now time.Time, request *request.Request, status int) error {
	if now.Before(r.to) {
		return fmt.Errorf("cannot replay a request at %v after one at %v: requests must be in chronological order", now, r.to)
	}
	if r.requests == 0 {
		r.from = now
	}
	r.to = now
	r.requests++
	at, response := bucket.Instant(now.UnixMicro()), admission.SimulatedResponse{Status: status, Size: r.Size}
	r.sim.AdvanceTo(at)
	c := admission.NewCall()
	c.Request = *request
	c.AddPolicy(r.policy)
	var err error
	r.sim.Begin(c, admission.Arrival{SeesResponse: status != 0, MayWait: true, Planned: func() {
		err, r.isAllowed = c.PolicyError(), c.Allowed
		if c.State() != machine.Queued {
			r.recordVerdict(c) // first, so that a caller outside the sample is known from this request on
		}
		r.recordDemand(c, at, &response)
	}, Decided: func() {
		if c.Waited != machine.NotQueued {
			r.recordVerdict(c)
		}
		plan, _ := c.PlanOf(0)
		plan.Count(status) // the application has sent it, even if this policy would have denied the request
		if c.Allowed {
			c.EndWith(&response)
		}
		c.Release()
	}})
	switch {
	case errors.Is(err, policy.ErrKeys), errors.Is(err, policy.ErrLimits):
		r.tooMuch++
	case err != nil && !errors.Is(err, policy.ErrConcurrency):
		return fmt.Errorf("replay a request: %w", err)
	}
	return nil
}

// Allowed reports whether the last request was allowed, or waits for a turn that will come in time.
func (r *Replay) Allowed() bool { return r.isAllowed }

// NotBefore returns t, or the time of the last request if that is later.
func (r *Replay) NotBefore(t time.Time) time.Time {
	if t.Before(r.to) {
		return r.to
	}
	return t
}

// A use is one rule in the plan of a request.
type use struct {
	rule     *rule
	key      table.KeyHash
	check    int
	from, to int // the rule's limits in the check
	// isOwn means that those are not the limits of an override.
	isOwn bool
}

// usesOf yields the rules that count a request.
func (r *Replay) usesOf(plan *policy.Plan) iter.Seq[use] {
	return func(yield func(use) bool) {
		for i := range plan.Checks {
			u, limits := use{key: r.hasher.Key(plan.Checks[i].Key), check: i}, plan.Checks[i].Limits
			for ; u.from < len(limits); u.from = u.to { // a rule's limits are contiguous
				for u.to < len(limits) && limits[u.to].Rule == limits[u.from].Rule {
					u.to++
				}
				u.rule = r.byName[limits[u.from].Rule]
				rates, _ := splitConcurrency(limits[u.from:u.to])
				u.isOwn = isOwn(rates, u.rule.Limits)
				if !yield(u) {
					return
				}
			}
		}
	}
}

// recordDemand records a request at its arrival, whether or not it has to wait. Limits are proposed for
// what callers ask, not for what a queue makes of it.
func (r *Replay) recordDemand(c *admission.Call, at bucket.Instant, response *admission.SimulatedResponse) {
	plan, _ := c.PlanOf(0)
	if len(plan.Checks) == 0 {
		r.uncounted++
	}
	for u := range r.usesOf(plan) {
		if plan.IsForAsset(u.check) { // a log does not say what the response was
			continue
		}
		u.rule.requests++
		caller := r.callers.find(u.rule, u.key, false)
		if caller == nil {
			continue
		}
		caller.requests++
		caller.overridden = caller.overridden || !u.isOwn
		check := &plan.Checks[u.check]
		if hits := uint64(max(plan.HitsWith(u.check, response.Status, response.Size), 0)); caller.sampled && (hits > 0 || check.Hits > 0) {
			r.callers.used += caller.spent.add(at, hits)
			if check.Value != 0 {
				r.callers.used += caller.spent.addValue(u.key.Value(check.Value))
			}
		}
		if r.callers.used > r.callers.budget {
			r.callers.halve(r.rules)
		}
	}
}

// recordVerdict records which rules have denied a request, or would have.
func (r *Replay) recordVerdict(c *admission.Call) {
	if !c.Allowed {
		r.denied++
	}
	plan, _ := c.PlanOf(0)
	for u := range r.usesOf(plan) {
		check, d := &plan.Checks[u.check], &c.Round().Decisions[u.check]
		var denied limitSet
		for i, at := 0, u.from; at < u.to; at++ {
			if isConcurrency(check.Limits[at]) {
				continue
			}
			if d.Shadowed&(1<<at) != 0 || (!c.Allowed && c.By == &check.Limits[at]) {
				denied |= 1 << i
				if u.isOwn {
					u.rule.deniedBy[i]++
				}
			}
			i++
		}
		if check.Tenant != nil {
			u.rule.recordTenant(check, denied != 0, d.Share.CutBack)
		}
		if denied != 0 {
			r.recordDenial(u, check.Key, denied)
		}
	}
}

func (r *Replay) recordDenial(u use, key []byte, by limitSet) {
	u.rule.denied++
	caller := r.callers.find(u.rule, u.key, true)
	if caller == nil {
		return
	}
	caller.denied++
	if caller.name == "" {
		caller.name = string(key)
	}
	if u.isOwn {
		caller.deniedBy |= by
	}
}

// isOwn reports whether the limits are the rule's own, and not those of an override.
func isOwn(limits, own []transport.Limit) bool {
	if len(limits) != len(own) {
		return false
	}
	for i := range own {
		if limits[i].Limit != own[i].Limit {
			return false
		}
	}
	return true
}
