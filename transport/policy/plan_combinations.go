package policy

import (
	"encoding/binary"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
)

// When several rules count a request under the same key, their limits go into one check and must
// not change afterward. Most requests match one of a few combinations of rules, so combinations are
// cached. With many overlapping patterns, callers could create any number of them by varying the
// path, so beyond maxCombinations they are built per request.

const maxCombinations = 1024 // with 16 limits of about 100 bytes each, at most 1.6 MB for a policy

// A contribution is what one rule adds to the check of one key.
type contribution struct {
	rule         *Rule
	by           *callers.Alternative
	key          int                 // index in Plan.keys
	*combination                     // this rule's limits alone
	source       limitSource         // of those limits
	cost         uint32              // hits
	assumed      lifetime.Assumption // about the cost
	choice       lifetime.Cause      // see Plan.assumedChoice
	value        bucket.JobID        // see Plan.distinctValue
	settling     *cost.SettlementRule
	tenant       *transport.Tenant // nil without fair
	billingDay   uint8             // see Plan.billingDay
	unreadable   bool              // a part of the key was sent but cannot be parsed
	dropped      bool              // a shadow rule whose key has too many limits

	// isStandIn means that the key takes the place of one that needs an untrusted header. Several accounts share such
	// a key, so the login of one must not clear it.
	isStandIn        bool
	hasUnboundedCost bool // see cost.Assessment.IsUnbounded
}

// A limitSource says where the limits of a contribution come from. The zero value is the rule itself.
type limitSource struct {
	kind     sourceKind
	override uint32 // for fromOverride: the index in Rule.sortedOverrides
	count    uint32 // for fromQuota: the COUNT that applies
}

type sourceKind uint8

const (
	fromRule     sourceKind = iota // its `limits`, or the `else` of a quota
	fromOverride                   // one of its `overrides`
	fromQuota                      // the request
	fromRefusal                    // none of them, because the request's cost is unreadable
)

// override returns the override of the rule that has given the limits, or nil.
func (c *contribution) override() *override {
	if c.source.kind != fromOverride {
		return nil
	}
	return c.rule.sortedOverrides[c.source.override]
}

// sharesCheck reports whether two contributions to one key can go into the same check. A rule with
// fair has a check of its own.
func (c *contribution) sharesCheck(o *contribution) bool {
	return c.cost == o.cost && c.assumed == o.assumed && c.settling == o.settling && c.value == o.value && c.tenant == o.tenant
}

// appendCacheKey appends the bytes that identify the contribution within its policy.
func (c *contribution) appendCacheKey(b []byte) []byte {
	b = binary.AppendUvarint(b, uint64(c.rule.Index))
	b = append(b, byte(c.source.kind))
	switch c.source.kind {
	case fromOverride:
		b = binary.AppendUvarint(b, uint64(c.source.override))
	case fromQuota:
		b = binary.AppendUvarint(b, uint64(c.source.count))
	}
	return append(b, c.billingDay)
}

// A combination is the immutable part of a check: the limits of one or more rules, and how to
// fail.
type combination struct {
	limits  []transport.Limit
	mode    transport.Mode
	onSplit transport.OnSplit
	// concurrencyErr is set if a concurrency limit was left out because the integration does not
	// see responses, and the rule does not fail open.
	concurrencyErr error
	truncated      bool // limits beyond the maximum per check were left out
	// statusRules lists the rules that count only some statuses. See lifetime.StatusUnseen.
	statusRules string
}

type combinations struct {
	mu    sync.Mutex // serializes writers; the map is copy-on-write
	cache atomic.Pointer[map[string]*combination]
}

// get returns the cached combination for cacheKey, and calls build on a miss.
func (c *combinations) get(cacheKey []byte, build func() *combination) *combination {
	if found := (*c.cache.Load())[string(cacheKey)]; found != nil {
		return found
	}
	one := build()
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := *c.cache.Load(); len(old) < maxCombinations {
		next := maps.Clone(old)
		next[string(cacheKey)] = one
		c.cache.Store(&next)
	}
	return one
}

// failureMode returns the failure mode of a rule's checks. A shadow rule always fails open.
func (r *Rule) failureMode() transport.Mode {
	if r.Shadow {
		return transport.Allow
	}
	return r.Mode
}

// newCombination returns the combination of one rule's limits.
func (r *Rule) newCombination(limits []transport.Limit) *combination {
	c := &combination{limits: limits, mode: r.failureMode()}
	if !r.Shadow {
		c.onSplit = r.OnSplit
	}
	if len(r.Outcomes.Statuses) > 0 {
		c.statusRules = r.Name
	}
	return c
}

// mergeCombinations concatenates the limits in file order. The result fails closed if any rule
// does, and has the strictest on_split.
func mergeCombinations(of []contribution) *combination {
	all := &combination{mode: transport.Allow}
	mustHold := false // a rule fails closed, and its on_split follows from that
	for _, c := range of {
		capacityLeft := bucket.MaxCheckLimits - len(all.limits)
		all.truncated = all.truncated || len(c.limits) > capacityLeft
		all.limits = append(all.limits, c.limits[:min(len(c.limits), capacityLeft)]...)
		all.mode = stricterMode(all.mode, c.mode)
		all.onSplit = max(all.onSplit, c.onSplit) // the values rise with strictness: default, full, share, deny
		mustHold = mustHold || (c.mode == transport.Deny && c.onSplit == transport.SplitDefault)
		if all.statusRules != "" && c.statusRules != "" {
			all.statusRules += lifetime.RuleSeparator
		}
		all.statusRules += c.statusRules
	}
	if mustHold && all.onSplit == transport.SplitFull {
		all.onSplit = transport.SplitDefault
	}
	return all
}

// stricterMode ranks the default between allow and deny, because it may be either.
func stricterMode(a, b transport.Mode) transport.Mode {
	if b == transport.Deny || a == transport.Allow {
		return b
	}
	return a
}
