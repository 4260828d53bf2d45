package inspect

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/table"
)

// A Difference is a part of a policy that a new version adds, removes or changes.
type Difference struct {
	Policy string `json:"policy"`
	// Part is a name such as "rule search" or "attribute user".
	Part   string `json:"part"`
	Change string `json:"change"` // added, removed or changed
	// Detail has the old and the new values, such as "100/1m by user -> 5/1m by user; cost: 1 -> 5". It may be "".
	Detail string `json:"detail,omitempty"`
}

// A Restart is a limit of a new version that continues no counter of the old one.
type Restart struct {
	Policy  string `json:"policy"`
	Rule    string `json:"rule"`
	Limit   string `json:"limit"`
	Because string `json:"because"`
}

type partName struct{ policy, part string }

// A part is equal to another if it means the same.
type part struct{ text, summary string }

func partsOf(policies []*policy.Policy) map[partName]part {
	parts := map[partName]part{}
	for _, p := range policies {
		for name, text := range p.SettingTexts() {
			parts[partName{p.Name, name}] = part{text: text}
		}
		for _, r := range p.Rules() {
			summary := cmp.Or(spec.LimitTexts(r.Limits), spec.Unlimited)
			var keys []string
			for _, key := range r.Keys {
				keys = append(keys, p.Identity().KeyText(key))
			}
			if len(keys) > 0 {
				summary += " by " + strings.Join(keys, " or ")
			}
			parts[partName{p.Name, "rule " + r.Name}] = part{p.RuleText(r), summary}
		}
	}
	return parts
}

func hasPolicy(policies []*policy.Policy, name string) bool {
	return slices.ContainsFunc(policies, func(p *policy.Policy) bool { return p.Name == name })
}

// Differences compares two sets of policies. Of a policy that only one set has, it lists the rules.
func Differences(before, after []*policy.Policy) (list []Difference) {
	old, next := partsOf(before), partsOf(after)
	oldFiles, nextFiles := documentsOf(before), documentsOf(after)
	all := maps.Clone(old)
	maps.Copy(all, next)
	for name, either := range all {
		was, existed := old[name]
		is, exists := next[name]
		isInBoth := hasPolicy(before, name.policy) && hasPolicy(after, name.policy)
		d := Difference{Policy: name.policy, Part: name.part, Change: "changed", Detail: either.summary}
		switch {
		case was == is, !isInBoth && either.summary == "":
			continue
		case !existed:
			d.Change = "added"
		case !exists:
			d.Change = "removed"
		default:
			d.Detail = describeChange(name.part, was, is, oldFiles[name.policy], nextFiles[name.policy])
		}
		list = append(list, d)
	}
	list = append(list, rowDifferences(before, after)...)
	slices.SortFunc(list, func(a, b Difference) int { return cmp.Or(cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Part, b.Part)) })
	return list
}

func rowDifferences(before, after []*policy.Policy) (list []Difference) {
	for _, was := range before {
		i := slices.IndexFunc(after, func(p *policy.Policy) bool { return p.Name == was.Name })
		if i < 0 {
			continue
		}
		for name, rows := range table.CompareRows(was.Tables(), after[i].Tables()) {
			if rows.Added+rows.Removed+rows.Changed == 0 {
				continue
			}
			detail := fmt.Sprintf("%d added, %d removed and %d changed rows", rows.Added, rows.Removed, rows.Changed)
			if rows.IsDoubtful {
				detail += ", which may differ only in how their secrets are stored"
			}
			list = append(list, Difference{Policy: was.Name, Part: "table " + name, Change: "changed", Detail: detail})
		}
	}
	return list
}

// A keyForm has all that decides how a rule writes the key of a caller.
type keyForm struct{ names, spelling string }

func keyFormsOf(p *policy.Policy, r *policy.Rule) (forms []keyForm) {
	for _, key := range r.Alternatives {
		form := keyForm{names: p.Identity().KeyText(key.Parts)}
		if key.Whole {
			form.names = r.DescriptorText()
		}
		for _, i := range key.Parts {
			a := &p.Identity().Attributes[i]
			form.spelling += fmt.Sprintln(a.Secret, a.Lower, a.Sizes)
		}
		forms = append(forms, form)
	}
	return forms
}

// Restarts returns the limits under which callers do not continue their count. A counter is identified by
// the scope of its limit and by the caller's key.
func Restarts(before, after []*policy.Policy) (list []Restart) {
	counted := map[uint64][]keyForm{}
	rules := map[partName]bool{}
	for _, p := range before {
		for _, r := range p.Rules() {
			rules[partName{p.Name, r.Name}] = true
			forms := keyFormsOf(p, r)
			for _, l := range r.AllLimits() {
				counted[l.Scope] = append(counted[l.Scope], forms...)
			}
		}
	}
	for _, p := range after {
		for _, r := range p.Rules() {
			forms := keyFormsOf(p, r)
			isListed := map[uint64]bool{}
			for _, l := range r.AllLimits() {
				because := whyNewCounter(counted[l.Scope], forms, rules[partName{p.Name, r.Name}])
				if because != "" && !l.IsBlock() && !isListed[l.Scope] {
					isListed[l.Scope] = true
					list = append(list, Restart{p.Name, r.Name, l.Text, because})
				}
			}
		}
	}
	return list
}

// whyNewCounter compares the keys that were counted in a limit's scope with those that will be. It returns ""
// if all callers keep their counters.
func whyNewCounter(was, is []keyForm, ruleExisted bool) string {
	switch {
	case len(was) == 0 && !ruleExisted:
		return "the rule is new or renamed"
	case len(was) == 0:
		return "the rule had no such window, algorithm or unit"
	}
	for _, form := range is {
		if !slices.Contains(was, form) {
			return "the key " + form.names + " is new or has changed"
		}
	}
	if len(is) > 0 && is[0] != was[0] {
		return "the rule now prefers the key " + is[0].names
	}
	return ""
}
