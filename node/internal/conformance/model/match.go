package model

import (
	"path"
	"slices"
	"strings"
)

// methods returns the request's own method, and those that its headers and its query name.
func (r evaluation) methods() []string {
	methods := []string{r.request.Method}
	if r.policy.NoMethodOverride || r.request.Method != "POST" {
		return methods
	}
	for _, override := range []string{r.request.Headers.Get(MethodOverrideHeader), r.request.Query.Get(MethodOverrideParameter)} {
		if override != "" && !slices.Contains(methods, override) {
			methods = append(methods, override)
		}
	}
	return methods
}

// matches reports whether a pattern selects the request as it was sent, and returns the values of its wildcards.
func (r evaluation) matches(p Pattern, method string) (Fields, bool) {
	return r.matchesPath(p, method, r.request.Path, r.policy.IgnoreCase)
}

func (r evaluation) matchesPath(p Pattern, method, sentPath string, ignoreCase bool) (Fields, bool) {
	isHeadOfGet := p.Method == "GET" && method == "HEAD"
	if !r.isHTTP() || (p.Method != "" && p.Method != method && !isHeadOfGet) {
		return nil, false
	}
	if p.Host != "" && p.Host != r.request.Host {
		return nil, false
	}
	wanted := strings.Split(strings.TrimPrefix(p.Path, "/"), "/")
	sent := strings.Split(strings.TrimPrefix(sentPath, "/"), "/")
	var wildcards Fields
	for i, segment := range wanted {
		isSubtree := segment == "" && i == len(wanted)-1
		switch {
		case i >= len(sent):
			return nil, false
		case isSubtree:
			return wildcards, true
		case strings.HasPrefix(segment, "{") && sent[i] != "":
			wildcards = append(wildcards, Field{strings.Trim(segment, "{}"), sent[i]})
		case segment == sent[i]:
		case ignoreCase && strings.EqualFold(segment, sent[i]):
		default:
			return nil, false
		}
	}
	rest := sent[len(wanted):]
	return wildcards, len(rest) == 0 || slices.Equal(rest, []string{""})
}

// matchesValue reports whether a value in a condition, an override or a command matches text.
func matchesValue(wanted, text string) bool {
	if wanted == Absent || text == "" {
		return wanted == Absent && text == ""
	}
	if network, caller := networkOf(wanted), networkOf(text); network.IsValid() && caller.IsValid() {
		return network.Overlaps(caller)
	}
	// The wildcard matches any text, whereas that of path.Match stops at a slash.
	hideSlashes := strings.NewReplacer("/", "\x00").Replace
	matched, _ := path.Match(hideSlashes(wanted), hideSlashes(text))
	return matched
}

func (c Condition) holdsFor(text string) bool {
	named := slices.ContainsFunc(c.Values, func(wanted string) bool { return matchesValue(wanted, text) })
	return named != c.Not
}

// mayHold is the test for `when`: an unclear value satisfies it.
func (r evaluation) mayHold(c Condition) bool {
	return r.mayHoldAsSent(c) || r.withoutSpoofed().mayHoldAsSent(c)
}

func (r evaluation) mayHoldAsSent(c Condition) bool {
	v := r.attribute(c.Attribute)
	if v.isAbsent() {
		return c.holdsFor("")
	}
	if len(v.items) > 0 {
		return c.holdsForList(v.items)
	}
	return v.unreadable || slices.ContainsFunc(v.texts, c.holdsFor)
}

// mustHold is the test for `exempt`: every value has to satisfy it.
func (r evaluation) mustHold(c Condition) bool {
	c.Not = !c.Not
	return !r.mayHold(c)
}

// mayApply reports whether a rule's `when` may hold.
func (r evaluation) mayApply(rule *Rule) bool {
	if rule.WhenCEL != "" {
		evaluate := Expressions[rule.WhenCEL]
		return evaluate(r).text() != "false" || evaluate(r.withoutSpoofed()).text() != "false"
	}
	return !slices.ContainsFunc(rule.When, func(c Condition) bool { return !r.mayHold(c) })
}

// mustApply reports whether a rule's `when` holds whatever an unclear value is.
func (r evaluation) mustApply(rule *Rule) bool {
	if rule.WhenCEL != "" {
		evaluate := Expressions[rule.WhenCEL]
		return evaluate(r).text() == "true" && evaluate(r.withoutSpoofed()).text() == "true"
	}
	return !slices.ContainsFunc(rule.When, func(c Condition) bool { return !r.mustHold(c) })
}

// selectedBy reports whether a rule's patterns select the request under a method. It returns the
// evaluation with the wildcards of the first pattern that does.
func (r evaluation) selectedBy(rule *Rule, method string) (evaluation, bool) {
	r.method = method
	for _, pattern := range rule.Match {
		if wildcards, ok := r.matches(pattern, method); ok {
			r.wildcards = wildcards
			return r, true
		}
	}
	return r, len(rule.Match) == 0
}

func (r evaluation) isExemptAs(exemptions []Exemption, method string) bool {
	return slices.ContainsFunc(exemptions, func(e Exemption) bool {
		if e.Condition != nil {
			return r.mustHold(*e.Condition)
		}
		_, ok := r.matches(*e.Pattern, method)
		return ok
	})
}
