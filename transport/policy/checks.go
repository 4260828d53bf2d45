package policy

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/internal/callers"
	"github.com/stint-limiter/stint/transport/policy/internal/cost"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
)

// This file makes the checks of a plan, when it is known which rules apply. A check has one number
// of hits. So rules that count by one key and have different costs are in different checks. These
// are sent together, and decided all or nothing (transport.Together).

// Times multiplies the cost of every check by n. Zero turns the checks into peeks, and a negative n
// into refunds.
func (plan *Plan) Times(n int64) {
	for i := range plan.Checks {
		c := &plan.Checks[i]
		if most := transport.MaxHits / c.Hits; c.Hits == 1 || (-most <= n && n <= most) {
			c.Hits *= n
		} else if c.Hits = transport.MaxHits; n < 0 {
			c.Hits = -transport.MaxHits
		}
	}
}

// fit drops keys if there are too many. A caller must not escape a rule by sending more tokens and
// cookies than there is room for. So it first drops the keys of shadow rules, which is no error,
// and then keys that the caller could have invented, the last one first.
func fit(keys []planned) (err error) {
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
	for _, madeUp := range [...]bool{true, false} {
		for k := len(keys) - 1; k >= 0 && n > MaxKeys; k-- {
			if key := &keys[k]; key.rules > 0 && key.madeUp == madeUp {
				n = n - 1
				key.rules = 0
				err = ErrKeys
			}
		}
	}
	return err
}

func (plan *Plan) combine() error {
	err := fit(plan.keys)
	for k := range plan.keys {
		switch key := &plan.keys[k]; {
		case key.rules == 0: // an override removes all its limits for this caller, or the key was dropped
		case key.rules == 1:
			plan.check(key, plan.applied[key.last].combination, &plan.applied[key.last])
		case plan.combineRules(k):
			err = ErrLimits
		}
	}
	return err
}

// combineRules makes the checks for a key by which several rules count: one for each cost and way
// to settle it. It returns true if there are too many limits.
func (plan *Plan) combineRules(k int) (cut bool) {
	plan.dropShadowsBeyondRoom(k)
	limits := 0
	for i := range plan.applied {
		first := &plan.applied[i]
		together := func(c *contribution) bool { return c.key == k && !c.dropped && c.goesWith(first) }
		if !together(first) || slices.ContainsFunc(plan.applied[:i], func(c contribution) bool { return together(&c) }) {
			continue
		}
		plan.scratch = append(plan.scratch[:0], byte(plan.sees))
		for j := range plan.applied {
			if together(&plan.applied[j]) {
				plan.scratch = plan.applied[j].appendName(plan.scratch)
			}
		}
		c := plan.policy.combinations.get(plan.scratch, func() *combination {
			return combined(slices.DeleteFunc(slices.Clone(plan.applied), func(c contribution) bool { return !together(&c) }))
		})
		limits += len(c.limits)
		if limits > bucket.MaxWants {
			return true
		}
		plan.check(&plan.keys[k], c, first)
		cut = cut || c.cut
	}
	return cut
}

// dropShadowsBeyondRoom drops the shadow rules of a key whose limits do not fit beside those before
// them.
func (plan *Plan) dropShadowsBeyondRoom(k int) {
	limits := 0
	for i := range plan.applied {
		if c := &plan.applied[i]; c.key == k {
			limits += len(c.limits)
			c.dropped = c.rule.shadow && limits > bucket.MaxWants
		}
	}
}

var byAddress = callers.Alternative{Parts: callers.Key{callers.IPAttribute}}

func (plan *Plan) check(key *planned, c *combination, like *contribution) {
	plan.Checks = append(plan.Checks, transport.Check{
		Key:         key.text,
		Limits:      c.limits,
		Hits:        int64(like.cost),
		Value:       like.value,
		Unavailable: c.mode,
		OnSplit:     c.onSplit,
		Each:        plan.policy.answers.NeedsAllLimits,
	})
	last := &plan.Checks[len(plan.Checks)-1]
	if plan.Job != 0 {
		if like.settling != nil {
			last.Op, last.Job = bucket.Reserve, jobAfter(plan.Job, len(plan.settlings))
			last.Refundable = like.settling.Refundable()
		}
		plan.settlings = append(plan.settlings, like.settling)
	}
	if steer := plan.policy.steer; steer != nil {
		if needed := plan.policy.addresses; needed != nil && needed() {
			last.Address, _ = plan.lookup.AppendKey(nil, &byAddress, nil, false)
		}
		blocked := hasBlocked(last.Limits)
		steer(last)
		if blocked && !hasBlocked(last.Limits) {
			last.Hits = 1 // an operator lets this caller through
		}
	}
	if like.settling != nil && len(last.Limits) > 1 && cost.HasConcurrencyLimit(last.Limits) {
		last.Each = true // a concurrency limit may decide the check, and the response shows a rate limit
	}
}

func hasBlocked(limits []transport.Limit) bool {
	return slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.Text == Blocked })
}

// If several rules count a request under the same key, their limits go into one check, and must
// never change afterwards. Most requests match one of a few combinations of rules, so each is made
// once and shared. With many overlapping patterns, callers could cause very many by inventing
// paths. So beyond maxCombinations they are made for each request.

const maxCombinations = 1024 // with 16 limits of about 100 bytes each, at most 1.6 MB for a policy

// A contribution is what one rule adds to the check of one key.
type contribution struct {
	rule *rule
	by   *callers.Alternative
	// index of the override that applies in rule.exact; -1: the rule's own limits; -2-COUNT: one
	// that came with the request
	override     int
	key          int          // index in Plan.keys
	*combination              // of these limits alone
	cost         uint32       // hits
	value        bucket.JobID // see Plan.valueOf
	settling     *cost.SettlementRule
	billingDay   uint8 // see Plan.billingDay
	unclear      bool  // a part of the key was sent, but cannot be read
	dropped      bool  // it is of a shadow rule, and its key has too many limits
}

// goesWith reports whether two contributions for one key can be in one check: they have the same
// cost, settling and value.
func (c *contribution) goesWith(o *contribution) bool {
	return c.cost == o.cost && c.settling == o.settling && c.value == o.value
}

// appendName appends what tells a contribution from all others of its policy.
func (c *contribution) appendName(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.rule.index))
	b = binary.AppendVarint(b, int64(c.override))
	return append(b, c.billingDay)
}

type combination struct {
	limits  []transport.Limit
	mode    transport.Mode
	onSplit transport.OnSplit
	// why a door cannot apply all limits that does not see the API's answers; nil: it can, or need
	// not
	places error
	cut    bool // there were more limits than a check may have, so some are missing
}

type combinations struct {
	mu   sync.Mutex // protects adding
	made atomic.Pointer[map[string]*combination]
}

// get returns the combination with a name. If there is none yet, fresh makes it.
func (c *combinations) get(name []byte, fresh func() *combination) *combination {
	if found := (*c.made.Load())[string(name)]; found != nil {
		return found
	}
	one := fresh()
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := *c.made.Load(); len(old) < maxCombinations {
		next := maps.Clone(old)
		next[string(name)] = one
		c.made.Store(&next)
	}
	return one
}

// alone returns the combination of one rule's limits. A shadow rule never denies, even if no node
// can decide.
func (r *rule) alone(limits []transport.Limit) *combination {
	if r.shadow {
		return &combination{limits: limits, mode: transport.Allow}
	}
	return &combination{limits: limits, mode: r.mode, onSplit: r.onSplit}
}

// combined returns all limits in the order of the file. If no node can decide, the check is denied
// as soon as one rule says deny. While the cluster is split, the strictest on_split counts.
func combined(of []contribution) *combination {
	all := &combination{mode: transport.Allow}
	for _, c := range of {
		room := bucket.MaxWants - len(all.limits)
		all.cut = all.cut || len(c.limits) > room
		all.limits = append(all.limits, c.limits[:min(len(c.limits), room)]...)
		if c.mode == transport.Deny || all.mode == transport.Allow { // the default may be deny
			all.mode = c.mode
		}
		all.onSplit = max(all.onSplit, c.onSplit) // the values rise with strictness: default, full, share, deny
	}
	return all
}

// key returns the index of an alternative's key in plan.keys, or -1 if a part is absent. With
// unclear, parts that cannot be read are allowed.
func (plan *Plan) key(a *callers.Alternative, m *pattern.Pattern, unclear bool) int {
	from, ok := len(plan.keyText), false
	plan.keyText, ok = plan.lookup.AppendKey(plan.keyText, a, m, unclear)
	if !ok {
		return -1
	}
	text := slices.Clip(plan.keyText[from:])
	if i := slices.IndexFunc(plan.keys, func(k planned) bool { return bytes.Equal(k.text, text) }); i >= 0 {
		plan.keyText = plan.keyText[:from]
		return i
	}
	claimed := plan.lookup.KeyHasClaim(a.Parts...)
	plan.keys = append(plan.keys, planned{text: text, madeUp: (a.Spoofable || claimed) && !unclear, claimed: claimed})
	return len(plan.keys) - 1
}
