package policy

import (
	"bytes"
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
)

// Blocks gives a policy the blocks that operators have set. Its methods must be safe for concurrent
// use.
type Blocks interface {
	// Attributes returns the attribute names of the blocked keys, indexed by the first name. For
	// blocks of user=42 and of user=7,seller=1, the entry "user" is [[user] [user seller]]. It is
	// called for every request. The map must not change afterward.
	Attributes() map[string][][]string
	// Blocked reports whether a block applies to a key. It must not retain key.
	Blocked(key []byte) bool
}

// SetBlocks makes [Policy.Plan] compare the attributes of each request with blocks, whether or not
// a rule counts by them. Every check of a blocked request has the blocked key as its Address, for
// the Checker to deny. If no enforced rule counts the request, it gets a check of its own.
func (p *Policy) SetBlocks(blocks Blocks) { p.blocks.Store(&blocks) }

// AttributeNames returns the names of the policy's attributes, including ip.
func (p *Policy) AttributeNames() []string { return p.identity.AttributeNames() }

// A blockFinder looks up blocks, except for keys that the Checker receives anyway, because a lookup
// may take a round trip.
type blockFinder struct {
	blocks  Blocks
	checked []transport.Check
}

func (f *blockFinder) Blocked(key []byte) bool {
	return !HasKey(f.checked, key) && f.blocks.Blocked(key)
}

func HasKey(checks []transport.Check, key []byte) bool {
	return slices.ContainsFunc(checks, func(c transport.Check) bool { return bytes.Equal(c.Key, key) })
}

// applyBlocks marks the checks of a blocked request.
func (plan *Plan) applyBlocks() {
	key := plan.findBlock(true)
	if key == nil {
		return
	}
	plan.dropShadowChecks()
	if HasKey(plan.Checks, key) {
		return // the rule that counts by this key produces the denial
	}
	if len(plan.Checks) == 0 {
		plan.addBlockedCheck(key)
	}
	for i := range plan.Checks {
		plan.Checks[i].Address = key
	}
}

// dropShadowChecks removes the checks that have only shadow limits, so that none shapes a denial.
func (plan *Plan) dropShadowChecks() {
	for i := len(plan.Checks) - 1; i >= 0; i-- {
		if !plan.isShadow(plan.Checks[i]) {
			continue
		}
		plan.Checks = slices.Delete(plan.Checks, i, i+1)
		if plan.Job != 0 {
			plan.settlings = slices.Delete(plan.settlings, i, i+1)
		}
	}
}

func (plan *Plan) isShadow(c transport.Check) bool {
	return !slices.ContainsFunc(c.Limits, func(l transport.Limit) bool { return !l.Shadow && !plan.policy.byName[l.Rule].Shadow })
}

func (plan *Plan) addBlockedCheck(key []byte) {
	limit := transport.NewLimit(plan.policy.Name, transport.Inline, blockedLimit)
	MakeBlock(&limit)
	plan.Checks = append(plan.Checks, transport.Check{
		Key:         key,
		Limits:      []transport.Limit{limit},
		Hits:        int64(blockedCost.Hits),
		Unavailable: transport.Deny,
		Each:        plan.policy.renderer.NeedsAllLimits,
	})
	if plan.Job != 0 {
		plan.settlings = append(plan.settlings, Settling{})
	}
	if plan.Unlimited() {
		plan.descriptorRule = nil
	}
}

// BlockedKey returns a key of the request that is blocked, or nil.
func (plan *Plan) BlockedKey() []byte { return plan.findBlock(false) }

// findBlock implements blockedKey. If sendsChecks is set, it may leave the checks' own keys to the
// Checker.
func (plan *Plan) findBlock(sendsChecks bool) []byte {
	blocks := plan.policy.blocks.Load()
	if blocks == nil {
		return nil
	}
	blocked := (*blocks).Attributes()
	if len(blocked) == 0 {
		return nil
	}
	plan.finder = blockFinder{blocks: *blocks}
	if sendsChecks && !slices.ContainsFunc(plan.Checks, plan.isShadow) {
		plan.finder.checked = plan.Checks
	}
	key := plan.findBlockAmong(blocked)
	if key == nil { // a client that forges the header of a blocked caller harms only itself
		plan.lookup.WithIgnoredHeaders(func() { key = plan.findBlockAmong(blocked) })
	}
	return key
}

// findBlockAmong takes the result of [Blocks.Attributes].
func (plan *Plan) findBlockAmong(blocked map[string][][]string) []byte {
	l := &plan.lookup
	for i := range l.Attributes {
		for _, names := range blocked[l.Attributes[i].Name] {
			var buf [4]int
			parts, ok := l.AppendParts(buf[:0], names)
			// Skip keys from the body: otherwise one block would force reading every upload.
			if ok && !slices.ContainsFunc(parts, l.NeedsBody) && plan.isBlocked(parts) {
				return bytes.Clone(plan.scratch)
			}
		}
	}
	return nil
}

// isBlocked reports whether the request's key with these parts is blocked. It leaves that key in
// plan.scratch.
func (plan *Plan) isBlocked(parts callers.Key) (blocked bool) {
	l, blocks := &plan.lookup, &plan.finder
	plan.scratch, blocked = l.FindKey(plan.scratch[:0], parts, nil, blocks)
	blocked = blocked || plan.isBlockedByWildcard(parts)
	if blocked || !slices.ContainsFunc(parts, func(a int) bool { return l.Attributes[a].DependsOnPath }) {
		return blocked
	}
	for _, rule := range plan.policy.requestRules {
		for i := range l.Targets {
			l.Matched = &l.Targets[i]
			m, _ := l.Applies(rule.Patterns, nil, callers.Possibly)
			if m == nil {
				continue
			}
			plan.scratch, blocked = l.FindKey(plan.scratch[:0], parts, m, blocks)
			if blocked {
				return true
			}
		}
	}
	return false
}

// MakeBlock gives a limit the role and the text of a block.
func MakeBlock(l *transport.Limit) {
	l.Text = transport.Blocked
	l.Role = transport.RoleBlock
}
