package command

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport/diagnosis/sentrules"
)

// A program's rule may have several sets of limits, and a counter does not store its COUNT. This file finds out
// which set applies to a caller.

// variantsFor leaves out each variant whose counters have recently decided for the caller under another COUNT.
// A variant that has appeared since then stays, because a deploy may have brought it.
func variantsFor(readings []subject, programs []adminapi.Program) (list []adminapi.Program) {
	hasDecided := func(p adminapi.Program) bool {
		return slices.ContainsFunc(readings, func(r subject) bool { return !r.Group && r.wasDecidedBy(p) })
	}
	for variants := range sentrules.ByRule(programs) {
		if isOfKeyPrefix(variants[0]) { // findPrefixedLimits gives it all that the caller has used
			variants = variants[:1]
		}
		own := slices.IndexFunc(variants, hasDecided)
		for i, p := range variants {
			if own < 0 || i == own || p.FirstUsed >= variants[own].LastUsed || p.Counters() != variants[own].Counters() {
				list = append(list, p)
			}
		}
	}
	return list
}

// wasDecidedBy reports whether the subject's latest decision under a rule has had one of these limits.
func (s *subject) wasDecidedBy(p adminapi.Program) bool {
	return slices.ContainsFunc(s.reached, func(e usage.Entry) bool {
		isOfRule := e.Policy == p.Policy && e.Rule.Rule == p.Rule
		return isOfRule && slices.ContainsFunc(p.ParseLimits(), func(l bucket.Limit) bool { return l.Max() == e.Limit })
	})
}

// isOnlyInSomeVariants reports whether the subject's next check under a rule may lack one of its limits.
func (s *subject) isOnlyInSomeVariants(l *node.LimitState) bool {
	has, lacks := false, false
	amounts := overrides.AmountPatternOf(l.Rule)
	for _, p := range s.programs {
		if p.Policy == l.Policy && (p.Rule == l.Rule || amounts.Matches(p.Rule)) {
			isIn := slices.Contains(p.Limits, l.Limit)
			has, lacks = has || isIn, lacks || !isIn
		}
	}
	return has && lacks
}
