package table

import (
	"slices"
	"sync"
)

// A Version has the rows of a table at one time. It never changes.
type Version struct {
	Rows  int // those that identify a caller
	Bytes int // its memory
	Fills []Fill

	comments int
	columns  []*Column // one for each source
	review   review

	digestOnce sync.Once
	digests    []uint64 // one for each column
}

// Column returns the rows of a source, by the number that [Builder.AddSource] has given it.
func (v *Version) Column(source int) *Column { return v.columns[source] }

// A Fill says how many rows give an attribute a value.
type Fill struct {
	Attribute, Column string
	Rows              int
}

// IsSameSource reports whether both are about the same attribute and column.
func (f Fill) IsSameSource(other Fill) bool {
	return f.Attribute == other.Attribute && f.Column == other.Column
}

// SharesSource reports whether two versions, which may be nil, give an attribute its value from the same column.
func (v *Version) SharesSource(other *Version) bool {
	return v != nil && other != nil && slices.ContainsFunc(v.Fills, func(f Fill) bool { return slices.ContainsFunc(other.Fills, f.IsSameSource) })
}

// KeysNotIn returns a number for each key that a later version lacks, in ascending order. Both versions must have
// the same [Table.Reading].
func (v *Version) KeysNotIn(later *Version) (numbers []int) {
	if v == later {
		return nil
	}
	first := 0
	for i, c := range v.columns {
		for key := range c.keys.Len() {
			if later.columns[i].keys.Find(c.keys.At(key)) == NoRow {
				numbers = append(numbers, first+key)
			}
		}
		first += c.keys.Len()
	}
	return numbers
}
