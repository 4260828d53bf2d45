package policy

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/watch"
)

// compiled holds what compile derives from the parsed file for evaluating requests: resolved names,
// merged header lists and indexes. Only the blocks and the combination cache change once the policy
// is in use.
type compiled struct {
	spec             spec.Policy // what lint and watch read
	renderer         response.Renderer
	applyOverrides   func(*transport.Check)        // set by SetOverrides, or nil
	inShadow         func(*transport.Limit) bool   // set by SetShadows, or nil
	blocks           atomic.Pointer[Blocks]        // set by SetBlocks
	senders          atomic.Pointer[SenderSampler] // set by SetSenderSampler
	watch            atomic.Pointer[watch.Watch]   // set by Watch
	requestRules     []*Rule                       // the rules that have limits and no descriptor
	rulesPer         [spec.Subjects]indexedRules   // partitions requestRules
	hasMonthlyLimits bool                          // one of requestRules has
	billingRules     []*Rule                       // see compileBilling
	// byName includes the pseudo-rule transport.Inline, for limits that come with a request whose
	// descriptor matches no rule.
	byName           map[string]*Rule
	allExempt        []callers.Exemption // exempt from the whole policy
	patterns         []*pattern.Pattern  // of all rules and exemptions
	hasTokenWildcard bool                // one of them has a wildcard such as {token}
	hasOtherwise     bool
	otherwiseExempt  []callers.Exemption // exempt from rules with `match: otherwise`
	// partlyExempt has the unlimited plans that spare a rule. They are among the exemptions of all other rules.
	partlyExempt []callers.Exemption
	// ofOtherMethods are the patterns that a POST can match only by the method in its form.
	ofOtherMethods []*pattern.Pattern
	// firstSegments has one of the rules' patterns for each literal with which they begin.
	firstSegments []pattern.Pattern
	combinations  combinations
	columns       []keyColumns // of the keys that have any
	// unusedAttributes are those that nothing in the policy reads, in order. The parser sets them.
	unusedAttributes []int
}

// newLimitSets returns the limits of a rule or an override, indexed by Plan.seesResponse.
// Integrations that do not see responses get no concurrency limits.
func (r *Rule) newLimitSets(limits []transport.Limit) [2]*combination {
	without, fewer := cost.WithoutConcurrencyLimits(limits)
	blind := r.newCombination(without)
	switch {
	case !fewer || blind.mode == transport.Allow:
	case blind.mode == transport.Deny:
		blind.concurrencyErr = errConcurrencyDeny
	default:
		blind.concurrencyErr = ErrConcurrency
	}
	return [2]*combination{blind, r.newCombination(limits)}
}

// SetHashKey sets the key used to hash secrets (`--hash-key-file`). All nodes of a cluster need the
// same key. Without one, secrets are hashed with plain SHA-256. SetHashKey must be called before
// the policy is first used.
func (p *Policy) SetHashKey(hashKey []byte) { p.identity.Hash = caller.NewHasher(hashKey) }

// SetOverrides sets a function that [Policy.Plan] calls for each check. The function may replace
// the check's limits with an operator's override for its key, but must not modify them in place. It
// must be safe for concurrent use. SetOverrides must be called before the policy is first used.
func (p *Policy) SetOverrides(applyOverrides func(*transport.Check)) {
	p.applyOverrides = applyOverrides
}

func (p *Policy) compile() {
	p.compileDenial(&p.denied)
	if p.identity.JWT != nil {
		p.identity.JWT.Compile()
	}
	inline := &Rule{Name: transport.Inline, Mode: p.mode, OnSplit: p.onSplit, Alternatives: []callers.Alternative{{Whole: true}}}
	p.byName = map[string]*Rule{transport.Inline: inline}
	p.renderer.Rules = map[string]response.RuleResponse{transport.Inline: {Denied: &p.denied}}
	p.allExempt = slices.Clone(p.exempt)
	p.compileUnlimitedRules()
	p.combinations.cache.Store(&map[string]*combination{})
	for i := range p.identity.Attributes {
		p.identity.Names.Add(p.identity.Attributes[i].LeafSources)
	}
	for i, r := range p.rules {
		r.Index, p.byName[r.Name] = i, r
		r.SelectsRequests = r.Selects(&p.identity)
		for _, k := range r.Keys {
			r.Alternatives = append(r.Alternatives, callers.Alternative{Parts: k, Spoofable: slices.ContainsFunc(k, p.identity.IsSpoofable)})
			p.identity.MarkIdentifying(k)
		}
		if r.Fair != nil {
			p.identity.MarkIdentifying(r.Fair.By.Parts)
		}
		if len(r.Descriptor) > 0 {
			if r.Keys == nil {
				r.Alternatives = []callers.Alternative{p.identity.WholeDescriptor(r.Descriptor)}
			}
		} else if !r.Unlimited {
			p.requestRules = append(p.requestRules, r)
			p.rulesPer[r.Per].add(r)
			p.compileBilling(r)
		}
		p.hasOtherwise = p.hasOtherwise || r.Otherwise
		p.identity.Names.Add(r.Cost.Value.LeafSources)
		r.settling = p.settlingOf(r)
		r.isNarrow = sync.OnceValue(func() bool { return p.hasWiderRule(r) })
		r.limitSets = r.newLimitSets(r.Limits)
		r.refusal = r.newRefusal(p.Name)
		r.sortedOverrides = sortBySpecificity(r.compileOverrides())
		if r.Denied != nil {
			p.compileDenial(r.Denied)
		}
		p.renderer.Rules[r.Name] = response.RuleResponse{
			Denied: p.DenialOf(r), HasSeveralLimits: len(r.limitSets[0].limits) > 1, CostProblem: r.Cost.Problem(),
		}
	}
	p.compileUnlimitedKeys()
	p.compileColumns()
	p.compileMethodOverride()
	p.compileFirstSegments()
	p.compileLoggedPaths()
	p.compileSpec()
}

func (r *Rule) compileOverrides() (list []override) {
	for i := range r.Overrides {
		list = append(list, override{r.Overrides[i], r.newLimitSets(r.Overrides[i].Limits)})
	}
	return list
}

func (p *Policy) compileSpec() {
	p.spec = spec.Policy{
		Name:        p.Name,
		Identity:    &p.identity,
		Exempt:      p.exempt,
		AllExempt:   p.allExempt,
		CallerKeys:  p.unlimitedKeys,
		Denied:      &p.denied,
		CountDenied: p.countDenied,
		TimeZone:    p.timeZone,
	}
	for _, r := range p.rules {
		p.spec.Rules = append(p.spec.Rules, &r.Rule)
	}
}

func (p *Policy) DenialOf(r *Rule) *response.Denied { return cmp.Or(r.Denied, &p.denied) }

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
func (p *Policy) settlingOf(r *Rule) *cost.SettlementRule {
	if len(r.Outcomes.Statuses) == 0 && !r.Cost.Response.Known() && !cost.HasConcurrencyLimit(r.AllLimits()) {
		return nil
	}
	s := &cost.SettlementRule{Outcomes: r.Outcomes, Cost: r.Cost.Response}
	if i := slices.IndexFunc(p.rules, func(o *Rule) bool { return o.settling != nil && o.settling.Text() == s.Text() }); i >= 0 {
		return p.rules[i].settling
	}
	return s
}
