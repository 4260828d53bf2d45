package command

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
)

// A probe is a check that a caller may send, with the limits that one rule has without any operator's override.
type probe struct {
	check transport.Check
	// isCertain says that the rule is known to count the caller, with these limits. Other probes only show
	// which override or block would win.
	isCertain bool
	// isDerived says that the key only follows from the caller's, as a customer does from an API key.
	isDerived bool
	// isStandIn says that its limit is made up.
	isStandIn bool
	// isNarrow is overrides.Extent.IsNarrow for its limits. Only chooseExtent sets it.
	isNarrow bool
}

func (p *probe) isDirect() bool { return overrides.IsDirect(&p.check.Limits[0]) }

func checksOf(probes []probe) []transport.Check {
	checks := make([]transport.Check, len(probes))
	for i := range probes {
		checks[i] = probes[i].check
	}
	return checks
}

// standIn returns a probe for a rule whose limits are unknown. Without a policy, it is for a direct check.
func standIn(key, policy, rule string) probe {
	limit := transport.NewLimit(policy, rule, bucket.Limit{Count: 1, Window: bucket.MinWindow})
	if policy == codekey.Policy {
		limit.Origin = transport.FromCode
	}
	return probe{check: transport.Check{Key: []byte(key), Limits: []transport.Limit{limit}}, isStandIn: true}
}

// probesOf returns the checks that a subject may send under any rule. The key of a group stands for those
// of its callers that have no record of their own.
func (st *State) probesOf(s *subject, o *request) (list []probe) {
	for i := range s.readings {
		r := &s.readings[i]
		if r.place != inDirectChecks {
			list = slices.Concat(list, r.policyProbes(), r.programProbes(o), st.awaitedProbes(r, o))
		} else {
			list = append(list, r.prefixedProbes(o)...)
		}
		if r.BlockedBy != "" && !slices.Contains(r.Keys, r.BlockedBy) { // such as its plan, by which no rule needs to count
			blocked := standIn(r.BlockedBy, "any", "")
			blocked.isDerived = true
			list = append(list, blocked)
		}
	}
	direct := standIn(s.text, "", transport.Inline)
	if _, isAddress := caller.Address([]byte(s.Keys[0])); isAddress {
		direct.check.Key = []byte(s.Keys[0])
	}
	if limits := st.directLimitsOf(s); len(limits) > 0 {
		direct.check.Limits, direct.isCertain, direct.isStandIn = limits, true, false
	}
	return append(list, direct)
}

func (s *subject) policyProbes() (list []probe) {
	var previous policy.Terms
	for i, peek := range slices.Concat(s.Own, s.Derived) {
		terms := s.Terms.Of(&peek)
		isRepeat := terms.Policy == previous.Policy && terms.Rule == previous.Rule && terms.Key == previous.Key
		previous = terms
		isDerived := i >= len(s.Own)
		if isRepeat || len(terms.Limits) == 0 || (s.Group && isDerived) {
			continue
		}
		p := probe{check: transport.Check{Key: peek.Key, Limits: terms.Limits}, isCertain: !isDerived, isDerived: isDerived}
		if s.Group {
			p.check.Key = []byte(s.Keys[0])
		}
		list = append(list, p)
	}
	return list
}

func (s *subject) programProbes(o *request) (list []probe) {
	for _, p := range s.programs {
		for _, key := range s.keysInProgram(p) {
			isSeen := slices.ContainsFunc(s.reached, func(e usage.Entry) bool {
				return e.Policy == p.Policy && e.Rule.Rule == p.Rule && (s.Group || e.Key == key)
			})
			isOwnKey := slices.Contains(s.Keys, key)
			isNamed := o.Rule == p.Rule && isOwnKey && len(s.reached) == 0 && (p.Policy == codekey.Policy || s.place != inCode)
			_, isAddress := caller.Address([]byte(key))
			if check := checkOfProgram(p, key); len(check.Limits) > 0 && (isSeen || isOwnKey || !isAddress) {
				list = append(list, probe{check: check, isCertain: isSeen || isNamed})
			}
		}
	}
	return list
}

// awaitedProbes stands in for the rules of programs that have had no request yet: any one, the one in the
// request, and those for which the caller has overrides.
func (st *State) awaitedProbes(s *subject, o *request) (list []probe) {
	key := s.Keys[0]
	if len(s.Own) > 0 && !codekey.Is(key) {
		return nil
	}
	records, _ := st.Store.Find(key)
	for _, r := range append(records, overrides.Record{Policy: o.Policy, Rule: o.Rule}) {
		isForPolicy := r.Policy+r.Rule != "" && (r.OfPolicy || hasScopeOf(st.Policies, &r))
		if r.Policy != overrides.DirectPolicy && !isForPolicy {
			list = append(list, standIn(key, cmp.Or(r.Policy, codekey.Policy), r.Rule))
		}
	}
	return list
}

// probesOfRules returns a probe for each rule, and one for direct checks. They are for no caller in particular.
func (st *State) probesOfRules(programs []adminapi.Program) (list []probe) {
	const nobody = "\x00=" // no record matches it
	add := func(limits []transport.Limit) {
		if len(limits) > 0 && !limits[0].Shadow {
			list = append(list, probe{check: transport.Check{Key: []byte(nobody), Limits: limits}, isCertain: true})
		}
	}
	for _, p := range st.Policies {
		for _, rule := range p.Rules() {
			add(rule.Limits)
		}
	}
	for _, p := range programs {
		add(limitsOfProgram(p))
	}
	return append(list, standIn(nobody, "", transport.Inline))
}
