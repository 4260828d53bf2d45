package model

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// A Job is an allowed request whose response has not ended.
type Job struct {
	limitRequests []limitRequest // those that wait for the response
}

// needsResponse reports whether the hits are only reserved until the API has responded.
func (d limitRequest) needsResponse() bool {
	rule := d.rule
	hasActualCost := rule.Cost != nil && rule.Cost.Answer != "" && d.limit.Unit == Hits
	return rule.Outcomes != nil || hasActualCost || d.limit.Unit == Concurrent || d.isSpelled || d.isPriceSpelled
}

// Settle replaces the reservations of a job with what its response has cost.
func (m *Model) Settle(job *Job, response APIResponse, now time.Time) {
	m.checkCuts(now)
	delete(m.mayBeCut, job)
	m.recordSettled(job, response)
	for _, d := range job.limitRequests {
		c := d.counter
		m.returnAttempts(d, now)
		i := slices.IndexFunc(c.spends, func(s spend) bool { return s.job == job })
		if i < 0 {
			continue // the counter was reset
		}
		reserved := &c.spends[i]
		reserved.job = nil
		c.hasChangedSinceDenial = c.hasChangedSinceDenial || d.limit.Unit != Concurrent
		actual := d.actualCost(response)
		if actual > reserved.hits {
			if d.isFair() {
				d.seeTenant(now)
			}
			c.add(d.limit, spend{hits: actual - reserved.hits, at: now, tenant: d.tenant}, m.policy.TimeZone)
			m.recordLastAttempt(d, now)
		} else if actual < reserved.hits {
			reserved.hits = actual
			c.mayHaveRefunds = true
		}
		mayClear := d.rule.Outcomes != nil && d.limit.Unit != Concurrent && !d.isStandIn && !d.isSpelled
		if mayClear && hasStatus(d.rule.Outcomes.Clear, response.Status) {
			m.checkReset(c)
			c.spends, c.violations = nil, 0
			c.tenants = nil
			c.pending = nil
		}
		c.forgetRefundedAttempt(d.limit, now)
		c.recordExhaustion(d.limit, now)
	}
}

func (d limitRequest) actualCost(response APIResponse) int64 {
	cost := d.rule.Cost
	switch {
	case d.limit.Unit == Concurrent || !d.rule.Outcomes.count(response.Status):
		return 0
	case d.limit.Unit != Hits || cost == nil || cost.Answer == "":
		return d.estimate()
	case cost.Answer == "size":
		return (response.Size + 999) / 1000
	case response.isFree(cost):
		return 0
	case response.Used == 0 && response.Status >= 500 && !d.rule.Outcomes.lists(response.Status):
		return 0
	case response.Used == 0:
		return max(d.cost, cost.Default)
	}
	return response.Used
}

// isFree reports whether a response costs nothing because it reports no cost.
func (r APIResponse) isFree(cost *Cost) bool {
	return cost.IsFreeIfSilent && r.Used == 0 && r.Status != ClientLeft
}

// ClientLeft is the status of a request whose client has left before the response.
const ClientLeft = 499

// count reports whether a response with this status counts.
func (o *Outcomes) count(status int) bool {
	if o == nil {
		return true
	}
	if status == ClientLeft && !o.NoReserve && !slices.Contains(o.Not, "499") {
		return true // the outcome is unknown, so the reservation stands
	}
	if hasStatus(o.Not, status) || hasStatus(o.Clear, status) {
		return false
	}
	return len(o.Count) == 0 || hasStatus(o.Count, status)
}

// lists reports whether a status is named among those that count.
func (o *Outcomes) lists(status int) bool { return o != nil && hasStatus(o.Count, status) }

func hasStatus(list []string, status int) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		return strings.HasPrefix(strconv.Itoa(status), strings.TrimSuffix(entry, "xx"))
	})
}

// Responded returns the decision as the headers of an allowed request report it: with the actual cost
// in place of the estimate, if a header of the API's response has it.
func (d Decision) Responded(response APIResponse) Decision {
	if d.Job == nil {
		return d
	}
	d.States = slices.Clone(d.States)
	for _, reserved := range d.Job.limitRequests {
		rule := reserved.rule
		if reserved.limit.Unit != Hits || rule.Cost == nil || rule.Cost.Answer != "header" || !rule.Outcomes.count(response.Status) {
			continue
		}
		if response.Used == 0 && !response.isFree(rule.Cost) {
			continue
		}
		for i := range d.States {
			if s := &d.States[i]; s.Rule == rule && s.Limit == reserved.limit && slices.Equal(s.Caller, reserved.caller) {
				s.Used += response.Used - reserved.upFront()
				s.Remaining = max(s.Limit.Size()-s.Used, 0)
			}
		}
	}
	return d
}
