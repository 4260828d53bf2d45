package admission

import (
	"bytes"
	"slices"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// Checks only change counters. A request is recorded once, by the keeper: the node or the client that
// has decided its checks. That may be hidden behind a program's own Checker, so each round names itself as
// the transport.Source of its checks, and the keeper answers.

// keepers are where the records of requests without checks go.
type keepers struct {
	own    lifetime.Keeper                 // the driver's Checker, if that is one
	latest atomic.Pointer[lifetime.Keeper] // otherwise, the last that has answered
	// hasProbed means that a peek has looked for one.
	hasProbed atomic.Bool
}

// A source is a Round as a transport.Source.
type source Round

// offerRecord prepares a request with checks of the round, so that they are not recorded one by one.
func (r *Round) offerRecord(d *Driver, request *transport.Request) {
	if r.keeper == nil {
		r.keeper = d.keepers.own
	}
	request.Unrecorded, request.Source = r.keeper != nil, nil
	if r.keeper == nil {
		r.sending, request.Source = request, (*source)(r)
	}
}

func (s *source) Owns(r *transport.Request) bool {
	isSame := func(a, b transport.Check) bool { return a.Hits == b.Hits && bytes.Equal(a.Key, b.Key) }
	return r == s.sending || slices.EqualFunc(r.Checks, s.sending.Checks, isSame)
}

func (s *source) IsOneRequest() bool { return s.isOneRequest }

func (s *source) Entrust(keeper any) { s.keeper = keeper.(lifetime.Keeper) }

// keeperOf returns who gets the round's records, or nil.
func (r *Round) keeperOf(d *Driver) lifetime.Keeper {
	k := &d.keepers
	switch {
	case k.own != nil:
		return k.own
	case r.keeper == nil && r.sending != nil: // the checks were recorded as they were decided
		return nil
	case r.keeper == nil && len(r.unlimited) > 0 && k.latest.Load() == nil && !k.hasProbed.Load():
		r.probeForKeeper(d)
		k.hasProbed.Store(true)
	}
	latest := k.latest.Load()
	switch {
	case r.keeper != nil && (latest == nil || *latest != r.keeper):
		k.latest.Store(new(r.keeper))
	case r.keeper == nil && latest != nil:
		return *latest
	}
	return r.keeper
}

// probeLimit is the limit of a peek whose decision does not matter.
var probeLimit = []transport.Limit{transport.NewLimit("", transport.Inline, bucket.Limit{Count: 1, Window: 1000})}

// probeForKeeper sends a peek, because usage under an unlimited rule must be recorded although it has no check.
func (r *Round) probeForKeeper(d *Driver) {
	peek := transport.Request{
		Checks:   []transport.Check{{Key: r.unlimited[0].uses[0].Key, Limits: probeLimit}},
		Deadline: d.now().Add(transport.DefaultTimeout),
	}
	r.offerRecord(d, &peek)
	d.config.Checker.Check(&peek)
}

// PassOn passes on a record that a client has made. It is dropped unless the driver's Checker keeps records.
func (d *Driver) PassOn(record *lifetime.Record) {
	if d.keepers.own != nil {
		d.keepers.own.Record(record)
	}
}

// passOn passes a record to the round's keeper.
func (r *Round) passOn(d *Driver, record *lifetime.Record) {
	if keeper := r.keeperOf(d); keeper != nil {
		keeper.Record(record)
	}
}

// Record records the requests of a round that Try has decided.
func (d *Driver) Record(r *Round) {
	from := 0
	for _, group := range r.groups {
		r.recordChecks(d, from, group.from)
		r.recorded = recordedPlans{plans: r.added, first: group.from}
		r.recordAs(d, lifetime.OneRequest, endingOf(r.Decisions[group.from:group.to]), group.from, group.to)
		from = group.to
	}
	r.recordChecks(d, from, len(r.Checks))
	for i, added := range r.added {
		if added.from == added.to { // no rule counts the request
			r.recorded = recordedPlans{plans: r.added[i : i+1], isOneRequest: true}
			r.recordAs(d, lifetime.OneRequest, lifetime.Admitted, 0, 0)
		}
	}
	r.recordUnlimited(d, lifetime.Admitted, false)
}

// recordUnlimited records the unlimited rules of the plans whose checks were allowed.
func (r *Round) recordUnlimited(d *Driver, ending lifetime.Ending, isFree bool) {
	for _, plan := range r.unlimited {
		if plan.from < plan.to && !transport.AllAllowed(r.Decisions[plan.from:plan.to]) {
			continue
		}
		for i := range plan.uses {
			use := &plan.uses[i]
			hasKey := func(k transport.Check) bool { return bytes.Equal(k.Key, use.Key) }
			isEarlier := func(o lifetime.Unlimited) bool { return bytes.Equal(o.Key, use.Key) }
			use.IsRepeat = slices.ContainsFunc(r.Checks[plan.from:plan.to], hasKey) || slices.ContainsFunc(plan.uses[:i], isEarlier)
			if isFree {
				use.Hits = 0
			}
		}
		r.record = lifetime.Record{Scope: lifetime.CostOnly, Ending: ending, Unlimited: plan.uses}
		r.passOn(d, &r.record)
	}
}

// recordChecks records the independent checks Checks[from:to]. They share one record, whose ending is
// always Admitted: each decision has its own verdict.
func (r *Round) recordChecks(d *Driver, from, to int) {
	record := func(from, to int) {
		if from < to {
			r.recorded = recordedPlans{plans: r.added, first: from}
			r.recordAs(d, lifetime.Batch, lifetime.Admitted, from, to)
		}
	}
	for _, i := range r.notRecorded {
		if from <= i && i < to {
			record(from, i)
			from = i + 1
		}
	}
	record(from, to)
}

// LeaveUnrecorded keeps the independent check that was added last out of the records.
func (r *Round) LeaveUnrecorded() { r.notRecorded = append(r.notRecorded, len(r.Checks)-1) }

// markRecordedRefunds tells the holders which refunds will have a record, and so reach other regions. See
// table.RefundsEverywhere.
func (r *Round) markRecordedRefunds() {
	for i := range r.Checks {
		if k := &r.Checks[i]; k.Hits < 0 && k.GivesBack() && k.Refundable == bucket.RefundableHits && !slices.Contains(r.notRecorded, i) {
			k.Refundable = bucket.RefundableNothing
		}
	}
}

// RecordCounters reports what Checks[from:to] have spent, although they are not the request's usage.
func (d *Driver) RecordCounters(r *Round, from, to int) {
	r.recordAs(d, lifetime.CountersOnly, lifetime.Admitted, from, to)
}

// recordAs records Checks[from:to]. r.recorded must have their plans.
func (r *Round) recordAs(d *Driver, scope lifetime.Scope, ending lifetime.Ending, from, to int) {
	r.record = lifetime.Record{Scope: scope, Ending: ending, Routes: r, Checks: r.Checks[from:to], Decisions: r.Decisions[from:to]}
	r.passOn(d, &r.record)
}

// endingOf returns the ending of a request that ends with its decisions.
func endingOf(decisions []transport.Decision) lifetime.Ending {
	switch {
	case transport.AllAllowed(decisions):
		return lifetime.Admitted
	case slices.ContainsFunc(decisions, isDenial):
		return lifetime.Denied
	}
	return lifetime.Undecided
}
