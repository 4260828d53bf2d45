package enforce

import (
	"bytes"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/node/internal/usage/targets"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// recordRequests counts each request of a record once, and offers it to the sample of targets.
func (s *Checker) recordRequests(r *lifetime.Record) {
	var n usage.Requests
	count := func(from, to int, isAllowed bool) {
		if isAllowed {
			n.Allowed++
		} else {
			n.Denied++
		}
		s.sample(r, from, to, isAllowed)
	}
	switch r.Scope {
	case lifetime.OneRequest:
		if len(r.Checks) == 0 || hasRequest(r) {
			count(0, len(r.Checks), r.Ending.WasAllowed())
		}
	case lifetime.Batch:
		for i := range r.Checks {
			if c, d := &r.Checks[i], &r.Decisions[i]; isDemand(c, d) {
				count(i, i+1, d.Allowed)
			}
		}
	case lifetime.Withdrawn:
		if hasRequest(r) {
			n.Allowed--
		}
	case lifetime.CostOnly, lifetime.Fragment, lifetime.CountersOnly, lifetime.Running, lifetime.Lost:
	}
	s.usage.CountRequests(n)
}

func isDemand(c *transport.Check, d *transport.Decision) bool {
	return isRequest(c, d) && !isCorrection(c)
}

func hasRequest(r *lifetime.Record) bool {
	for i := range r.Checks {
		if isDemand(&r.Checks[i], &r.Decisions[i]) {
			return true
		}
	}
	return false
}

// repeatsKey reports whether an earlier check has counted the same request under the key of this one.
func (s *Checker) repeatsKey(r *lifetime.Record, check int) bool {
	if r.Scope == lifetime.Batch {
		return false
	}
	key, isAllowed := s.shownKey(&r.Checks[check]), r.Decisions[check].Allowed
	for i := range check {
		c, d := &r.Checks[i], &r.Decisions[i]
		if bytes.Equal(s.shownKey(c), key) && d.Allowed == isAllowed && isDemand(c, d) && (isAllowed || denyingLimit(c, d) >= 0) {
			return true
		}
	}
	return false
}

// sample adds the request with Checks[from:to] to the sample, if it is picked.
func (s *Checker) sample(r *lifetime.Record, from, to int, isAllowed bool) {
	weight := s.targets.Pick()
	if weight == 0 {
		return
	}
	picked := targets.Request{Status: r.Status, Allowed: isAllowed}
	if r.Routes != nil {
		picked.Route = r.Routes.RouteOf(from)
	}
	for i := from; i < to; i++ {
		c, d := &r.Checks[i], &r.Decisions[i]
		if c.Tenant != nil {
			id := targets.TenantID{Key: string(s.shownKey(c)), Tenant: string(c.Tenant.Name)}
			if !slices.Contains(picked.Tenants, id) {
				picked.Tenants = append(picked.Tenants, id)
			}
		}
		if by := denyingLimit(c, d); !d.Allowed && by >= 0 && picked.Denial == nil {
			picked.Denial = s.denialOf(c, d, &c.Limits[by])
			picked.Denial.Route = picked.Route
		}
	}
	s.targets.Add(picked, weight)
}

func (s *Checker) denialOf(c *transport.Check, d *transport.Decision, by *transport.Limit) *targets.Denial {
	cause := s.causeOf(c, d, by)
	denial := &targets.Denial{Time: time.Now().UnixMilli(), Key: string(cause.Key), Rule: cause.Rule, Limit: cause.Limit, Reason: cause.Reason}
	if cause.Reason == targets.AboveShare {
		denial.Tenant = string(c.Tenant.Name)
	}
	return denial
}

// causeOf says why a limit has denied a check.
func (s *Checker) causeOf(c *transport.Check, d *transport.Decision, by *transport.Limit) denials.Denial {
	cause := denials.Denial{Key: s.shownKey(c), Rule: ruleOf(by), Limit: by.Text}
	switch {
	case d.Blocked || (by.IsBlock() && !by.IsRefusal()):
		cause.Reason, cause.Key, cause.Limit = targets.Blocked, s.blockedKey(c), ""
	case d.Via == transport.ViaUnavailable:
		cause.Reason = targets.Unavailable
	case d.Via == transport.ViaFull:
		cause.Reason = targets.Full
	case d.Paused:
		cause.Reason = targets.Paused
	case d.LockedOut:
		cause.Reason = targets.LockedOut
	case d.Share.CutBack && c.Tenant != nil:
		cause.Reason = targets.AboveShare
	default:
		cause.Reason = targets.OverLimit
	}
	return cause
}
