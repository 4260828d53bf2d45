package model

import (
	"slices"
	"strings"
)

// descriptorRule returns the rule for the descriptor that is being read, or nil. It selects entry
// by entry, without backtracking: an exact value, then a wildcard, then a bare name.
func (r evaluation) descriptorRule() *Rule {
	var candidates []*Rule
	for i := range r.policy.Rules {
		if rule := &r.policy.Rules[i]; len(rule.Descriptor) > 0 {
			candidates = append(candidates, rule)
		}
	}
	for depth, entry := range r.descriptor {
		best := 0
		for _, rule := range candidates {
			best = max(best, precedence(rule, depth, entry))
		}
		candidates = slices.DeleteFunc(candidates, func(rule *Rule) bool {
			return best == 0 || precedence(rule, depth, entry) < best
		})
	}
	for _, rule := range candidates {
		if len(rule.Descriptor) == len(r.descriptor) && r.mayApply(rule) {
			return rule
		}
	}
	return nil
}

// precedence ranks how a rule matches one entry of a descriptor. 0 is no match.
func precedence(rule *Rule, depth int, entry Field) int {
	if depth >= len(rule.Descriptor) || rule.Descriptor[depth].Name != entry.Name {
		return 0
	}
	switch wanted := rule.Descriptor[depth].Value; {
	case wanted == "":
		return 1
	case wanted == entry.Value:
		return 3
	case matchesValue(wanted, entry.Value):
		return 2
	}
	return 0
}

// descriptorKey returns the key of a descriptor rule that sets none.
func (r evaluation) descriptorKey(rule *Rule) Caller {
	key := Caller(slices.Clone(r.descriptor))
	for i, entry := range rule.Descriptor {
		if entry.Together {
			key[i].Value = entry.Value
		}
	}
	return key
}

// A Caller is a key with its values. The key `everyone` has no fields.
type Caller Fields

// String returns the key as commands take it.
func (c Caller) String() string {
	if len(c) == 0 {
		return Everyone
	}
	var parts []string
	for _, f := range c {
		if strings.ContainsAny(f.Value, ",=") {
			f.Value = `"` + f.Value + `"`
		}
		parts = append(parts, f.Name+"="+f.Value)
	}
	return strings.Join(parts, ",")
}
