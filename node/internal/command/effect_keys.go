package command

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// This file has the part of an Effect that no check can show: the requests that a key does not reach.

// secretInCodeHint says that a secret which a table lists is not looked for in limits in code, or returns "".
func (s *subject) secretInCodeHint(o *request) string {
	if !s.Listed || !s.hasLimitsInCode() || !o.isForAllRules() {
		return ""
	}
	return "this leaves out limits in code: if a key function returns this secret, specify key=VALUE"
}

// keyNotes says what the key of a change leaves out.
func (st *State) keyNotes(c *change) []string {
	s, o := c.subject, c.request
	notes := []string{st.spellingHint(s), s.patternHint(), st.secretWildcardHint(s, o), s.storeHint(), st.bareValueHint(s, o)}
	if !c.sets(overrides.Block) {
		notes = append(notes, s.secretInCodeHint(o))
	}
	if len(c.requested) == 0 {
		return notes
	}
	r := &c.requested[0]
	if r.Kind == overrides.Block {
		return append(notes, st.blockScopeNote(r, s), s.codeKeyHint())
	}
	if lifted := s.unlimited(r.Policy, r.Rule); lifted != "" {
		notes = append(notes, fmt.Sprintf("no effect on rule %s: its policy makes this key unlimited", lifted))
	}
	isSelectedInCode := func(p adminapi.Program) bool { return p.Policy == codekey.Policy && o.matchesRule(p.Policy, p.Rule) }
	if c.leavesOutCode() && slices.ContainsFunc(s.programs, isSelectedInCode) {
		notes = append(notes, "this leaves out the limit in code with that name: for it, specify the rule code/"+o.Rule)
	}
	hasDirect := s.isSeenDirectly() || slices.ContainsFunc(c.probes, func(p probe) bool { return p.isCertain && p.isDirect() })
	if hasDirect && o.isForAllRules() && !o.allowsDirect(s) {
		notes = append(notes, "direct checks with this key keep their own limits: add --direct for those")
	}
	if o.Policy != overrides.DirectPolicy {
		notes = append(notes, s.codeKeyHint())
	}
	notes = append(notes, s.afterAddressNote(r), st.awaitedRuleNote(r, s.programs), st.lastCheckNote(r, s))
	return slices.Concat(notes, st.narrowerNotes(s, o), s.widerNotes(r))
}

// leftoverNote says that the removal of user=42 leaves the other records of the bare value 42, or returns "".
// The record for limits in code shows that a bare value has set them.
func (st *State) leftoverNote(c *change) string {
	removed := st.activeLike(&c.requested[0])
	if removed == nil || c.request.IfStamp != 0 || !policy.HasAttribute(c.subject.text) {
		return ""
	}
	_, value, _ := strings.Cut(c.subject.text, "=")
	key := readingInCode(value).Keys[0]
	for _, r := range slices.Concat(st.Store.OfKey(key), st.Store.OfKey(st.concealed(key))) {
		if r.Kind == removed.Kind && isSameChange(r.Top(), removed.Top()) && !hasIdentity(c.requested, &r) {
			return fmt.Sprintf("the same %s stays for %s and any other key with that value: to remove all, specify the value without NAME=", r.Kind, r.Key)
		}
	}
	return ""
}

// spellingHint suggests a known caller whose key differs only in case, or returns "".
func (st *State) spellingHint(s *subject) string {
	if len(s.reached) > 0 {
		return ""
	}
	meant := cmp.Or(st.listedInOtherCase(s.text), s.similar)
	if meant == "" || slices.ContainsFunc(s.Keys, func(key string) bool { return st.listedKey(key) == key }) {
		return ""
	}
	return "keys are case-sensitive: did you mean " + meant + "?"
}

// codeKeyHint says that limits in code never have a key such as user=44, or returns "".
func (s *subject) codeKeyHint() string {
	if !s.hasLimitsInCode() || s.ofPolicy || len(s.reached) > 0 || slices.ContainsFunc(s.Keys, codekey.Is) {
		return ""
	}
	_, value, _ := strings.Cut(s.text, "=")
	return fmt.Sprintf("limits in code have no attributes: for those, specify key=%s, or key=%s if your key function returns all of that", value, s.text)
}

// bareValueHint says that a bare value reaches no caller of a policy, or returns "".
func (st *State) bareValueHint(s *subject, o *request) string {
	if s.place == anywhere || policy.HasAttribute(s.text) || len(s.reached) > 0 || o.Policy == overrides.DirectPolicy || o.Policy == codekey.Policy {
		return ""
	}
	for _, p := range st.foreignPrograms(s) {
		if p.Policy != codekey.Policy && !isOfKeyPrefix(p) {
			return fmt.Sprintf("this leaves out policy %q, which only middleware loads: for its callers, specify NAME=VALUE", p.Policy)
		}
	}
	if st.ruleCount() > 0 && len(s.attributes()) == 0 && len(s.spared) == 0 {
		return "this leaves out the policies, because no attribute that is a key by itself can have this value: for their callers, specify NAME=VALUE"
	}
	return ""
}

func (s *subject) hasLimitsInCode() bool {
	return slices.ContainsFunc(s.programs, func(p adminapi.Program) bool { return p.Policy == codekey.Policy })
}

func (st *State) secretWildcardHint(s *subject, o *request) string {
	if !s.Group || o.Policy == overrides.DirectPolicy {
		return ""
	}
	for _, n := range st.Callers(s.text) {
		if n.Secret {
			return "this leaves out the secret attribute " + n.Attribute + ", which no wildcard can match"
		}
	}
	return ""
}

// storeHint says where the store of a library does not know the caller exactly, or returns "".
func (s *subject) storeHint() string {
	for _, e := range s.reached {
		if _, isWide := codekey.WideNetwork([]byte(e.Key)); isWide && !s.Group && !slices.Contains(s.Keys, e.Key) {
			return fmt.Sprintf("rule %q knows only the network, so this applies to all of %s there", e.Rule.Rule, e.Key)
		}
	}
	hasCallerInName := func(p adminapi.Program) bool {
		route, isOfStore := codekey.Route(p.Rule)
		return isOfStore && strings.HasPrefix(route, strings.TrimPrefix(valueInCode(s.text), "ip=")+"/")
	}
	if len(s.reached) == 0 && slices.ContainsFunc(s.programs, hasCallerInName) {
		return "this misses the rules of Python's limits that have this value in their names: if the Limiter has a key_prefix, give its storage the same one"
	}
	isOfPython := func(p adminapi.Program) bool { return codekey.Rejoined(p.Rule, "") != nil }
	if len(s.reached) == 0 && s.hasReading(inCode) && strings.Contains(s.text, "/") && slices.ContainsFunc(s.programs, isOfPython) {
		return "with a key_prefix or a very long name, Python's limits hides what follows a slash: compare with the key in stint top"
	}
	return ""
}

// awaitedRuleNote says that a record names a rule that no node knows, or returns "".
func (st *State) awaitedRuleNote(r *overrides.Record, programs []adminapi.Program) string {
	scope := request{Policy: r.Policy, Rule: r.Rule}
	isOfProgram := slices.ContainsFunc(programs, func(p adminapi.Program) bool { return scope.matchesRule(p.Policy, p.Rule) })
	if r.Rule == "" || r.Rule == transport.Inline || isOfProgram || hasScopeOf(st.Policies, r) {
		return ""
	}
	text := fmt.Sprintf("no node knows a rule %q yet, so this applies only once a limit in code has that name", r.Rule)
	if known := firstDistinct(programs, func(p adminapi.Program) string { return strconv.Quote(p.Rule) }); len(known) > 0 {
		text += ". The known ones are " + strings.Join(known, ", ")
	}
	return text
}

// blockScopeNote says which requests a block denies if no rule shows that, or returns "".
func (st *State) blockScopeNote(r *overrides.Record, s *subject) string {
	_, isAddress := caller.Address([]byte(r.Key))
	switch {
	case isAddress && s.hasLimitsInCode():
		return "limits in code that count by `key` send no address, so this block misses their requests: " +
			"block the key too, or add a limit without `key` to the whole application"
	case len(s.Own) > 0 || len(s.reached) > 0 || st.ruleCount() == 0:
		return ""
	case s.place == inCode && s.hasLimitsInCode():
		return "this applies to each limit in code whose key function returns that value"
	case isAddress:
		return "no rule counts by IP address, so the affected callers are unknown. Every request from there is denied"
	case s.isUncounted():
		return "no rule counts by this key, so the affected callers are unknown. Every request that has it is denied"
	}
	return fmt.Sprintf("no rule counts by the key %q%s: only checks that specify this key are denied", r.Key, s.otherKeys())
}

// narrowerRules returns the rules that count a subject by more attributes than it has.
func (st *State) narrowerRules(s *subject) (list []inspect.NarrowerRule) {
	for _, p := range st.Policies {
		list = append(list, inspect.NarrowerRules(p, s.Keys[0], st.Now())...)
	}
	return list
}

// narrowerNotes names the rules that a change leaves out because they need more of the key.
func (st *State) narrowerNotes(s *subject, o *request) []string {
	return firstDistinct(st.narrowerRules(s), func(r inspect.NarrowerRule) string {
		if !o.matchesRule(r.Policy, r.Rule) {
			return ""
		}
		return fmt.Sprintf("rule %q still applies as before, because it counts by %s: for that rule, specify %s,%s=VALUE, with * for any value",
			r.Rule, r.Key, s.Keys[0], strings.Join(r.Needs, "=VALUE,"))
	})
}

// widerNotes names the rules that count an unlimited caller together with others.
func (s *subject) widerNotes(r *overrides.Record) []string {
	scope := request{Policy: r.Policy, Rule: r.Rule}
	return firstDistinct(slices.Concat(s.Derived, s.Others), func(c transport.Check) string {
		l := &c.Limits[0]
		canDeny := scope.matchesLimit(l) && !l.Shadow
		if !canDeny || !r.IsUnlimited() || s.Group {
			return ""
		}
		return fmt.Sprintf("rule %q still applies, because it counts by %s", l.Rule, c.Key)
	})
}

// afterAddressNote names the rules that count by an override's key only without an address, or returns "".
func (s *subject) afterAddressNote(r *overrides.Record) string {
	scope := request{Policy: r.Policy, Rule: r.Rule}
	rules := firstDistinct(s.Own, func(c transport.Check) string {
		if !scope.matchesLimit(&c.Limits[0]) || !s.Terms.Of(&c).AfterAddress {
			return ""
		}
		return strconv.Quote(c.Limits[0].Rule)
	})
	if r.Kind != overrides.Override || r.Removed || len(rules) == 0 {
		return ""
	}
	return fmt.Sprintf("no effect on HTTP requests under rule %s: its key lists the address first, and every such request has one. "+
		"Only a check without ip gets this override. Override the address, or reorder the key", strings.Join(rules, " and "))
}

// patternHint returns a correction if the text looks like a pattern in another syntax. It returns
// "" if it does not, or if a caller has exactly this name.
func (s *subject) patternHint() string {
	text := s.text
	m := caller.FindForeignSyntax(text[strings.IndexByte(text, '=')+1:])
	if m == nil || len(s.reached) > 0 || strings.Contains(text, `="`) {
		return ""
	}
	name, _, named := strings.Cut(text, "=")
	if named {
		name += "="
	} else {
		name = ""
	}
	repair := "specify each caller separately, or use a wildcard: " + name + "corp-*"
	if len(m.Values) > 0 && !m.Not {
		repair = "to match several callers, specify each separately: " + name + strings.Join(m.Values, ", "+name)
	}
	return fmt.Sprintf("this matches a single caller whose name contains %s; %s", m.Mark, repair)
}
