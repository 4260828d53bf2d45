package table

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// RowChanges counts the rows in which two versions of a table file differ, in the columns that both policies read.
type RowChanges struct {
	Added, Removed, Changed int
	// IsDoubtful says that equal rows may count as removed and added. A key of several columns has only the
	// hash of its secret, and a push hashes it with another key than a file does.
	IsDoubtful bool
}

// A rowState is what the sources of a table have found out about one row.
type rowState struct{ isInBoth, differs bool }

// CompareRows returns the changes of each table file that both policies have. The tables before must have the cluster's
// hash key, because one version may have in plain text what the other has hashed.
func CompareRows(before, after []*Table) map[string]RowChanges {
	all := map[string]RowChanges{}
	for was, is := range filePairs(before, after) {
		all[was.Name], _ = compareTable(was, is)
	}
	return all
}

// filePairs yields the two versions of each table file.
func filePairs(before, after []*Table) iter.Seq2[*Table, *Table] {
	return func(yield func(was, is *Table) bool) {
		for _, was := range before {
			for _, is := range after {
				if was.Name == is.Name && was.Origin == nil && is.Origin == nil && !yield(was, is) {
					return
				}
			}
		}
	}
}

// AddedRows describes the rows that only the later version of a table file has.
type AddedRows struct {
	Table string
	// First has the keys of the first few of all Count rows, such as "api_key=sha256:… (customer=acme)".
	First []string
	Count int
}

// maxAddedRows bounds AddedRows.First.
const maxAddedRows = 5

// CompareKeys is like CompareRows, and names the added rows. It shows a secret only as its hash.
func CompareKeys(before, after []*Table) (list []AddedRows) {
	for was, is := range filePairs(before, after) {
		changes, rows := compareTable(was, is)
		if changes.Added == 0 {
			continue
		}
		added := AddedRows{Table: is.Name, Count: changes.Added}
		source, column := is.sources[0], is.Version().columns[0]
		for key := 0; key < column.keys.Len() && len(added.First) < maxAddedRows; key++ {
			if row, isCompared := rows[column.numbers[key]]; isCompared && !row.isInBoth {
				added.First = append(added.First, describeRow(source, column, key, was.Hash))
				delete(rows, column.numbers[key]) // a row may have several keys
			}
		}
		list = append(list, added)
	}
	return list
}

func describeRow(source *Source, column *Column, row int, hash *caller.Hasher) string {
	key := column.keys.At(row)
	var text string
	switch {
	case len(source.By) > 1 || column.sizes != request.PrefixLengths{}: // such keys are not stored as they are written
		text = fmt.Sprint("row ", column.RowNumber(row))
	case source.hasSecretKey():
		text = source.KeyText() + "=" + cmp.Or(caller.ShortHash(string(key)), hash.Of(key))
	default:
		text = source.KeyText() + "=" + string(key)
	}
	if cell := column.Cell(row); source.Column != "" && !source.Attribute.Secret && len(cell) > 0 {
		text += fmt.Sprintf(" (%s=%s)", source.Attribute.Name, cell)
	}
	return text
}

// compareTable also returns the rows of the later version, by their numbers.
func compareTable(was, is *Table) (changes RowChanges, after map[int32]rowState) {
	before, after := map[int32]rowState{}, map[int32]rowState{}
	for i, source := range was.sources {
		j := slices.IndexFunc(is.sources, func(s *Source) bool {
			return s.Column == source.Column && s.KeyText() == source.KeyText()
		})
		if j < 0 {
			continue
		}
		var hash *caller.Hasher
		if source.hasSecretKey() {
			hash = was.Hash
			changes.IsDoubtful = changes.IsDoubtful || (len(source.By) > 1 && hash.IsKeyed())
		}
		old, current := was.Version().columns[i], is.Version().columns[j]
		forward, backward := old.findAll(current, hash), current.findAll(old, hash)
		complete(forward, backward)
		complete(backward, forward)
		old.noteRows(before, current, forward)
		current.noteRows(after, old, backward)
	}
	var changedBefore, changedAfter int
	changes.Removed, changedBefore = countRows(before)
	changes.Added, changedAfter = countRows(after)
	changes.Changed = max(changedBefore, changedAfter)
	return changes, after
}

// findAll returns the place of each key in another version, or NoRow. hash is nil unless the keys are secret.
func (c *Column) findAll(in *Column, hash *caller.Hasher) []int {
	places := make([]int, c.keys.Len())
	for i := range places {
		places[i] = in.keys.Find(c.keys.At(i))
		if places[i] == NoRow && hash != nil {
			places[i] = in.keyOrAlias([]byte(hash.Of(c.keys.At(i))))
		}
	}
	return places
}

// complete adds the pairs that only the opposite search can find, because a hash does not lead to its secret.
func complete(places, opposite []int) {
	for there, here := range opposite {
		if here != NoRow {
			places[here] = there
		}
	}
}

func (c *Column) noteRows(rows map[int32]rowState, other *Column, places []int) {
	for key, place := range places {
		row := rows[c.numbers[key]]
		if place != NoRow {
			row.isInBoth = true
		}
		if place == NoRow || !bytes.Equal(c.meaningAt(key), other.meaningAt(place)) {
			row.differs = true
		}
		rows[c.numbers[key]] = row
	}
}

func countRows(rows map[int32]rowState) (onlyHere, changed int) {
	for _, row := range rows {
		if !row.isInBoth {
			onlyHere++
		} else if row.differs {
			changed++
		}
	}
	return onlyHere, changed
}
