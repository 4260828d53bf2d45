package policy

import (
	"bytes"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/work"
)

// This file builds a plan's checks from the rules that apply. A check has a single cost, so rules
// with the same key but different costs get separate checks. Those are sent together and decided
// all or nothing.

// Times multiplies the cost of every check by n. Zero turns the checks into peeks, and a negative n
// into refunds.
func (plan *Plan) Times(n int64) {
	for i := range plan.Checks {
		c := &plan.Checks[i]
		if isWholeCost := c.Hits == 1 && max(n, -n) > 1; isWholeCost { // as when Envoy reports the tokens of a response
			if a := plan.assumptions.Of(i); !a.ListsRules() && a.Cause != lifetime.PriceUnknown {
				plan.assumptions.Set(i, lifetime.Assumption{})
			}
		}
		maxFactor := transport.MaxHits / c.Hits
		switch {
		case c.Hits == 1 || (-maxFactor <= n && n <= maxFactor):
			c.Hits *= n
		case n < 0:
			c.Hits = -transport.MaxHits
		default:
			c.Hits = transport.MaxHits
		}
	}
}

// dropExcessKeys drops keys beyond MaxKeys. A caller must not evade a rule by sending extra tokens
// and cookies. So it first drops the keys of shadow rules, which is not an error, and then
// spoofable keys, starting with the last.
func dropExcessKeys(keys []plannedKey) (err error) {
	n := 0
	for i := range keys {
		n += min(keys[i].rules, 1)
	}
	for k := len(keys) - 1; k >= 0 && n > MaxKeys; k-- {
		if key := &keys[k]; key.rules > 0 && !key.enforced {
			key.rules = 0
			n--
		}
	}
	for _, spoofable := range [...]bool{true, false} {
		for k := len(keys) - 1; k >= 0 && n > MaxKeys; k-- {
			if key := &keys[k]; key.rules > 0 && key.spoofable == spoofable {
				n--
				key.rules = 0
				err = ErrKeys
			}
		}
	}
	return err
}

// droppedKeys returns the keys that a plan drops if enforced rules count a request by all of these.
func (p *Policy) droppedKeys(keys []callers.Key) (dropped []callers.Key) {
	planned := make([]plannedKey, len(keys))
	for i, k := range keys {
		planned[i] = plannedKey{rules: 1, enforced: true, spoofable: slices.ContainsFunc(k, p.identity.IsSpoofable)}
	}
	_ = dropExcessKeys(planned) // the result says more than the error
	for i, k := range keys {
		if planned[i].rules == 0 {
			dropped = append(dropped, k)
		}
	}
	return dropped
}

func (plan *Plan) buildChecks() error {
	err := dropExcessKeys(plan.keys)
	for k := range plan.keys {
		switch key := &plan.keys[k]; {
		case key.rules == 0: // an override removes all its limits for this caller, or the key was dropped
		case key.rules == 1:
			plan.addCheck(key, plan.applied[key.last].combination, &plan.applied[key.last])
		default:
			cut := plan.combineRules(k)
			if cut {
				err = ErrLimits
			}
		}
	}
	return err
}

// combineRules builds the checks for a key that several rules share: one for each cost and
// settlement. It reports whether limits had to be left out.
func (plan *Plan) combineRules(k int) (cut bool) {
	plan.dropExcessShadows(k)
	limits := 0
	for i := range plan.applied {
		first := &plan.applied[i]
		together := func(c *contribution) bool { return c.key == k && !c.dropped && c.sharesCheck(first) }
		if !together(first) || slices.ContainsFunc(plan.applied[:i], func(c contribution) bool { return together(&c) }) {
			continue
		}
		plan.scratch = append(plan.scratch[:0], byte(plan.seesResponse))
		for j := range plan.applied {
			if together(&plan.applied[j]) {
				plan.scratch = plan.applied[j].appendCacheKey(plan.scratch)
			}
		}
		c := plan.policy.combinations.get(plan.scratch, func() *combination {
			return mergeCombinations(slices.DeleteFunc(slices.Clone(plan.applied), func(c contribution) bool { return !together(&c) }))
		})
		limits += len(c.limits)
		if limits > bucket.MaxCheckLimits {
			return true
		}
		plan.addCheck(&plan.keys[k], c, first)
		cut = cut || c.truncated
	}
	return cut
}

// dropExcessShadows drops the shadow rules of a key whose limits would exceed the maximum per key.
func (plan *Plan) dropExcessShadows(k int) {
	limits := 0
	for i := range plan.applied {
		if c := &plan.applied[i]; c.key == k {
			limits += len(c.limits)
			c.dropped = c.rule.Shadow && limits > bucket.MaxCheckLimits
		}
	}
}

func (plan *Plan) addCheck(key *plannedKey, c *combination, like *contribution) {
	plan.Checks = append(plan.Checks, transport.Check{
		Key:         key.text,
		FormerKey:   key.former,
		Columns:     key.columns,
		Limits:      c.limits,
		Hits:        int64(like.cost),
		Value:       like.value,
		Tenant:      like.tenant,
		Unavailable: c.mode,
		OnSplit:     c.onSplit,
		Each:        plan.policy.renderer.NeedsAllLimits,
	})
	last := &plan.Checks[len(plan.Checks)-1]
	if a := plan.assumptionOf(c, like); a.Exists() {
		plan.assumptions.Set(len(plan.Checks)-1, a)
	}
	if plan.Job != 0 {
		if like.settling != nil {
			last.Op, last.Job = bucket.Reserve, work.DeriveJob(plan.Job, len(plan.settlings))
			last.Refundable = like.settling.Refundable()
		}
		plan.settlings = append(plan.settlings, Settling{SettlementRule: like.settling})
	}
	if applyOverrides := plan.policy.applyOverrides; applyOverrides != nil {
		blocked := hasBlocked(last.Limits)
		applyOverrides(last)
		plan.lookup.AsBelieved(like.by.Parts, func() {
			if plan.lookup.JWT != nil {
				plan.overrideByItem(last, c.limits, like.by)
			}
			plan.overrideByWildcard(last, c.limits, like.by)
		})
		if blocked && !hasBlocked(last.Limits) {
			last.Hits = 1 // an operator's override unblocks this caller
		}
	}
	if like.settling != nil && len(last.Limits) > 1 && cost.HasConcurrencyLimit(last.Limits) {
		last.Each = true // a concurrency limit may decide the check, and the response shows a rate limit
	}
	if last.Op != bucket.Reserve {
		return
	}
	plan.spareAsset(last, like.settling.Spelling)
	if len(last.Limits) > 1 && like.settling.Unsized != nil {
		last.Each = true // the upload may take what remains of each limit
	}
	if len(last.Limits) > 1 && like.settling.Cost.IsInHeaders() {
		last.Each = true // the response shows the limit that is tightest after its cost
	}
	// A reservation of no hits passes while one remains. A blocked limit denies only by the cost.
	if like.settling.Outcomes.NoReserve && !hasBlocked(last.Limits) {
		plan.settlings[len(plan.settlings)-1].deferredHits += last.Hits
		last.Hits = 0
	}
}

// overrideByItem applies an operator's override of one item of a list, such as groups=contractors,
// unless an override of the whole key has replaced the limits. Of several, the first item's applies.
func (plan *Plan) overrideByItem(c *transport.Check, limits []transport.Limit, by *callers.Alternative) {
	isOverridden := func() bool { return len(c.Limits) == 0 || &c.Limits[0] != &limits[0] }
	if by.Whole || isOverridden() {
		return
	}
	whole := c.Key
	plan.scratch, _ = plan.lookup.FindItemKey(plan.scratch, by.Parts, nil, func(key []byte) bool {
		c.Key = key
		plan.policy.applyOverrides(c)
		return isOverridden()
	})
	c.Key = whole
}

func hasBlocked(limits []transport.Limit) bool {
	return slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.IsBlock() })
}

// addKey returns the index of an alternative's key in plan.keys, adding it if it is new. It returns
// -1 if a part is absent. If unreadable is set, unreadable parts are accepted.
func (plan *Plan) addKey(a *callers.Alternative, m *pattern.Pattern, unreadable bool) int {
	from, ok := len(plan.keyText), false
	plan.keyText, ok = plan.lookup.AppendKey(plan.keyText, a, m, unreadable)
	if !ok {
		return -1
	}
	text := slices.Clip(plan.keyText[from:])
	if i := plan.indexOfKey(text); i >= 0 {
		plan.keyText = plan.keyText[:from]
		return i
	}
	var former string
	if plan.scratch, ok = plan.lookup.AppendFormerKey(plan.scratch[:0], a.Parts, m); ok && !a.Whole {
		former = string(plan.scratch)
	}
	plan.keys = append(plan.keys, plannedKey{
		text:      text,
		former:    former,
		columns:   plan.readColumns(a.Parts, m),
		spoofable: a.Spoofable && !unreadable,
	})
	return len(plan.keys) - 1
}

func (plan *Plan) indexOfKey(text []byte) int {
	return slices.IndexFunc(plan.keys, func(k plannedKey) bool { return bytes.Equal(k.text, text) })
}

// distinctValue returns a hash of the value that a `distinct` limit counts. Requests without a
// value share one hash.
func (plan *Plan) distinctValue(r *Rule, m *pattern.Pattern) bucket.JobID {
	if len(r.Distinct.Parts) == 0 {
		return 0
	}
	plan.scratch, _ = plan.lookup.AppendKey(plan.scratch[:0], &r.Distinct, m, true)
	return bucket.NewJobID(plan.scratch)
}
