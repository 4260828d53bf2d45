package policy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file checks the windows and rules that the templates of responses select.

// checkTemplateLimits checks that every window or rule that a template refers to exists.
func (d *parser) checkTemplateLimits() {
	var windows []bucket.Window
	var rules, texts []string
	for _, r := range d.p.rules {
		limits := r.AllLimits()
		if len(limits) > 0 && !r.Shadow {
			rules = append(rules, r.Name)
		}
		for i := range limits {
			if w := limits[i].Window; !cost.IsConcurrencyLimit(limits[i]) && !slices.Contains(windows, w) {
				windows, texts = append(windows, w), append(texts, w.String())
			}
		}
	}
	for _, use := range d.responses.Uses {
		of, text := use.Of, use.In.Value[use.At:use.At+use.N]
		switch {
		// Either the limits are invalid and already reported, or the template selects none.
		case len(windows) == 0 || of == response.Deciding:
		case of.Rule != "" && !slices.ContainsFunc(rules, of.MatchesRule):
			hint := cmp.Or(yamlfile.DidYouMean(of.Rule, rules), "rules with limits: "+strings.Join(rules[:min(len(rules), 20)], ", "))
			msg := text + ": " + yamlfile.Quote(of.Rule) + " is neither a window nor a rule that can deny"
			d.Fault(use.In, "", yamlfile.Fault{At: use.At, N: use.N, Msg: msg, Hint: hint})
		case of.Rule == "" && !slices.Contains(windows, of.Window):
			hint := "windows in this policy: " + strings.Join(texts, ", ")
			d.Fault(use.In, "", yamlfile.Fault{At: use.At, N: use.N, Msg: text + ": no limit has this window", Hint: hint})
		case of.Rule == "":
			d.checkWindowNamedLikeRule(use, text, rules)
		}
	}
}

// checkWindowNamedLikeRule reports a `${limit/day}` that seems to select the rule `day`, but can report on another rule.
func (d *parser) checkWindowNamedLikeRule(use response.ValueUse, text string, rules []string) {
	_, name, _ := strings.Cut(strings.TrimSuffix(text, "}"), "/")
	if !slices.Contains(rules, name) {
		return
	}
	isSelected := func(l transport.Limit) bool { return use.Of.Matches(&l) }
	for _, r := range d.p.rules {
		if r.Name != name && !r.Shadow && slices.ContainsFunc(r.AllLimits(), isSelected) {
			msg := text + " selects a window and not the rule " + yamlfile.Quote(name) + ", so it can report on " + yamlfile.Quote(r.Name)
			hint := strings.TrimSuffix(text, "}") + "*} selects the rules whose names start with " + name
			d.Fault(use.In, "", yamlfile.Fault{Severity: yamlfile.Warning, At: use.At, N: use.N, Msg: msg, Hint: hint})
			return
		}
	}
}
