package command

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// maxExplained bounds the limits of one explanation, because each is a check. One policy can have
// as many.
const maxExplained = 16_000

// Explain says how a caller's next request would be decided. limits are those of its direct checks, if the
// operator has named any. Like isDirect, they say that the text is the key of such checks.
func (st *State) Explain(text string, limits []string, isDirect bool) (*adminapi.Explanation, error) {
	named, err := parseDirectLimits(limits)
	if err != nil {
		return nil, err
	}
	key := text
	body := adminapi.ChangeRequest{Key: text}
	if isDirect = isDirect || len(named) > 0; isDirect {
		body.Policy = overrides.DirectPolicy
	}
	_, s, unresolved := st.resolve(body)
	if _, isAmbiguous := errors.AsType[ambiguous](unresolved); isAmbiguous {
		return nil, unresolved
	}
	if former := st.formerCallers(s.text); !isDirect && len(former) > 0 {
		if keys := append(st.countedKeys(s), former...); len(keys) > 1 {
			return nil, ambiguous(fmt.Sprintf("%q is ambiguous: specify %s, or add --direct for direct checks", s.text, strings.Join(keys, " or ")))
		}
		return st.Explain(former[0], nil, false)
	}
	if isDirect && len(named) == 0 {
		s.keepDirectReading()
	} else if !isDirect {
		st.putCountedFirst(s)
	}
	s.keepBusiest(maxGroupExplained)
	sent := st.appendApplied(nil, []byte(text), named)
	if len(named) == 0 {
		key = s.shownKey()
		sent = st.sentPeeks(s)
	}
	hasDirectCounter := slices.ContainsFunc(sent, func(c transport.Check) bool { return overrides.IsDirect(&c.Limits[0]) })
	// A bare value with a direct counter is a key, although an attribute could have that value too.
	isDirectKey := hasDirectCounter && s.Attribute != "" && !s.Secret && len(named) == 0
	if isDirectKey && len(s.reached) == 0 {
		key = s.text
	}
	peeks := slices.Concat(sent, st.peeks(s), s.Others)
	if len(peeks) > maxExplained {
		peeks = peeks[:maxExplained]
	}
	for i := range peeks {
		terms := s.Terms.Of(&peeks[i])
		peeks[i].Hits, peeks[i].Value = terms.Cost, terms.Value
	}
	response := adminapi.Explanation{Explanation: st.ExplainPeeks([]byte(key), peeks), Caller: s.Keys[0], Row: s.Row}
	response.Rules = st.selectableRules(s, hasDirectCounter)
	if isDirectKey {
		response.Caller = s.text
	} else {
		response.Narrower = st.narrowerRules(s)
	}
	if s.Group {
		response.Holder = "" // each caller has one
	} else {
		st.addPause(&response, text, s.prefixedKeys())
	}
	for i := range response.Limits {
		l := &response.Limits[i]
		terms := s.Terms.Of(&transport.Check{
			Key:    []byte(cmp.Or(l.Key, key)),
			Limits: []transport.Limit{{Policy: l.Policy, Rule: l.Rule}},
		})
		l.Conditional, l.DependsOn = terms.Conditional, terms.DependsOn
		if len(named) == 0 && isOneOfSeveral(sent, cmp.Or(l.Key, key), l) {
			l.Conditional = true
		}
		if s.isOnlyInSomeVariants(l) {
			l.Conditional = true
		}
		if st.countsMessages(l.Policy, l.Rule) {
			l.Per = "message"
		}
		if withoutRule([]byte(l.Key)) == key { // a program's key has the name of its rule in front
			l.Key = ""
		} else {
			l.Key = withoutRule([]byte(l.Key))
		}
	}
	for _, k := range keysFor(append([]string{key, s.BlockedBy, s.text}, s.Keys...), peeks) {
		records, _ := st.Store.Find(k)
		for _, r := range records {
			same := func(o overrides.Record) bool {
				return o.Stamp == r.Stamp && o.Key == r.Key && o.Kind == r.Kind
			}
			if !slices.ContainsFunc(response.Operators, same) {
				response.Operators = append(response.Operators, r)
			}
		}
	}
	isBlocked := st.denyBlocked(&response, s)
	st.markShadows(&response, s.sent, isBlocked)
	st.addReasons(&response, s)
	m := NewMatcher(st.Store, st.Policies).WithPrograms(func() []adminapi.Program { return s.programs }, st.Now())
	for i := range response.Operators {
		response.Operators[i] = m.Listed(&response.Operators[i])
	}
	response.Denials = st.denialsOf(s)
	// A key by which no rule counts can be blocked, or be part of a rule's key.
	_, isUncounted := errors.AsType[uncounted](unresolved)
	if unresolved != nil && !isUncounted && !isDirect && len(sent) == 0 && !hasTraces(&response) {
		return nil, unresolved
	}
	return &response, nil
}

// putCountedFirst keeps an idle caller from being shown as a secret that no request has had.
func (st *State) putCountedFirst(s *subject) {
	if !s.Secret || !s.isBareValue() || len(s.reached) > 0 {
		return
	}
	if i := slices.IndexFunc(s.readings, func(r subject) bool { return st.wasCounted(r.Keys[0]) }); i > 0 {
		*s = mergeSubjects(slices.Concat(s.readings[i:i+1], s.readings[:i], s.readings[i+1:]))
	}
}

// hasTraces reports whether the nodes have stored something for exactly the key of an explanation.
func hasTraces(e *adminapi.Explanation) bool {
	isOfKey := func(r overrides.Record) bool { return r.Kind != overrides.Shadow && r.Key != "everyone" }
	return e.PausedMS > 0 || slices.ContainsFunc(e.Operators, isOfKey) || (e.Denials != nil && len(e.Denials.Callers) > 0)
}

// isOneOfSeveral reports whether the peeks have another limit for the same counter. See variantsOf.
func isOneOfSeveral(sent []transport.Check, key string, l *node.LimitState) bool {
	i := slices.IndexFunc(sent, func(c transport.Check) bool {
		return string(c.Key) == key && c.Limits[0].Rule == l.Rule && c.Limits[0].Text == l.Limit
	})
	return i >= 0 && slices.ContainsFunc(sent, func(c transport.Check) bool { return isSameCounter(&c, &sent[i]) && c.Limits[0].Text != l.Limit })
}

// selectableRules returns what an override or a reset of a subject can be restricted to.
func (st *State) selectableRules(s *subject, hasDirectCounter bool) (rules []usage.Rule) {
	for _, c := range s.Own {
		if l := &c.Limits[0]; l.Count > 0 {
			rules = append(rules, usage.Rule{Policy: l.Policy, Rule: l.Rule})
		}
	}
	for _, p := range st.foreignPrograms(s) {
		rules = append(rules, usage.Rule{Policy: p.Policy, Rule: p.Rule})
	}
	slices.SortFunc(rules, usage.Rule.Compare)
	if hasDirectCounter || s.isSeenDirectly() {
		rules = append(rules, usage.Rule{Policy: overrides.DirectPolicy})
	}
	return slices.Compact(rules)
}

func (st *State) countsMessages(policyName, rule string) bool {
	return slices.ContainsFunc(st.Policies, func(p *policy.Policy) bool {
		return p.Name == policyName && slices.Contains(inspect.MessageRules(p), rule)
	})
}

// shownKey returns the key that an explanation is about: the subject's own, unless only rules with
// another key count it.
func (s *subject) shownKey() string {
	if others := slices.Concat(s.Derived, s.Others); len(s.Own) == 0 && len(others) > 0 {
		return string(others[0].Key)
	}
	return s.Keys[0]
}

// withoutRule returns a key without the names of a program's rule, which may stand in front of it.
func withoutRule(key []byte) string {
	_, _, at := caller.CutRule(key)
	return string(key[at:])
}

// maxGroupExplained is how many callers of a group are explained: the busiest of the last minute.
const maxGroupExplained = 20

// denyBlocked marks the limits under which a block denies the caller, and reports for each whether one does.
func (st *State) denyBlocked(e *adminapi.Explanation, s *subject) (isBlocked []bool) {
	checks := make([]transport.Check, len(e.Limits))
	for i, l := range e.Limits {
		checks[i] = standIn(cmp.Or(l.Key, e.Key), l.Policy, l.Rule).check
		for _, r := range s.readings {
			if r.BlockedBy != "" && r.Terms.Of(&checks[i]).Rule != "" {
				checks[i].Address = []byte(r.BlockedBy) // as a policy marks the checks of a blocked request
			}
		}
	}
	for i, ruling := range st.Store.Rulings(checks, nil) {
		isBlocked = append(isBlocked, ruling.Block != nil)
		for _, r := range []*overrides.Record{ruling.Block, ruling.Override} {
			if r != nil && !hasIdentity(e.Operators, r) {
				e.Operators = append(e.Operators, r.At(st.Now()))
			}
		}
		if ruling.Block == nil {
			continue
		}
		l := &e.Limits[i]
		l.Allowed, l.Via = false, transport.ViaDeniedCache.String()
		l.Conditional, l.DependsOn, l.NewValue = false, "", false
		if ruling.Block.Expires > 0 {
			l.RetryMS = max(ruling.Block.Expires-st.Now().UnixMilli(), 1)
		}
	}
	return isBlocked
}

// addReasons adds what the policies and their tables say about a caller.
func (st *State) addReasons(e *adminapi.Explanation, s *subject) {
	e.Hint = cmp.Or(st.spellingHint(s), s.codeKeyHint())
	key := s.typedKey()
	var parts []overrides.Record
	if s.Group {
		parts = st.Store.Within(s.Keys[0])
	}
	for _, p := range st.Policies {
		e.Reasons = append(e.Reasons, inspect.Reasons(p, key, st.Now())...)
		for _, credential := range inspect.Credentials(p, key, st.Now()) {
			if _, block := st.Store.Find(credential); block != nil {
				parts = append(parts, block.At(st.Now()))
			}
		}
	}
	for _, r := range parts {
		if r.Kind == overrides.Block && !hasIdentity(e.Operators, &r) && !hasIdentity(e.PartlyBlocked, &r) {
			e.PartlyBlocked = append(e.PartlyBlocked, r)
		}
	}
}

// keysFor returns the non-empty keys, plus those of the peeks.
func keysFor(keys []string, peeks []transport.Check) []string {
	keys = slices.DeleteFunc(keys, func(key string) bool { return key == "" })
	for i := range peeks {
		if k := withoutRule(peeks[i].Key); k != "" && !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	return keys
}
