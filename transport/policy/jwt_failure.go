package policy

import (
	"errors"
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// If the key to verify a token is missing, the request is planned as if it had no token, so an
// invented kid earns nothing. The failure is Stint's, so failure_mode says whether that plan applies.

// A missingKeyError is the error of a request whose rules need the claims of a token that cannot be
// verified. Its value is the strictest failure_mode of those rules.
type missingKeyError transport.Mode

func (missingKeyError) Error() string {
	return "policy: the key to verify the request's token is missing"
}

// LacksData reports whether an error says that Stint lacks a token's key or a table.
func LacksData(err error) bool {
	_, ok := errors.AsType[dataError](err)
	return ok
}

// A dataError says that Stint lacks something that it should have fetched.
type dataError interface {
	error
	failureMode() transport.Mode
}

func (e missingKeyError) failureMode() transport.Mode { return transport.Mode(e) }

// modeForMissingData returns the failure mode that err asks for, or 0 for the integration's own.
func modeForMissingData(err error) transport.Mode {
	if e, ok := errors.AsType[dataError](err); ok {
		return e.failureMode()
	}
	return transport.ByDefault
}

// SetMayAwaitKey says whether the integration plans a request again if there is a [Plan.PendingKey]. It
// applies to the plans that follow.
func (plan *Plan) SetMayAwaitKey(may bool) { plan.mayAwaitKey = may }

// PendingKey returns the key that may make the request's token valid in a moment, or nil. It is nil
// unless SetMayAwaitKey has allowed it.
func (plan *Plan) PendingKey() *jwt.PendingKey { return plan.lookup.PendingKey() }

// checkTokenKey returns a missingKeyError or nil, and records a rejected token that may prove
// to be real. Call it after the rules were applied.
func (plan *Plan) checkTokenKey() error {
	l := &plan.lookup
	if !l.MayHaveMissedToken() || l.PendingKey() != nil {
		return nil
	}
	var modes []transport.Mode
	for _, r := range plan.rules().enforced {
		if plan.needsClaims(r) && (!r.Otherwise || plan.isLeftToOtherwise()) && plan.matchesPath(r) {
			modes = append(modes, plan.policy.CurrentMode(r))
		}
	}
	if r := plan.descriptorRule; r != nil && !r.Shadow && plan.needsClaims(r) {
		modes = append(modes, plan.policy.CurrentMode(r))
	}
	if len(modes) == 0 {
		return nil
	}
	if !l.LacksTokenKey() {
		l.RecordMiss(plan.policy.Name)
		return nil
	}
	if slices.Contains(modes, transport.Deny) {
		return missingKeyError(transport.Deny)
	}
	l.RecordMiss(plan.policy.Name)
	return missingKeyError(slices.Min(modes)) // the default, which may be deny, comes before Allow
}

// needsClaims reports whether a claim selects a rule or its counter.
func (plan *Plan) needsClaims(r *Rule) bool {
	readsClaim := plan.policy.identity.ReadsClaim
	return slices.ContainsFunc(r.When, func(c callers.Condition) bool { return readsClaim(c.Attribute) }) ||
		slices.ContainsFunc(r.Alternatives, func(a callers.Alternative) bool { return slices.ContainsFunc(a.Parts, readsClaim) })
}

// matchesPath reports whether a rule's patterns match any interpretation of the path.
func (plan *Plan) matchesPath(r *Rule) bool {
	l := &plan.lookup
	for i := range l.Targets {
		for j := range r.Patterns {
			if r.Patterns[j].Match(&l.Targets[i], l.IgnoreCase) != pattern.Unmatched {
				return true
			}
		}
	}
	return len(r.Patterns) == 0
}
