package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/customers"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/policy"
)

// The values of the parameter billing.
const (
	lastBillingPeriod    = "last"
	currentBillingPeriod = "current"
)

// billingPeriod returns the billing periods that a request asks for.
func billingPeriod(lookup customers.Lookup, q *historyRequest, now time.Time) usagehistory.BillingPeriod {
	return func(key string, r usage.Rule, recorded usage.Calendar) (from, to time.Time, err error) {
		month, err := lookup.Month(key, r, recorded, now)
		if q.hasTimeZone {
			month.TimeZone = q.TimeZone
		}
		if q.timeZoneFrom != "" && err == nil {
			if name := lookup.Values(key, r, []string{q.timeZoneFrom})[q.timeZoneFrom]; name != "" {
				if month.TimeZone, err = bucket.ParseTimeZone(name); err != nil {
					err = fmt.Errorf("%s of %s: %w", q.timeZoneFrom, key, err)
				}
			}
		}
		from, to = customers.Period(month, q.billing == lastBillingPeriod, now)
		return from, to, err
	}
}

// checkRuleExists returns an error if a report selects a policy or a rule that neither the active
// policies nor the history have. An empty report would look like a month without usage.
func (a *api) checkRuleExists(ctx context.Context, q *usagehistory.Query, now time.Time) error {
	if q.Policy == "" && q.Rule == "" {
		return nil
	}
	var known []string
	isSelected := func(policy, rule string) bool {
		known = append(known, strings.TrimPrefix(policy+"/"+rule, "/"))
		return (q.Policy == "" || q.Policy == policy) && (q.Rule == "" || q.Rule == rule)
	}
	for _, p := range a.Policies() {
		if slices.ContainsFunc(p.RuleStats(), func(r policy.RuleStats) bool { return isSelected(r.Policy, r.Rule) }) {
			return nil
		}
	}
	ever := a.History(ctx, &usagehistory.Query{From: now.Add(-maxAgo).Truncate(24 * time.Hour), To: now, ByRule: true})
	for _, p := range ever.Periods {
		if slices.ContainsFunc(p.Entries, func(r usagehistory.Row) bool { return isSelected(r.Policy, r.Rule.Rule) }) {
			return nil
		}
	}
	slices.Sort(known)
	known = slices.Compact(known)
	const maxNamed = 20
	if len(known) > maxNamed {
		known = append(known[:maxNamed], "…")
	}
	what := fmt.Sprintf("rule %.64q", q.Rule)
	switch {
	case q.Rule == "":
		what = fmt.Sprintf("policy %.64q", q.Policy)
	case q.Policy != "":
		what += fmt.Sprintf(" of policy %.64q", q.Policy)
	}
	return fmt.Errorf("unknown %s: it is not active, and has no usage. The rules, as POLICY/RULE, are: %s", what, strings.Join(known, ", "))
}

// acceptGap returns the handler that accepts a gap of usage reports, or takes that back. The key of
// the request is the ID of the gap.
func (a *api) acceptGap(undo bool) jsonHandler {
	return func(r *http.Request) (any, error) {
		o, err := readChangeRequest(r)
		if err == nil {
			err = usagehistory.CheckGapID(o.Key, time.Now())
		}
		if err != nil {
			return nil, err
		}
		result, err := a.Store.Write(facts.NewAcceptedGap(o.Key, facts.Order{Author: o.Author, Reason: o.Reason, IsUndo: undo}, time.Now()))
		if errors.Is(err, replica.ErrNone) {
			err = fmt.Errorf("the gap %s is not accepted", o.Key)
		}
		return adminapi.Revoked{Key: o.Key, Missed: append([]string{}, result.Missed...)}, err
	}
}
