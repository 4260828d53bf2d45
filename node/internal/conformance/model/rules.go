package model

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// A charge is the limits and the cost that one rule applies to one caller for a request.
type charge struct {
	rule   *Rule
	caller Caller
	limits []Limit
	// blocked is set if the rule denies the request whatever is spent.
	blocked bool
	// isRefusal is set, with blocked, if the rule denies it because its cost is unreadable and has no max.
	isRefusal bool
	// unlimited is set if the rule only reports the request. The charge then has no limits.
	unlimited bool
	// inShadow is set while an operator has the rule in shadow mode.
	inShadow bool
	// lifted has the rule's limits while an operator has made the caller unlimited.
	lifted []Limit
	cost   int64
	// isSpelled is set if the rule fits only another spelling of the path, and isPriceSpelled if the cost does.
	isSpelled, isPriceSpelled bool
	// mayHaveGuess is set if the request has a query or a body.
	mayHaveGuess bool
	// isStandIn is set if the caller takes the place of one that a spoofed header names.
	isStandIn bool
	// value is what a distinct limit counts.
	value string
	// billingDay is the day on which monthly limits start.
	billingDay int
	// tenant and weight are set if the rule is fair.
	tenant string
	weight int64
}

// charges returns the policy's charges for a request, before operators' overrides and blocks.
func (m *Model) charges(request Request, via Integration, now time.Time) []charge {
	r := m.policy.evaluate(request, via, now)
	r.isInShadow = func(rule *Rule) bool { return m.isInShadow(charge{rule: rule, blocked: rule.Blocked}, now) }
	if !r.isHTTP() {
		return r.chargesOfDescriptors()
	}
	return r.chargesOfRules(false)
}

func (r evaluation) chargesOfDescriptors() []charge {
	var replaced []string
	for _, r.descriptor = range r.request.Descriptors {
		if rule := r.descriptorRule(); rule != nil && !rule.Shadow {
			replaced = append(replaced, rule.Replaces)
		}
	}
	var charges []charge
	for _, r.descriptor = range r.request.Descriptors {
		rule := r.descriptorRule()
		if rule == nil || rule.Shadow || slices.Contains(replaced, rule.Name) {
			charges = append(charges, r.chargesOfRules(false)...)
		} else if r.isExemptFromPolicy() {
			charges = append(charges, r.chargesOfExempt()...)
		} else if rule.Unlimited {
			charges = append(charges, charge{rule: rule, unlimited: true})
			charges = append(charges, r.chargesOfPlan()...)
		} else {
			charges = append(charges, r.chargeOf(rule)...)
			charges = append(charges, r.chargesOfRules(!r.maySkip(rule))...)
		}
	}
	return charges
}

// requestRules returns the enforced rules that have no descriptor, and are about what is decided.
func (r evaluation) requestRules() []*Rule {
	var rules []*Rule
	for i := range r.policy.Rules {
		if rule := &r.policy.Rules[i]; !rule.Shadow && len(rule.Descriptor) == 0 && rule.appliesTo(&r.request) {
			rules = append(rules, rule)
		}
	}
	return rules
}

// isExemptFromPolicy reports whether `exempt` or an unlimited rule exempts the request.
func (r evaluation) isExemptFromPolicy() bool {
	for _, method := range r.methods() {
		if r.unlimitedRule(method) == nil && !r.isExemptAs(r.policy.Exempt, method) {
			return false
		}
	}
	return true
}

// unlimitedRule returns the first unlimited rule that applies under a method and lifts all rules, or nil.
func (r evaluation) unlimitedRule(method string) *Rule {
	for _, rule := range r.requestRules() {
		if selected, ok := r.selectedBy(rule, method); rule.Unlimited && !rule.Otherwise && ok && selected.mustApply(rule) && !r.policy.sparesARule(rule) {
			return rule
		}
	}
	return nil
}

// chargesOfExempt returns the rule that reports an exempt request. Under `exempt` there is none.
func (r evaluation) chargesOfExempt() []charge {
	if r.isExemptAs(r.policy.Exempt, r.request.Method) {
		return nil
	}
	return []charge{{rule: r.unlimitedRule(r.request.Method), unlimited: true}}
}

// chargesOfRules applies every matching rule. hasRule says that a descriptor rule has taken the request.
func (r evaluation) chargesOfRules(hasRule bool) []charge {
	if r.isExemptFromPolicy() {
		return r.chargesOfExempt()
	}
	var charges []charge
	add := func(selected evaluation, rule *Rule) {
		if !slices.ContainsFunc(charges, func(c charge) bool { return c.rule == rule }) {
			charges = append(charges, selected.chargeOf(rule)...)
		}
	}
	needsOtherwise := false
	for _, method := range r.methods() {
		matched := hasRule
		for _, rule := range r.requestRules() {
			selected, ok := r.selectedBy(rule, method)
			if rule.Otherwise || rule.Unlimited || !ok || !selected.mayApply(rule) {
				continue
			}
			matched = matched || (r.policy.selectsRequests(rule) && selected.mustApply(rule) && !selected.maySkip(rule))
			add(selected, rule)
		}
		needsOtherwise = needsOtherwise || !matched
	}
	for _, method := range r.allMethods() {
		for _, rule := range r.requestRules() {
			if len(rule.Match) > 0 && r.hasOwnRoute(rule, method) {
				continue
			}
			if selected, ok := r.selectedInAnySpelling(rule, method); ok && !rule.Otherwise && !rule.Unlimited && selected.mayApply(rule) {
				from := len(charges)
				add(selected, rule)
				for i := from; i < len(charges); i++ {
					charges[i].isSpelled = !r.fitsAsSent(rule)
				}
			}
		}
	}
	slices.SortStableFunc(charges, func(a, b charge) int {
		return slices.Index(r.requestRules(), a.rule) - slices.Index(r.requestRules(), b.rule)
	})
	if needsOtherwise {
		charges = append(charges, r.chargesOfOtherwise()...)
	}
	return append(charges, r.chargesOfPlan()...)
}

// selectsRequests reports whether `otherwise` gives way to a rule: it has a match, a condition, or a key that some requests lack.
func (p *Policy) selectsRequests(rule *Rule) bool {
	hasMatch := len(rule.Match) > 0 && !slices.Contains(rule.Match, Pattern{Path: "/"})
	if hasMatch || len(rule.When) > 0 || rule.WhenCEL != "" {
		return true
	}
	key := rule.Key
	if len(key) == 0 {
		key = p.Key
	}
	mayBeAbsent := func(name string) bool {
		isAddress := func(s Source) bool { return s.Kind == FromNetwork }
		return name != "ip" && name != Everyone && !slices.ContainsFunc(p.Attribute(name).Sources, isAddress)
	}
	return !slices.ContainsFunc(key, func(alternative string) bool {
		return !slices.ContainsFunc(strings.Split(alternative, "+"), mayBeAbsent)
	})
}

// maySkip reports whether a rule that does not exempt the request may find no key in it.
func (r evaluation) maySkip(rule *Rule) bool {
	isUnreadable := func(f Field) bool { return f.Value == unclearText }
	caller, ok := r.forKeys().callerOf(rule)
	return !r.isExemptFrom(rule) && (!ok || slices.ContainsFunc(caller, isUnreadable))
}

func (r evaluation) chargesOfOtherwise() []charge {
	var charges []charge
	for _, rule := range r.requestRules() {
		switch {
		case !rule.Otherwise:
		case rule.Unlimited && r.mustApply(rule):
			return []charge{{rule: rule, unlimited: true}}
		case !rule.Unlimited && r.mayApply(rule):
			charges = append(charges, r.chargeOf(rule)...)
		}
	}
	return charges
}

// chargeOf returns the charges of a rule that matches. There is none if the request is exempt from
// the rule or has no key. What only a spoofed header would count for another caller counts for the sender.
func (r evaluation) chargeOf(rule *Rule) []charge {
	if r.isExemptFrom(rule) {
		return nil
	}
	caller, ok := r.forKeys().callerOf(rule)
	if ok && (r.forKeys().mayApply(rule) || r.isSendersOwn(caller)) {
		passedOver, isStandIn := r.keysPassedOver(rule, caller)
		if isStandIn {
			return r.standInCharges(rule, caller, passedOver)
		}
		return r.chargeTo(rule, caller)
	}
	if _, isNamed := r.callerOf(rule); !ok && !isNamed {
		return nil
	}
	sender, _ := r.callerBy("ip", false)
	return r.standInCharges(rule, sender, r.keyOf(rule))
}

// chargeTo returns the charge of a rule to a caller.
func (r evaluation) chargeTo(rule *Rule, caller Caller) []charge {
	c := charge{rule: rule, caller: caller, limits: rule.Limits, blocked: rule.Blocked, billingDay: r.billingDay(rule)}
	if override := r.overrideFor(rule, caller); override != nil {
		if len(override.Limits) == 0 {
			return []charge{{rule: rule, caller: caller, unlimited: true}}
		}
		c.limits, c.blocked = overriddenInFile(rule.ownLimits(), override.Limits), false
	} else if rule.Quota != nil {
		limit := r.quotaOf(rule.Quota)
		if without := r.withoutSpoofed().quotaOf(rule.Quota); without.Count < limit.Count {
			limit = without
		}
		c.limits, c.blocked = []Limit{limit}, limit.Count == 0
	}
	if rule.Fair != nil {
		c.tenant, c.weight = r.tenantOf(rule.Fair)
	}
	asSent, isBounded := r.costOf(rule)
	without, isBoundedWithout := r.withoutSpoofed().costOf(rule)
	c.cost = max(asSent, without)
	if !isBounded || !isBoundedWithout {
		c.cost = max(rule.Cost.Default, 1)
		countsHits := slices.ContainsFunc(c.limits, func(l Limit) bool { return l.Unit == Hits })
		if countsHits && !c.blocked && !rule.Shadow && (r.isInShadow == nil || !r.isInShadow(rule)) {
			return []charge{{rule: rule, caller: c.caller, blocked: true, isRefusal: true}}
		}
	}
	c.mayHaveGuess = len(r.request.Query)+len(r.request.JSON)+len(r.request.Form) > 0 || r.request.MalformedJSON
	c.isPriceSpelled = rule.Cost != nil && len(rule.Cost.ByPattern) > 0 && c.cost > r.costAsSent(rule.Cost.ByPattern)
	for _, limit := range c.limits {
		if limit.Unit == Distinct {
			c.value = r.attribute(limit.Of).inKey()
		}
	}
	return []charge{c}
}

func (rule *Rule) ownLimits() []Limit {
	if rule.Quota != nil {
		return []Limit{rule.Quota.Else}
	}
	return rule.Limits
}

// callerOf returns the first alternative of the key whose attributes are all present. If there is
// none, it returns the first that lacks only unclear ones.
func (r evaluation) callerOf(rule *Rule) (Caller, bool) {
	if len(rule.Key) == 0 && len(rule.Descriptor) > 0 {
		return r.descriptorKey(rule), true
	}
	for _, acceptUnclear := range []bool{false, true} {
		for _, alternative := range r.keyOf(rule) {
			if caller, ok := r.callerBy(alternative, acceptUnclear); ok {
				return caller, true
			}
		}
	}
	return nil, false
}

func (r evaluation) keyOf(rule *Rule) Key {
	if len(rule.Key) == 0 {
		return r.policy.Key
	}
	return rule.Key
}

func (r evaluation) callerBy(alternative string, acceptUnclear bool) (Caller, bool) {
	if alternative == Everyone {
		return nil, true
	}
	var caller Caller
	for name := range strings.SplitSeq(alternative, "+") {
		v := r.attribute(name)
		if v.isAbsent() && r.lacksIgnoredHeader(name) {
			v.unreadable = true
		}
		if v.isAbsent() || (v.isUnclear() && !acceptUnclear) {
			return nil, false
		}
		caller = append(caller, Field{name, v.inKey()})
	}
	return caller, true
}

// unclearText stands for an unclear value in a key.
const unclearText = "?"

func (v value) inKey() string {
	if v.isUnclear() {
		return unclearText
	}
	return v.text()
}

// overrideFor returns the most specific override in the file that names the caller.
func (r evaluation) overrideFor(rule *Rule, caller Caller) *Override {
	var best *Override
	for i := range rule.Overrides {
		o := &rule.Overrides[i]
		text := Fields(caller).Get(o.Attribute)
		hasExpired := !o.Until.IsZero() && !r.now.Before(o.Until)
		isNamed := matchesValue(o.Value, text) != o.Not
		if text == unclearText {
			isNamed = r.mustHold(Condition{Attribute: o.Attribute, Values: []string{o.Value}, Not: o.Not})
		}
		if hasExpired || text == "" || !isNamed {
			continue
		}
		if r.isSpoofableKey(o.Attribute) {
			continue
		}
		if best == nil || specificity(o.Value) > specificity(best.Value) {
			best = o
		}
	}
	return best
}

// specificity ranks an exact value above a network or a wildcard.
func specificity(value string) int {
	if strings.ContainsAny(value, "*/") {
		return 0
	}
	return 1
}

func (r evaluation) quotaOf(q *Quota) Limit {
	count, err := strconv.ParseInt(r.attribute(q.From).text(), 10, 64)
	if err != nil {
		return q.Else
	}
	limit := q.AtMost
	limit.Count = min(count, limit.Count)
	return limit
}

// costOf returns the cost of the request. isBounded is false if that is unreadable, and has no max.
func (r evaluation) costOf(rule *Rule) (hits int64, isBounded bool) {
	cost := rule.Cost
	switch {
	case cost == nil:
		return 1, true
	case cost.Hits > 0:
		return cost.Hits, true
	case len(cost.ByPattern) > 0:
		return r.costByPattern(cost.ByPattern), true
	}
	var v value
	if cost.From != nil {
		v = r.read(*cost.From)
	}
	hits, err := strconv.ParseInt(v.text(), 10, 64)
	switch {
	case v.isAbsent() || (err == nil && hits == 0):
		return max(cost.Default, 1), true
	case err != nil:
		return cost.Max, cost.Max > 0
	case cost.Max > 0:
		return min(hits, cost.Max), true
	}
	return hits, true
}

func (r evaluation) costByPattern(entries []PatternCost) int64 {
	highest := int64(1)
	for _, method := range r.allMethods() {
		hasOwnPrice := slices.ContainsFunc(entries, func(entry PatternCost) bool {
			_, ok := r.matches(entry.Pattern, method)
			return ok && !strings.HasSuffix(entry.Pattern.Path, "/") && !strings.HasSuffix(entry.Pattern.Path, "}")
		})
		matches := r.matchesSpelling
		if hasOwnPrice {
			matches = r.matches
		}
		for _, entry := range entries {
			if _, ok := matches(entry.Pattern, method); ok {
				highest = max(highest, entry.Hits)
			}
		}
	}
	return highest
}
