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
	return rule.Outcomes != nil || hasActualCost || d.limit.Unit == Concurrent
}

// Settle replaces the reservations of a job with what its response has cost.
func (m *Model) Settle(job *Job, response APIResponse, now time.Time) {
	for _, d := range job.limitRequests {
		c := d.counter
		i := slices.IndexFunc(c.spends, func(s spend) bool { return s.job == job })
		if i < 0 {
			continue // the counter was reset
		}
		reserved := &c.spends[i]
		reserved.job = nil
		c.hasChangedSinceDenial = c.hasChangedSinceDenial || d.limit.Unit != Concurrent
		actual := d.actualCost(response)
		d.correctDemand(*reserved, actual, now)
		if actual > reserved.hits {
			c.add(d.limit, spend{hits: actual - reserved.hits, at: now, tenant: d.tenant}, m.policy.TimeZone)
		} else if actual < reserved.hits {
			reserved.hits = actual
			if d.limit.Algorithm == TokenBucket && c.spends[len(c.spends)-1].at.After(reserved.at) {
				m.Undetermined = "a token bucket has refilled between a reservation and later hits"
			}
		}
		if d.rule.Outcomes != nil && d.limit.Unit != Concurrent && hasStatus(d.rule.Outcomes.Clear, response.Status) {
			m.checkReset(c)
			c.spends, c.violations = nil, 0
			c.tenants = nil
		}
		c.recordExhaustion(d.limit, now)
	}
}

func (d limitRequest) actualCost(response APIResponse) int64 {
	cost := d.rule.Cost
	switch {
	case d.limit.Unit == Concurrent || !d.rule.Outcomes.count(response.Status):
		return 0
	case d.limit.Unit != Hits || cost == nil || cost.Answer == "":
		return d.amount()
	case cost.Answer == "size":
		return (response.Size + 999) / 1000
	case response.Used == 0:
		return max(d.cost, cost.Default)
	}
	return response.Used
}

// count reports whether a response with this status counts.
func (o *Outcomes) count(status int) bool {
	if o == nil {
		return true
	}
	if hasStatus(o.Not, status) || hasStatus(o.Clear, status) {
		return false
	}
	return len(o.Count) == 0 || hasStatus(o.Count, status)
}

func hasStatus(list []string, status int) bool {
	return slices.ContainsFunc(list, func(entry string) bool {
		return strings.HasPrefix(strconv.Itoa(status), strings.TrimSuffix(entry, "xx"))
	})
}
