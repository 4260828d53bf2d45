package model

import (
	"slices"
	"time"
)

// Usage is what the usage report must show for one rule.
type Usage struct {
	Allowed int64
	// Hits is the final cost of the allowed requests. It is determined only if HasUnknownHits is false.
	Hits int64
	// HasUnknownHits is set if the rule has allowed a request under no limit on hits.
	HasUnknownHits bool
	// A denied request counts for the rule that denied it. If several rules did, it may be any of
	// them, so only bounds are known.
	MinDenied, MaxDenied int64
}

// UsageOf returns the usage of an enforced rule so far. It is final once all jobs are settled.
func (m *Model) UsageOf(rule string) Usage { return *m.usageOf(rule) }

// Denied returns the number of requests that limits or blocks have denied.
func (m *Model) Denied() int64 { return m.denied }

func (m *Model) usageOf(rule string) *Usage {
	if m.usage[rule] == nil {
		m.usage[rule] = &Usage{}
	}
	return m.usage[rule]
}

// onePerCharge returns one limit request for each rule and caller: one on hits, if there is any.
func onePerCharge(limitRequests []limitRequest) []limitRequest {
	var charges []limitRequest
	for _, d := range limitRequests {
		i := slices.IndexFunc(charges, func(c limitRequest) bool { return c.rule == d.rule && slices.Equal(c.caller, d.caller) })
		if i < 0 {
			charges = append(charges, d)
		} else if d.limit.Unit == Hits {
			charges[i] = d
		}
	}
	return charges
}

func (m *Model) recordAllowed(limitRequests []limitRequest) {
	for _, d := range onePerCharge(limitRequests) {
		u := m.usageOf(d.rule.Name)
		u.Allowed++
		if d.blocked { // it has passed in shadow mode
			u.Hits++
			continue
		}
		u.Hits += d.estimate()
		u.HasUnknownHits = u.HasUnknownHits || d.limit.Unit != Hits
	}
}

// unlimitedCharges returns the rules under which a request is reported without being counted.
func (m *Model) unlimitedCharges(request Request, via Integration, now time.Time) []charge {
	return slices.DeleteFunc(m.charges(request, via, now), func(c charge) bool { return !c.unlimited })
}

// recordUnlimited records an allowed request as one hit under each of these charges.
func (m *Model) recordUnlimited(charges []charge) {
	for _, c := range charges {
		u := m.usageOf(c.rule.Name)
		u.Allowed++
		u.Hits++
	}
}

// recordSettled replaces the estimates of a job with its final cost.
func (m *Model) recordSettled(job *Job, response APIResponse) {
	for _, d := range onePerCharge(job.limitRequests) {
		billed := d.actualCost(response)
		if d.isVoid(response) {
			m.usageOf(d.rule.Name).Allowed--
			billed = 0
		}
		if d.limit.Unit == Hits {
			m.usageOf(d.rule.Name).Hits += billed - d.estimate()
		}
	}
}

// recordDenied records a request that the given limits have denied.
func (m *Model) recordDenied(denying []limitRequest) {
	m.denied++
	charges := onePerCharge(denying)
	for _, d := range charges {
		m.usageOf(d.rule.Name).MaxDenied++
	}
	if len(charges) == 1 {
		m.usageOf(charges[0].rule.Name).MinDenied++
	}
}

// recordBlocked records a blocked request, which any of its rules may report, or none of them.
func (m *Model) recordBlocked(limitRequests []limitRequest) {
	m.denied++
	for _, d := range onePerCharge(limitRequests) {
		m.usageOf(d.rule.Name).MaxDenied++
	}
}
