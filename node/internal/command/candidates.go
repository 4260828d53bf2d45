package command

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
)

// This file keeps a command to one of several candidates, such as user=42 and team=42 for the bare value 42.
// They are unrelated callers, so only the command itself may choose between them.

// candidates returns the readings under attributes. No caller has another's secret by chance, so those are left out.
func (s *subject) candidates() []subject {
	return slices.DeleteFunc(s.attributes(), func(r subject) bool { return r.Secret })
}

// chooseCandidate narrows a subject to the candidate that the rules of a request count. It returns an error if
// they count several.
func (s *subject) chooseCandidate(o *request) error {
	all := s.candidates()
	if len(all) < 2 || o.IfStamp != 0 { // a stamp names a stored record
		return nil
	}
	inScope := slices.DeleteFunc(slices.Clone(all), func(r subject) bool { return !r.isCountedInScope(o) })
	switch {
	case len(inScope) < 2:
		s.keepCandidates(all, inScope)
		s.spared = nil // the request could not have changed them
	case s.hasFormOfWholeKey() && len(withTraffic(all)) == 0:
		s.keepCandidates(all, nil)
	default:
		return severalAttributes(s.text, s.attributes())
	}
	return nil
}

// hasFormOfWholeKey reports whether a bare value is written like a hash, or like account:42 in a cluster that
// has direct checks.
func (s *subject) hasFormOfWholeKey() bool {
	return strings.HasPrefix(s.text, caller.HashPrefix) || (s.hasDirectChecks && strings.Contains(s.text, ":"))
}

// isCountedInScope reports whether a rule that a request selects counts a reading, or a key derived from it.
func (s *subject) isCountedInScope(o *request) bool {
	isInScope := func(l transport.Limit) bool { return o.matchesRule(l.Policy, l.Rule) }
	return o.isForAllRules() || slices.ContainsFunc(s.Possible, isInScope) ||
		slices.ContainsFunc(s.Derived, func(c transport.Check) bool { return slices.ContainsFunc(c.Limits, isInScope) })
}

// chooseCandidateToRemove narrows an ambiguous subject to the candidate that has the record to remove. It
// returns unresolved unless the stored records tell the candidates apart.
func (st *State) chooseCandidateToRemove(kind string, o *request, s *subject, unresolved error) error {
	recordsOf := func(r subject) []overrides.Record {
		stored := slices.Concat(st.Store.OfKey(r.Keys[0]), st.Store.OfKey(st.concealed(r.Keys[0])))
		return slices.DeleteFunc(stored, func(r overrides.Record) bool { return r.Kind != kind || !o.removes(&r, s) })
	}
	// A change of a bare value has also stored a record for limits in code, which shows whom it has meant.
	ofValue := recordsOf(readingInCode(s.text))
	isMeant := func(r overrides.Record) bool {
		return len(ofValue) == 0 || slices.ContainsFunc(ofValue, func(v overrides.Record) bool { return isSameChange(r.Top(), v.Top()) })
	}
	all := s.candidates()
	kept := slices.DeleteFunc(slices.Clone(all), func(r subject) bool { return !slices.ContainsFunc(recordsOf(r), isMeant) })
	if len(kept) > 1 || !slices.ContainsFunc(s.readings, func(r subject) bool { return len(recordsOf(r)) > 0 }) {
		return unresolved
	}
	s.keepCandidates(all, kept)
	return nil
}

func isSameChange(a, b *overrides.Record) bool {
	return hasSameEffect(a, b) && a.Author == b.Author && a.Reason == b.Reason
}

// keepCandidates removes the readings that are in all, but not in kept.
func (s *subject) keepCandidates(all, kept []subject) {
	var readings []subject
	var spared []string
	for _, r := range s.readings {
		isSame := func(other subject) bool { return other.Attribute == r.Attribute }
		if slices.ContainsFunc(all, isSame) && !slices.ContainsFunc(kept, isSame) {
			spared = append(spared, r.Attribute)
		} else {
			readings = append(readings, r)
		}
	}
	narrowed := mergeSubjects(readings)
	narrowed.mayBeSecret, narrowed.spared = s.mayBeSecret, spared
	*s = narrowed
}

// sparedNote names the attributes that a change leaves out, or returns "". It omits the value, which may be a secret.
func (s *subject) sparedNote() string {
	if len(s.spared) == 0 {
		return ""
	}
	return "this leaves out any " + strings.Join(s.spared, " or ") + " with that value: for such a caller, specify " +
		strings.Join(s.spared, "=VALUE or ") + "=VALUE"
}
