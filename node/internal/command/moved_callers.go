package command

import (
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// MovedCallerNotes names the overrides and blocks whose callers may have another key after a change of policies or
// tables. That is no fault for health, because it may be intended, as when a blocked customer is deleted.
func MovedCallerNotes(store Reader, before, after []inspect.Snapshot) (notes []string) {
	policies := make([]*policy.Policy, len(after))
	for i := range after {
		policies[i] = after[i].Policy
	}
	comparisons := keyComparisons(before, after)
	m := NewMatcher(store, policies)
	eachRecord(store, func(r *overrides.Record) {
		if note := movedCallerNote(comparisons, r); note != "" && m.why(r) == "" {
			notes = append(notes, note)
		}
	})
	if more := len(notes) - maxUnmatched; more > 0 {
		notes = append(notes[:maxUnmatched], fmt.Sprintf("%d more overrides and blocks may miss their callers", more))
	}
	return notes
}

// StaleHashNotes names the tables in which callers may lose their rows after a change of policies.
func StaleHashNotes(before, after []inspect.Snapshot) (notes []string) {
	for _, c := range keyComparisons(before, after) {
		notes = append(notes, c.StaleHashNotes()...)
	}
	return notes
}

// keyComparisons pairs each policy with those that may be its successor.
func keyComparisons(before, after []inspect.Snapshot) []*inspect.KeyComparison {
	var comparisons []*inspect.KeyComparison
	for _, old := range before {
		successors := after // if it is renamed
		if i := slices.IndexFunc(after, func(s inspect.Snapshot) bool { return s.Policy.Name == old.Policy.Name }); i >= 0 {
			successors = after[i : i+1]
		}
		for _, next := range successors {
			comparisons = append(comparisons, &inspect.KeyComparison{Before: old, After: next})
		}
	}
	return comparisons
}

// movedCallerNote says that the caller of a record may have another key, or returns "".
func movedCallerNote(comparisons []*inspect.KeyComparison, r *overrides.Record) string {
	if r.Kind != overrides.Block && r.Kind != overrides.Override {
		return ""
	}
	for _, c := range comparisons {
		name := c.After.Policy.Name
		if r.Policy != "" && r.Policy != name {
			continue
		}
		if why := c.WhyKeyChanges(r.Key); why != "" {
			return fmt.Sprintf("the %s of %s may miss its caller under policy %s, because %s", r.Kind, r.Key, name, why)
		}
	}
	return ""
}
