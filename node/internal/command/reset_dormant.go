package command

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// dormantCounters returns peeks at the counters with hits that decide nothing now, but would again: a rule's own
// under an override, and those of overrides that have ended or lie beneath another. active has those in use.
func (st *State) dormantCounters(s *subject, o *request, active []transport.Check) []transport.Check {
	kinds := st.Store.CounterKinds()
	if len(kinds) == 0 && s.Group && len(s.programs) == 0 {
		return nil
	}
	type counter struct {
		key   string
		scope uint64
	}
	isListed := map[counter]bool{}
	for _, c := range active {
		isListed[counter{string(c.Key), c.Limits[0].Scope}] = true
	}
	var peeks []transport.Check
	for _, rule := range s.checksWithoutOverrides(o, active) {
		limits := slices.Clone(rule.Limits)
		for i := range kinds {
			limits = append(limits, policy.Overridden(rule.Limits, kinds[i:i+1], false)...)
		}
		for i, l := range limits {
			if id := (counter{string(rule.Key), l.Scope}); !isListed[id] && l.Unit != bucket.Slots {
				isListed[id] = true
				peeks = append(peeks, transport.Check{Key: rule.Key, Limits: limits[i : i+1]})
			}
		}
	}
	return st.withHits(peeks)
}

// checksWithoutOverrides returns the keys of some peeks with the own limits of their rules, and the
// direct checks that a request selects.
func (s *subject) checksWithoutOverrides(o *request, peeks []transport.Check) (checks []transport.Check) {
	ofPrograms := map[usage.Rule][][]transport.Limit{}
	for _, p := range s.programs {
		rule := usage.Rule{Policy: p.Policy, Rule: p.Rule}
		ofPrograms[rule] = append(ofPrograms[rule], limitsOfProgram(p))
	}
	for _, c := range peeks {
		variants := ofPrograms[usage.Rule{Policy: c.Limits[0].Policy, Rule: c.Limits[0].Rule}]
		if own := s.Terms.Of(&c).Limits; len(own) > 0 {
			variants = [][]transport.Limit{own}
		}
		for _, own := range variants {
			if len(own) > 0 {
				checks = append(checks, transport.Check{Key: c.Key, Limits: own})
			}
		}
	}
	if !o.allowsDirect(s) || len(o.Limits) > 0 {
		return checks
	}
	for _, key := range s.sentKeys() {
		for _, l := range s.sent {
			if overrides.IsDirect(&l) {
				l.PolicyZone = l.TimeZone // an override keeps it
				checks = append(checks, transport.Check{Key: []byte(key), Limits: []transport.Limit{l}})
			}
		}
	}
	return checks
}
