package policy

import (
	"github.com/stint-limiter/stint/transport/policy/work"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// These methods price a request of which only a log line is left.

// CountsWith reports whether the request counts under one of the plan's checks, if its response has this status.
func (plan *Plan) CountsWith(check, status int) bool {
	if plan.Job == 0 || plan.Settlings()[check].SettlementRule == nil {
		return true
	}
	outcomes := &plan.Settlings()[check].Outcomes
	return outcomes.Count(status) || (status == grpcstatus.ClientClosed && outcomes.CountUnknown())
}

// HitsWith returns the final cost under one of the plan's checks. size is that of the response, or 0 if unknown.
func (plan *Plan) HitsWith(check, status int, size int64) int64 {
	if !plan.CountsWith(check, status) {
		return 0
	}
	if s := plan.spellingAt(check); s != nil {
		logged := &work.Response{Status: status, Header: func(string) []string { return nil }}
		if s.IsRefutedBy(logged, &plan.Settlings()[check].Outcomes) {
			return s.HitsAsSent
		}
	}
	if s := plan.Settlings(); plan.Job != 0 && size > 0 && s[check].SettlementRule != nil && s[check].Cost.Size != "" {
		return s[check].Cost.HitsOf(size)
	}
	return plan.Estimate(check)
}
