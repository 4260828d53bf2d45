package policy

import (
	"cmp"
	"errors"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/watch"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// MaxKeys is the maximum number of keys under which one request is counted. The keys are checked in
// parallel, and each may be held by a different node.
const MaxKeys = 8

var (
	// ErrKeys means that a request would be counted under more than [MaxKeys] keys.
	ErrKeys = errors.New("policy: the request matches rules with more than 8 different keys; use fewer distinct keys in overlapping rules")
	// ErrLimits means that one key would be counted under more than [bucket.MaxCheckLimits] limits.
	ErrLimits = errors.New("policy: the request matches rules with more than 64 limits on one key; reduce the number of overlapping rules")
)

// A Plan holds the checks for one request: one per distinct key, with the limits of all rules that
// count by that key. If those rules have different costs, there is one check per cost.
//
// The zero Plan is ready to use. A Plan may be reused for the next request, which overwrites the
// keys of its checks. It is not safe for concurrent use.
type Plan struct {
	// Job identifies the request in an integration that sees the response and settles reservations
	// (see [Plan.Work]). Set it to a new random number for each request.
	//
	// Leave it 0 if the integration does not see the response. Estimated costs are then final,
	// every outcome counts, and failure_mode decides concurrency limits (see [ErrConcurrency]).
	Job bucket.JobID
	// Checks are decided as an all-or-nothing group. They are ordered by each key's first use in
	// the file, shadow rules last. If there are none, the request is not limited. Hits is the
	// request's cost, usually 1; see [Plan.Times] to change it.
	Checks []transport.Check
	// IsPeek is set by an integration that only peeked (transport.PeekCosts): the checks carry the
	// request's cost, but nothing was spent.
	IsPeek bool
	// Protocol selects the denial that [Policy.Render] produces. Set it after [Policy.Plan], to
	// [response.ProtocolOf] the request. Otherwise the denial is the one that the policy writes.
	Protocol response.Protocol

	policy       *Policy
	lookup       callers.Lookup
	seesResponse int  // 1 if the integration sees responses, else 0; an index into limitSets
	mayAwaitKey  bool // see SetMayAwaitKey
	candidates   candidates
	// applied has an entry for each matching rule: the descriptor's first, then the others in file
	// order, shadow rules last.
	applied []contribution
	// descriptorRule is the rule for the request's descriptor, or nil. It is not applied if
	// replaced is set.
	descriptorRule *Rule
	replaced       bool
	// claimed has the interpretations of the path that are not left to `otherwise`.
	claimed pathSet
	// ground is that of the rule that is being applied.
	ground ground
	// reasons is nil unless the request is explained.
	reasons *Reasons
	// settlings is parallel to Checks. It is empty without a Job.
	settlings      []Settling
	assumptions    lifetime.Assumptions // of Checks
	concurrencyErr error                // set if the integration cannot enforce a rule's concurrency limit
	tokenErr       error                // set if the rules need a token whose key is missing
	tableErr       error                // set if the rules need a table that has never been loaded
	needResponse   []*Rule              // they apply, but the integration sees no response
	keys           []plannedKey
	keyText        []byte
	unlimited      []lifetime.Unlimited // their keys are in keyText
	tenants        []transport.Tenant   // of the rules with fair; their names are in keyText
	scratch        []byte
	finder         blockFinder
	sender         sender
	sample         watch.Sample
	exemptBy       *callers.Exemption // of the whole request, or nil
	withoutKey     []*Rule            // they match, but the request has none of their keys
	route          route
	shown          response.Shown // by index in Policy.shown
	origin         string         // the request's CORS origin, if denials may name it
	stream         *streamMatch   // nil unless the plan is for a message
}

// A plannedKey is one distinct key of a request.
type plannedKey struct {
	text      []byte // a slice of Plan.keyText
	columns   []byte // likewise; see transport.Check.Columns
	former    string // see transport.Check.FormerKey
	rules     int    // the number of rules that count by it; 0 if it was dropped
	spoofable bool
	enforced  bool // a rule that can deny counts by it
	last      int  // index of the last of these rules in applied
}

// Plan matches a request against the rules and fills plan with the resulting checks. now determines
// which overrides have expired. In steady state Plan does not allocate.
//
// A rule applies if one of its patterns matches and all of its `when` conditions hold. `otherwise`
// applies to requests that no other rule counts for certain. If routers could interpret the path in
// several ways, every interpretation is matched, and so are other spellings of a route
// ([pattern.Respelled]). A rule uses the first of its keys whose parts are all present. If there is
// none, the rule is skipped, unless a part was sent but is unreadable; all such requests share a key
// such as email=?.
//
// Shadow rules are planned last and get the remaining capacity. They never displace `otherwise`, a
// key or a limit of another rule, and never cause an error.
//
// A request that is exempt from the policy has no checks. A request that is exempt from a rule
// still counts as matched by that rule.
//
// An error ([ErrKeys], [ErrLimits] or [ErrConcurrency]) means that the policy cannot be applied in full.
// The integration can then apply [FailureMode], or continue with the checks that fit. Keys that
// callers cannot spoof are kept first, then the others in file order. There is also an error if the
// key to verify the request's token is missing. The checks are then those of a request without a token.
func (p *Policy) Plan(r *request.Request, now bucket.Instant, plan *Plan) error {
	plan.Begin(p, r, int(min(plan.Job, 1)))
	defer plan.lookup.End()
	plan.lookup.Now = now
	err := plan.match(r, now)
	plan.pickSample()
	plan.applyBlocks()
	plan.pickSender()
	if plan.PendingKey() == nil { // otherwise another plan follows
		plan.reportUnlimitedSender()
	}
	return err
}

// match builds the checks for the rules that apply to a request.
func (plan *Plan) match(r *request.Request, now bucket.Instant) error {
	p, l := plan.policy, &plan.lookup
	if by := l.ExemptBy(p.allExempt); by != nil {
		plan.reasons.requestExempt(l, by)
		plan.exemptBy = by
		plan.meterExemption(by)
		return nil
	}
	if by := l.ExemptBy(p.partlyExempt); by != nil {
		plan.meterExemption(by)
		if r.Limit.Window != 0 {
			return nil
		}
	}
	if r.Limit.Window != 0 {
		return plan.planInlineLimit(r, now)
	}
	if rule := plan.matchDescriptor(); rule != nil {
		if rule.Unlimited {
			plan.reasons.requestUnlimited(l, rule)
			plan.meterUnder(rule.Name, rule.Alternatives)
			return nil
		}
		if !rule.Shadow {
			plan.apply(rule, nil, plan.allPaths(), now)
		}
	}
	if plan.needsFormMethod() {
		l.ReadFormMethods()
	}
	plan.applyRules(plan.rules().enforced, now)
	plan.blockOtherTokens(now)
	if rule := plan.descriptorRule; rule != nil && rule.Shadow && !plan.replaced {
		plan.apply(rule, nil, 0, now)
	}
	plan.applyShadowRules(now)
	plan.tokenErr = plan.checkTokenKey()
	err := plan.finishChecks()
	plan.reasons.Complete(plan)
	return err
}

// finishChecks builds the checks, and returns the error of the plan.
func (plan *Plan) finishChecks() error {
	err := plan.buildChecks()
	plan.applyShadows()
	err = moreSevere(err, plan.concurrencyErr)
	return moreSevere(moreSevere(err, plan.tokenErr), plan.tableErr)
}

// applyRules applies those of the rules that match the request.
func (plan *Plan) applyRules(rules []*Rule, now bucket.Instant) {
	l := &plan.lookup
	for _, rule := range rules {
		if rule.Otherwise {
			continue
		}
		m, paths, ok := plan.matchesAny(rule)
		switch {
		case ok:
			plan.applyOn(plan.groundOf(rule, paths), rule, m, paths, now)
		case !plan.applyToAsset(rule, now):
			plan.reasons.unmatched(l, rule)
		}
	}
	l.Matched = &l.Targets[0]
	if plan.policy.hasOtherwise {
		plan.applyOtherwise(rules, now)
	}
}

func (plan *Plan) applyShadowRules(now bucket.Instant) {
	if rules := plan.rules().shadow; len(rules) > 0 {
		plan.applyRules(rules, now)
	}
}

// applyOtherwise applies those of the rules that have `match: otherwise`, once all others have made
// their claims.
func (plan *Plan) applyOtherwise(rules []*Rule, now bucket.Instant) {
	l := &plan.lookup
	if !plan.isLeftToOtherwise() {
		plan.reasons.otherwiseDisplaced(plan.policy)
		return
	}
	if by := l.ExemptBy(plan.policy.otherwiseExempt); by != nil {
		plan.reasons.otherwiseExempt(plan.policy, by)
		if isShadow := len(rules) > 0 && rules[0].Shadow; !isShadow { // the enforced rules had their turn before
			plan.meterExemption(by)
		}
		return
	}
	for _, rule := range rules {
		switch {
		case !rule.Otherwise:
		case l.AllHold(rule.When, nil, callers.Possibly):
			plan.apply(rule, nil, 0, now)
		default:
			plan.reasons.unmatched(l, rule)
		}
	}
}

// RespondAs copies the caller's CORS origin, and the attributes that templates show, to a plan that
// combines the checks of several plans. It takes each from the first plan that has it.
func (plan *Plan) RespondAs(plans []*Plan) {
	plan.origin = ""
	if len(plans) > 0 {
		plan.shown.Reset(len(plans[0].shown))
	}
	for _, other := range plans {
		plan.origin = cmp.Or(plan.origin, other.origin)
		for slot, value := range other.shown[:min(len(other.shown), len(plan.shown))] {
			plan.shown.Set(slot, value)
		}
	}
}

func (plan *Plan) Begin(p *Policy, r *request.Request, seesResponse int) {
	plan.lookup.LackedSize = false
	plan.policy, plan.seesResponse = p, seesResponse
	plan.lookup.Begin(&p.identity, r)
	plan.setSpelling(r)
	plan.candidates.areKnown = false
	plan.lookup.SeesEnd, plan.lookup.MayAwaitKey = seesResponse > 0, plan.mayAwaitKey
	plan.origin, plan.Protocol = "", response.Protocol{}
	plan.shown.Reset(len(p.shown))
	if p.renderer.Cors {
		plan.origin = response.OriginOf(r)
	}
	plan.settlings = plan.settlings[:0]
	plan.assumptions = plan.assumptions[:0]
	plan.concurrencyErr, plan.tokenErr, plan.tableErr = nil, nil, nil
	plan.route = route{method: r.Method, uri: r.URI, alias: request.AliasOf(r)}
	plan.descriptorRule, plan.stream = nil, nil
	plan.claimed = 0
	plan.sample.Reset()
	plan.exemptBy, plan.withoutKey = nil, plan.withoutKey[:0]
	plan.IsPeek = false
	plan.Checks = plan.Checks[:0]
	plan.applied = plan.applied[:0]
	plan.needResponse = plan.needResponse[:0]
	plan.keys = plan.keys[:0]
	plan.unlimited = plan.unlimited[:0]
	plan.keyText = plan.keyText[:0]
	plan.tenants = plan.tenants[:0]
}

// matchesAny reports whether a rule other than `otherwise` applies, and to which interpretations of
// the path it does so exactly. It sets lookup.Matched to the one that m matched.
//
// The best fit is preferred, and then the method that was sent, so that a caller cannot choose its
// key. Then a normalized interpretation is, because its values are shorter: /items/7;1 and
// /items/7;2 may both mean 7.
func (plan *Plan) matchesAny(rule *Rule) (m *pattern.Pattern, exact pathSet, ok bool) {
	l := &plan.lookup
	standard := &l.Targets[0]
	matched, best := standard, pattern.Unmatched
	for i := range l.Targets {
		t := &l.Targets[i]
		l.Matched = t
		p, fit := l.BestFit(rule.Patterns, rule.When, callers.Possibly)
		if fit == pattern.Unmatched {
			continue
		}
		if fit > best || (fit == best && matched == standard && t.Method == standard.Method && !t.IsRespelled) {
			m, matched, best = p, t, fit
		}
		if fit == pattern.Exact {
			exact |= 1 << i
		}
	}
	l.Matched = matched
	if best == pattern.Respelled && m != nil && plan.hasOwnRoute(rule) {
		return nil, 0, false
	}
	return m, exact, best != pattern.Unmatched
}

// apply adds a matching rule to the plan. paths are the interpretations that the rule may claim.
func (plan *Plan) apply(rule *Rule, m *pattern.Pattern, paths pathSet, now bucket.Instant) {
	l := &plan.lookup
	plan.reasons.matched(plan, rule, m)
	if plan.ground != byAssetSuffix {
		plan.route.noteMatch(m)
	}
	if by := l.ExemptBy(rule.Exempt); by != nil {
		plan.reasons.ruleExempt(l, rule, by)
		plan.claim(rule, m, paths)
		return
	}
	if l.HasUnloadedTable() && plan.skipForTable(rule, m, paths) {
		return
	}
	c, ok := plan.contribution(rule, m, now)
	if !ok {
		plan.reasons.withoutKey(l, rule, m)
		plan.withoutKey = append(plan.withoutKey, rule)
		return
	}
	if plan.seesResponse == 0 && (rule.settling != nil || rule.Delay > 0) {
		plan.needResponse = append(plan.needResponse, rule)
	}
	plan.reasons.counted(plan, &c, m)
	if c.isStandIn {
		plan.addStandIn(c, m, now)
	} else {
		plan.add(c, m)
	}
	if c.hasOwnKey() {
		plan.claim(rule, m, paths)
	}
}

// add adds a contribution, unless an override has removed its limits.
func (plan *Plan) add(c contribution, m *pattern.Pattern) {
	if c.concurrencyErr != nil && !plan.policy.IsInShadow(c.rule) {
		plan.concurrencyErr = moreSevere(plan.concurrencyErr, c.concurrencyErr)
	}
	if len(c.limits) == 0 {
		o := c.override()
		if isUnlimited := o != nil && len(o.Limits) == 0; isUnlimited && !c.rule.Shadow {
			plan.meter(c.rule.Name, plan.keys[c.key].text, plan.keys[c.key].columns)
		}
		return
	}
	c = plan.priced(c, m)
	if plan.stream != nil {
		plan.stream.applied = append(plan.stream.applied, matchedRule{c, m, plan.lookup.Matched})
	}
	plan.includePriced(c)
}

// priced returns a contribution with its cost and its tenant.
func (plan *Plan) priced(c contribution, m *pattern.Pattern) contribution {
	var p price
	if len(c.rule.Cost.ByPattern) > 0 {
		c.cost, p = plan.priceByPattern(c.rule)
	} else {
		plan.assessCost(&c, m)
	}
	if c.limits[0].IsBlock() {
		c.cost, c.assumed, c.hasUnboundedCost = blockedCost.Hits, lifetime.Assumption{}, false
	} else {
		c.settling = c.rule.Cost.Settlement(c.settling, &plan.lookup, m)
		c.choice = cmp.Or(plan.assumedCaller(&c), plan.assumedChoice(c.rule, m))
	}
	if plan.ground != asSent || p.ground != asSent {
		plan.noteGrounds(&c, m, p)
	}
	if !c.rule.Shadow {
		plan.captureShown(m)
	}
	if c.rule.Fair != nil {
		c.tenant = plan.tenant(c.rule.Fair, m)
	}
	return c
}

// clearChecks takes back all contributions, so that a selection of them can be included again.
func (plan *Plan) clearChecks() {
	for i := range plan.keys {
		plan.keys[i].rules, plan.keys[i].enforced = 0, false
	}
	plan.IsPeek = false
	plan.Checks = plan.Checks[:0]
	plan.settlings = plan.settlings[:0]
	plan.assumptions = plan.assumptions[:0]
	plan.applied = plan.applied[:0]
}

// include makes a contribution count.
func (plan *Plan) include(c contribution) {
	key := &plan.keys[c.key]
	key.rules++
	key.enforced = key.enforced || !c.rule.Shadow
	key.last = len(plan.applied)
	plan.applied = append(plan.applied, c)
}

// contribution returns the key under which a rule counts the caller, and the limits after
// overrides. ok is false if the request has none of the rule's keys.
func (plan *Plan) contribution(rule *Rule, m *pattern.Pattern, now bucket.Instant) (c contribution, ok bool) {
	if c, ok = plan.chooseKey(rule, m); ok {
		plan.setLimits(&c, m, now)
	}
	return c, ok
}

// setLimits gives a contribution that has its key the limits after overrides.
func (plan *Plan) setLimits(c *contribution, m *pattern.Pattern, now bucket.Instant) {
	rule := c.rule
	c.combination, c.value = rule.limitSets[plan.seesResponse], plan.distinctValue(rule, m)
	if plan.seesResponse > 0 {
		c.settling = rule.settling
	}
	if c.isStandIn && c.settling != nil && len(c.settling.Outcomes.Clear) > 0 {
		own := *c.settling
		own.Outcomes.Clear = nil
		c.settling = &own
	}
	for j, o := range rule.sortedOverrides {
		if plan.overrideApplies(o, c.by, m) && (o.Until.IsZero() || now < bucket.Instant(o.Until.UnixMicro())) {
			c.source = limitSource{kind: fromOverride, override: uint32(j)}
			c.combination = o.limitSets[plan.seesResponse]
			break
		}
	}
	if rule.Quota != nil && c.source.kind == fromRule {
		plan.applyQuota(c, m)
	}
	if rule.Renewal != nil {
		plan.renew(c, plan.billingDay(rule, m))
	}
}

// overrideApplies reports whether the key in use has all attributes of an override, with matching
// values.
func (plan *Plan) overrideApplies(o *override, a *callers.Alternative, m *pattern.Pattern) bool {
	return len(o.Match) > 0 && yamlfile.Every(o.Match, func(c *callers.Condition) (holds bool) {
		if slices.Contains(a.Parts, c.Attribute) {
			plan.lookup.AsBelieved(a.Parts, func() { holds = plan.lookup.HoldsAsSent(c, m, callers.Certainly) })
		}
		return holds
	})
}

// LackedSize reports whether an expression read request.size, which the integration had not reported.
func (plan *Plan) LackedSize() bool { return plan.lookup.LackedSize }

// Assumptions says which of the checks have an assumed cost.
func (plan *Plan) Assumptions() lifetime.Assumptions { return plan.assumptions }
