// Package replay runs logged requests through a policy in simulated time. It reports what each rule
// would have denied, and proposes the smallest limits that most callers would have stayed within.
//
// [Replay.Add] takes requests in order, and a [policy.Trial] decides them as a node would. The
// replay also records the time of every hit of every caller (callers.go). [Replay.Report] finds
// limits by testing candidates against those hits on real counters (propose.go).
//
// Memory use is bounded. If there are too many callers, the replay keeps a sample, and the report
// gives the sampling ratio.
package replay

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// MaxLines is the maximum number of counters in a replay, each of about 80 bytes. It equals a
// node's default.
const MaxLines = table.DefaultMaxEntries

// A Replay runs requests through a policy. It is not safe for concurrent use.
type Replay struct {
	// Size is the response size of the next request in bytes, or 0 if it is not logged.
	Size int64

	trial   *policy.Trial
	hasher  table.Hasher
	rules   []*rule // in file order
	byName  map[string]*rule
	callers sampling

	from, to                             time.Time
	requests, denied, uncounted, tooMuch uint64
}

// A rule holds the statistics of one policy rule.
type rule struct {
	// Rule excludes concurrency limits and limits on messages, because a log has only the requests.
	policy.Rule
	notTried         []transport.Limit // the excluded limits
	requests, denied uint64
	deniedBy         []uint64 // by limit
	callers          map[table.KeyHash]*caller
	tenants          map[tenantID]*Tenant // of a rule with fair
}

// New returns an empty replay for p.
func New(p *policy.Policy) *Replay {
	r := &Replay{trial: policy.NewTrial(p, MaxLines), hasher: table.NewHasher(nil), byName: map[string]*rule{}, callers: sampling{budget: maxMemory}}
	ofMessages := inspect.MessageRules(p)
	for _, of := range p.Rules() {
		one := &rule{Rule: of, callers: map[table.KeyHash]*caller{}}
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

func isConcurrency(l transport.Limit) bool { return l.Unit == bucket.Places }

// Add runs one request through the policy. now must not be earlier than the previous request.
// status is the API's response status, or 0 if it is not logged.
func (r *Replay) Add(now time.Time, request *policy.Request, status int) error {
	if now.Before(r.to) {
		return fmt.Errorf("cannot replay a request at %v after one at %v: requests must be in chronological order", now, r.to)
	}
	if r.requests == 0 {
		r.from = now
	}
	r.to = now
	r.requests++
	r.trial.Status, r.trial.Size = status, r.Size
	switch err := r.trial.Ask(request, now); {
	case errors.Is(err, policy.ErrKeys), errors.Is(err, policy.ErrLimits):
		r.tooMuch++
	case err != nil:
		return fmt.Errorf("replay a request: %w", err)
	}
	if !r.trial.Answer.Allowed {
		r.denied++
	}
	checks := r.trial.Plan.Checks
	if len(checks) == 0 {
		r.uncounted++
	}
	at := bucket.Instant(now.UnixMicro())
	for i := range checks {
		key := r.hasher.Key(checks[i].Key)
		// A rule's limits are contiguous.
		for from := 0; from < len(checks[i].Limits); {
			to := from + 1
			for to < len(checks[i].Limits) && checks[i].Limits[to].Rule == checks[i].Limits[from].Rule {
				to++
			}
			r.record(at, key, i, from, to)
			from = to
		}
	}
	return nil
}

// Allowed reports whether the last request was allowed.
func (r *Replay) Allowed() bool { return r.trial.Answer.Allowed }

// NotBefore returns t, or the time of the last request if that is later.
func (r *Replay) NotBefore(t time.Time) time.Time {
	if t.Before(r.to) {
		return r.to
	}
	return t
}

// record records the decision of one rule, whose limits are [from:to] of the check.
func (r *Replay) record(at bucket.Instant, key table.KeyHash, check, from, to int) {
	c, d := &r.trial.Plan.Checks[check], &r.trial.Decisions[check]
	of := r.byName[c.Limits[from].Rule]
	limits, _ := splitConcurrency(c.Limits[from:to])
	own := isOwn(limits, of.Limits)
	var denied limitSet
	for i, at := 0, from; at < to; at++ {
		if isConcurrency(c.Limits[at]) {
			continue
		}
		if d.Shadowed&(1<<at) != 0 || (!r.trial.Answer.Allowed && r.trial.Answer.By == &c.Limits[at]) {
			denied |= 1 << i
			if own {
				of.deniedBy[i]++
			}
		}
		i++
	}
	of.requests++
	if denied != 0 {
		of.denied++
	}
	if c.Tenant != nil {
		of.recordTenant(c, denied != 0, d.Share.CutBack)
	}
	caller := r.callers.find(of, key, denied != 0)
	if caller == nil {
		return
	}
	caller.requests++
	caller.overridden = caller.overridden || !own
	if denied != 0 {
		caller.denied++
		if caller.name == "" {
			caller.name = string(c.Key)
		}
		if own {
			caller.deniedBy |= denied
		}
	}
	if caller.sampled {
		hits := uint64(max(r.trial.Hits(check), 0))
		if hits > 0 || c.Hits > 0 {
			r.callers.used += caller.spent.add(at, hits)
			if c.Value != 0 {
				r.callers.used += caller.spent.addValue(key.Value(c.Value))
			}
		}
	}
	if r.callers.used > r.callers.budget {
		r.callers.halve(r.rules)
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
