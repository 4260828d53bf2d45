package policy

import (
	"cmp"
	"slices"
	"sync/atomic"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/cost"
	"github.com/stint-limiter/stint/transport/internal/engine/pattern"
	"github.com/stint-limiter/stint/transport/internal/engine/response"
)

// compiled holds what compile derives from the parsed file for evaluating requests: resolved names,
// merged header lists and indexes. Only the blocks and the combination cache change once the policy
// is in use.
type compiled struct {
	renderer       response.Renderer
	applyOverrides func(*transport.Check) // set by SetOverrides, or nil
	// needsAddress is set by SetAddresses. If it is nil, no check needs an address.
	needsAddress func() bool
	blocks       atomic.Pointer[Blocks]        // set by SetBlocks
	senders      atomic.Pointer[SenderSampler] // set by SetSenderSampler
	requestRules []*rule                       // the rules that have limits and no descriptor
	rulesPer     [subjects]ruleSet             // partitions requestRules
	// byName includes the pseudo-rule transport.Inline, for limits that come with a request whose
	// descriptor matches no rule.
	byName          map[string]*rule
	allExempt       []callers.Exemption // exempt from the whole policy
	hasOtherwise    bool
	otherwiseExempt []callers.Exemption // exempt from rules with `match: otherwise`
	combinations    combinations
}

// A ruleSet holds the rules that count one subject, in file order.
type ruleSet struct{ enforced, shadow []*rule }

func (s *ruleSet) add(r *rule) {
	if r.shadow {
		s.shadow = append(s.shadow, r)
	} else {
		s.enforced = append(s.enforced, r)
	}
}

// newLimitSets returns the limits of a rule or an override, indexed by Plan.seesResponse.
// Integrations that do not see responses get no concurrency limits.
func (r *rule) newLimitSets(limits []transport.Limit) [2]*combination {
	without, fewer := cost.WithoutConcurrencyLimits(limits)
	blind := r.newCombination(without)
	switch {
	case !fewer || blind.mode == transport.Allow:
	case blind.mode == transport.Deny:
		blind.concurrencyErr = errConcurrencyDeny
	default:
		blind.concurrencyErr = ErrPlaces
	}
	return [2]*combination{blind, r.newCombination(limits)}
}

// SetHashKey sets the key used to hash secrets (`--hash-key-file`). All nodes of a cluster need the
// same key. Without one, secrets are hashed with plain SHA-256. SetHashKey must be called before
// the policy is first used.
func (p *Policy) SetHashKey(hashKey []byte) { p.identity.Hash = callers.NewSecretHash(hashKey) }

// SetOverrides sets a function that [Policy.Plan] calls for each check. The function may replace
// the check's limits with an operator's override for its key, but must not modify them in place. It
// must be safe for concurrent use. SetOverrides must be called before the policy is first used.
func (p *Policy) SetOverrides(applyOverrides func(*transport.Check)) {
	p.applyOverrides = applyOverrides
}

// SetAddresses sets a function that reports whether checks currently need their Address field. The
// function must be safe for concurrent use. SetAddresses must be called before the policy is first
// used.
func (p *Policy) SetAddresses(needed func() bool) { p.needsAddress = needed }

func (p *Policy) compile() {
	p.compileDenial(&p.denied)
	if p.identity.JWT != nil {
		p.identity.JWT.Compile()
	}
	inline := &rule{name: transport.Inline, mode: p.mode, onSplit: p.onSplit, alternatives: []callers.Alternative{{Whole: true}}}
	p.byName = map[string]*rule{transport.Inline: inline}
	p.renderer.Rules = map[string]response.RuleResponse{transport.Inline: {Denied: &p.denied}}
	p.allExempt = slices.Clone(p.exempt)
	p.combinations.cache.Store(&map[string]*combination{})
	for i := range p.identity.Attributes {
		p.identity.Names.Add(p.identity.Attributes[i].LeafSources)
	}
	for i, r := range p.rules {
		r.index, p.byName[r.name] = i, r
		for _, k := range r.keys {
			r.alternatives = append(r.alternatives, callers.Alternative{Parts: k, Spoofable: slices.ContainsFunc(k, p.spoofable)})
			p.identity.MarkIdentifying(k)
		}
		if r.fair != nil {
			p.identity.MarkIdentifying(r.fair.by.Parts)
		}
		if len(r.descriptor) > 0 {
			if r.keys == nil {
				r.alternatives = []callers.Alternative{p.identity.WholeDescriptor(r.descriptor)}
			}
		} else if !r.unlimited {
			p.requestRules = append(p.requestRules, r)
			p.rulesPer[r.per].add(r)
		}
		p.hasOtherwise = p.hasOtherwise || r.otherwise
		if free := (callers.Exemption{Patterns: r.patterns, When: r.when, Rule: r.name}); r.unlimited && r.otherwise {
			p.otherwiseExempt = append(p.otherwiseExempt, free)
		} else if r.unlimited && len(r.descriptor) == 0 {
			p.allExempt = append(p.allExempt, free)
		}
		p.identity.Names.Add(r.cost.Value.LeafSources)
		r.settling = p.settlingOf(r)
		r.limitSets = r.newLimitSets(r.limits)
		for j := range r.overrides {
			r.overrides[j].limitSets = r.newLimitSets(r.overrides[j].limits)
		}
		r.sortedOverrides = sortBySpecificity(r.overrides)
		if r.denied != nil {
			p.compileDenial(r.denied)
		}
		p.renderer.Rules[r.name] = response.RuleResponse{Denied: p.denialOf(r), HasSeveralLimits: len(r.limitSets[0].limits) > 1}
	}
	p.compileUnlimitedKeys()
}

func (p *Policy) denialOf(r *rule) *response.Denied { return cmp.Or(r.denied, &p.denied) }

func (p *Policy) compileDenial(d *response.Denied) {
	d.Sent = d.WithCORS(response.MergeHeaders(p.renderer.Headers, d.Headers))
	p.renderer.Cors = p.renderer.Cors || len(d.Cors) > 0
	ofEvery := func(h response.HeaderTemplate) bool { return h.Value.NeedsAllLimits }
	inHeaders := slices.ContainsFunc(slices.Concat(p.renderer.Headers, d.Sent), ofEvery)
	for _, a := range d.Accept {
		inHeaders = inHeaders || a.Body.NeedsAllLimits || slices.ContainsFunc(a.Headers, ofEvery)
	}
	p.renderer.NeedsAllLimits = p.renderer.NeedsAllLimits || d.Body.NeedsAllLimits || inHeaders
	// If the author sets or removes Content-Type, no default is added.
	named := func(h response.HeaderTemplate) bool { return pattern.CanonicalHeader(h.Name) == "Content-Type" }
	if !slices.ContainsFunc(d.Sent, named) && !slices.ContainsFunc(d.Headers, named) {
		d.SentType = d.ContentType
	}
	d.DeriveVariants()
}

// settlingOf returns how a rule's reservations are settled, or nil if it needs none. Rules that
// settle alike share one value, so that pointers can be compared.
func (p *Policy) settlingOf(r *rule) *cost.SettlementRule {
	if len(r.outcomes.Statuses) == 0 && !r.cost.Response.Known() && !cost.HasConcurrencyLimit(r.allLimits()) {
		return nil
	}
	s := &cost.SettlementRule{Outcomes: r.outcomes, Cost: r.cost.Response}
	if i := slices.IndexFunc(p.rules, func(o *rule) bool { return o.settling != nil && o.settling.Text() == s.Text() }); i >= 0 {
		return p.rules[i].settling
	}
	return s
}
