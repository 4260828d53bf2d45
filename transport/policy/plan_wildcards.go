package policy

import (
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// An operator's override or block of api_key=sk_test_* cannot match a hash. If the attribute is only secret by
// default, the plan compares it with the credential, which no check carries. The wildcard then stands for the caller.

// wildcards is implemented by Blocks that know the wildcards in all overrides and blocks.
type wildcards interface {
	HasWildcards() bool
	// WildcardOf returns the most specific one that matches a key, or nil. It must not retain key.
	WildcardOf(key []byte) []byte
}

// wildcardOf returns the operator's wildcard that matches the credential in a key, or nil. It leaves the key with
// that credential in plan.scratch.
func (plan *Plan) wildcardOf(parts callers.Key, m *pattern.Pattern) []byte {
	blocks := plan.policy.blocks.Load()
	if blocks == nil {
		return nil
	}
	operator, ok := (*blocks).(wildcards)
	if !ok || !operator.HasWildcards() {
		return nil
	}
	if plan.scratch, ok = plan.lookup.AppendPlainKey(plan.scratch[:0], parts, m); !ok {
		return nil
	}
	return operator.WildcardOf(plan.scratch)
}

// overrideByWildcard applies the override of such a wildcard, unless another has replaced the limits.
func (plan *Plan) overrideByWildcard(c *transport.Check, limits []transport.Limit, by *callers.Alternative) {
	if len(c.Limits) == 0 || &c.Limits[0] != &limits[0] {
		return
	}
	if wildcard := plan.wildcardOf(by.Parts, nil); wildcard != nil {
		own := c.Key
		c.Key = wildcard
		plan.policy.applyOverrides(c)
		c.Key = own
	}
}

// isBlockedByWildcard reports whether such a wildcard blocks the request. It then leaves that in plan.scratch.
func (plan *Plan) isBlockedByWildcard(parts callers.Key) bool {
	wildcard := plan.wildcardOf(parts, nil)
	if wildcard == nil || !plan.finder.blocks.Blocked(plan.scratch) {
		return false
	}
	plan.scratch = append(plan.scratch[:0], wildcard...)
	return true
}
