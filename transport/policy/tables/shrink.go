package tables

import (
	"fmt"

	"github.com/stint-limiter/stint/transport/policy"
)

// An export that was cut short is a valid table. It differs from a real one only by the rows that it lacks.

// A ShrinkError says that a table has lost too many rows at once.
type ShrinkError struct{ From, To int }

func (e *ShrinkError) Error() string {
	return fmt.Sprintf("it would shrink from %d to %d rows, so it may have been cut short", e.From, e.To)
}

// checkShrink returns a *ShrinkError if a table loses all its rows, or more than a fifth and at least five.
func checkShrink(from, to int) error {
	const share, fewest = 5, 5
	lost := from - to
	if (to == 0 && from > 0) || (lost >= fewest && lost*share > from) {
		return &ShrinkError{from, to}
	}
	return nil
}

// CheckShrink returns an error that wraps a *ShrinkError if a table of the next policies has far fewer rows than
// the active one of the same name.
func CheckShrink(active, next []*policy.Policy) error {
	type name struct{ policy, table string }
	rows := map[name]int{}
	for _, p := range active {
		for _, t := range p.Tables() {
			rows[name{p.Name, t.Name}] = t.Rows
		}
	}
	for _, p := range next {
		for _, t := range identityOf(p).Tables {
			if v := t.Version(); v != nil {
				if err := checkShrink(rows[name{p.Name, t.Name}], v.Rows); err != nil {
					return fmt.Errorf("table %s of policy %s: %w", t.Name, p.Name, err)
				}
			}
		}
	}
	return nil
}
