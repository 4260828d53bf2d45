package tablesync

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/transport/policy/table"
)

// An export that was cut short is a valid table. It differs from a real one only by the rows that it lacks.

// A ShrinkError says that a table has lost too many rows at once.
type ShrinkError struct {
	From, To int
	// Column, if set, says that only the rows with a value in this column are counted.
	Column string
}

func (e *ShrinkError) Error() string {
	if e.Column != "" {
		return fmt.Sprintf("it would shrink from %d to %d rows with a value in the column %q", e.From, e.To, e.Column)
	}
	return fmt.Sprintf("it would shrink from %d to %d rows, so it may have been cut short", e.From, e.To)
}

// A table may lose one in lostShare of its rows at once, or fewer than fewestLost.
const lostShare, fewestLost = 5, 5

// checkShrink returns a *ShrinkError if a table loses all its rows, or more than a fifth and at least five.
func checkShrink(from, to int) error {
	lost := from - to
	if (to == 0 && from > 0) || (lost >= fewestLost && lost*lostShare > from) {
		return &ShrinkError{From: from, To: to}
	}
	return nil
}

// checkValues returns a *ShrinkError if a column loses its values while the rows stay. A row without a value
// demotes its caller as a missing one does.
func checkValues(from, to *table.Version) error {
	for _, before := range from.Fills {
		at := slices.IndexFunc(to.Fills, before.IsSameSource)
		if at < 0 || before.Column == "" {
			continue
		}
		left := to.Fills[at].Rows
		lost, wasFull := before.Rows-left, before.Rows == from.Rows
		isEmptied := left == 0 && (lost >= fewestLost || (wasFull && lost > 0))
		if isEmptied || (lost >= fewestLost && lost*lostShare > from.Rows) {
			return &ShrinkError{before.Rows, left, before.Column}
		}
	}
	return nil
}

// A Shrink is a table with far fewer rows or values than the active one that it would replace.
type Shrink struct {
	Active, Next *table.Table
	// Err wraps a *ShrinkError.
	Err error
}

// Shrinks compares the next tables with the active ones. nextPolicies names all the next policies, also those without tables.
func Shrinks(active, next []*table.Table, nextPolicies []string) (found []Shrink) {
	for _, t := range next {
		replaced := replacedBy(t, active, next, nextPolicies)
		if replaced == nil || replaced.Version() == nil || t.Version() == nil {
			continue
		}
		from, to := replaced.Version(), t.Version()
		if err := cmp.Or(checkShrink(from.Rows, to.Rows), checkValues(from, to)); err != nil {
			found = append(found, Shrink{replaced, t, fmt.Errorf("table %s of policy %s: %w", t.Name, t.Policy, err)})
		}
	}
	return found
}

// CheckShrink returns the error of the first of [Shrinks], or nil.
func CheckShrink(active, next []*table.Table, nextPolicies []string) error {
	if found := Shrinks(active, next, nextPolicies); len(found) > 0 {
		return found[0].Err
	}
	return nil
}

// replacedBy returns the active table with the same name. If there is none, the table or its policy
// may have been renamed: it then replaces one that is gone, and that gave the same attribute its value.
func replacedBy(t *table.Table, active, next []*table.Table, nextPolicies []string) *table.Table {
	if same := namesake(t, active); same != nil {
		return same
	}
	for _, old := range active {
		if old.Policy != t.Policy && slices.Contains(nextPolicies, old.Policy) {
			continue
		}
		if namesake(old, next) == nil && old.Version().SharesSource(t.Version()) {
			return old
		}
	}
	return nil
}

// namesake returns the table that has the name of t in a policy of the same name, or nil.
func namesake(t *table.Table, tables []*table.Table) *table.Table {
	for _, other := range tables {
		if other.Policy == t.Policy && other.Name == t.Name {
			return other
		}
	}
	return nil
}
