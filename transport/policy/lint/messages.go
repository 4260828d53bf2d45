package lint

import (
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

func (f *File) checkMessageRules() {
	for _, r := range f.Policy.Rules {
		if r.CountsMessages() {
			f.checkMessageRule(r)
		}
	}
}

// checkMessageRule warns about the parts of a rule with `per: message` that no message has.
func (f *File) checkMessageRule(r *spec.Rule) {
	name := yamlfile.Quote(r.Name)
	for i := range r.Patterns {
		methods := r.Patterns[i].Methods
		if len(methods) > 0 && !slices.Contains(methods, http.MethodGet) && !slices.Contains(methods, http.MethodPost) {
			f.At(yamlfile.Warning, r.At.Match[i], "remove the method", "match %s selects no messages: a WebSocket opens with GET, and a gRPC stream with POST",
				yamlfile.Quote(r.Patterns[i].Text))
		}
	}
	for a := range f.Callers.Attributes {
		if !f.Callers.IsOnlyOfBody(a) {
			continue
		}
		attribute := f.Callers.Attributes[a].Name
		if r.Condition(a) != nil || slices.Contains(r.Distinct.Parts, a) || (r.Quota != nil && r.Quota.From == a) {
			f.At(yamlfile.Warning, r.At.Name, "", "under rule %s, %s is always absent: %s", name, attribute, spec.UnreadPayloads)
		} else if r.KeyWith(a) >= 0 {
			f.At(yamlfile.Warning, r.At.Name, "give the rule a key of its own", "rule %s skips the key %s: %s", name, attribute, spec.UnreadPayloads)
		}
	}
}
