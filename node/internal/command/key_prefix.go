package command

import (
	"slices"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// A client with key_prefix=shop sends its direct checks under the program's rule (direct)/shop. Unlike other
// rules, that one has different limits for each key.

func isOfKeyPrefix(p adminapi.Program) bool { return p.Policy == overrides.DirectPolicy }

func isKeyPrefix(rule string, programs []adminapi.Program) bool {
	return slices.ContainsFunc(programs, func(p adminapi.Program) bool { return isOfKeyPrefix(p) && p.Rule == rule })
}

// storeSpelling lets shop:v/5/1/hour name the rule "shop v/5/1/hour". The storage for Python's limits writes a
// key_prefix with a space, and its counters are stored under that name.
func storeSpelling(rule string, programs []adminapi.Program) string {
	isKnown := func(rule string) bool {
		return slices.ContainsFunc(programs, func(p adminapi.Program) bool { return p.Policy == codekey.Policy && isSameRule(rule, p.Rule) })
	}
	for at, c := range rule {
		if c != ':' {
			continue
		}
		if spaced := rule[:at] + " " + rule[at+1:]; isKnown(spaced) && !isKnown(rule) {
			return spaced
		}
	}
	return rule
}

// prefixedChecks returns a check with the subject's key under each prefix that a request selects.
func (s *subject) prefixedChecks(o *request) (checks []transport.Check) {
	for _, p := range s.programs {
		if isOfKeyPrefix(p) && o.matchesRule(p.Policy, p.Rule) {
			checks = append(checks, transport.Check{Key: caller.AppendOfRule(nil, p.Policy, p.Rule, []byte(s.text))})
		}
	}
	return checks
}

func (s *subject) prefixedKeys() (keys []string) {
	for _, c := range s.prefixedChecks(&request{}) {
		keys = append(keys, string(c.Key))
	}
	return keys
}

func (s *subject) prefixedProbes(o *request) []probe {
	return slices.DeleteFunc(s.programProbes(o), func(p probe) bool { return p.check.Limits[0].Policy != overrides.DirectPolicy })
}

// findPrefixedLimits gives each such rule the limits under which the subject has hits. If there are none, the
// rule keeps those of its latest check.
func (st *State) findPrefixedLimits(s *subject) {
	for i, p := range s.programs { // the readings share this slice
		if !isOfKeyPrefix(p) {
			continue
		}
		if limits := st.limitsWithHits(s, p.Rule); len(limits) > 0 {
			s.programs[i].Limits = limits
		}
	}
}

// limitsWithHits returns one limit for each counter. A counter does not store its COUNT, so the subject's usage
// chooses among the limits that share it.
func (st *State) limitsWithHits(s *subject, prefix string) (texts []string) {
	var peeks []transport.Check
	for _, key := range s.sentKeys() {
		whole := caller.AppendOfRule(nil, overrides.DirectPolicy, prefix, []byte(key))
		for i := range s.sent {
			if overrides.IsDirect(&s.sent[i]) {
				peeks = append(peeks, transport.Check{Key: whole, Limits: s.sent[i : i+1]})
			}
		}
	}
	positions := map[uint64]int{} // in texts, by scope
	for _, peek := range st.withHits(peeks) {
		l := &peek.Limits[0]
		hasDecided := func(e usage.Entry) bool { return e.Rule.Rule == prefix && e.Limit == l.Max() }
		if at, isKnown := positions[l.Scope]; !isKnown {
			positions[l.Scope] = len(texts)
			texts = append(texts, l.Text)
		} else if slices.ContainsFunc(s.reached, hasDecided) {
			texts[at] = l.Text
		}
	}
	return texts
}
