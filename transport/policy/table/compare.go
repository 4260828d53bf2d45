package table

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strings"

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
	Table *Table
	// First has the keys of the first few of all Count rows, such as "api_key=sha256:… (customer=acme)".
	First []string
	Count int
}

// maxAddedRows bounds AddedRows.First.
const maxAddedRows = 5

// Keys lists First, and counts the rest.
func (a AddedRows) Keys() string {
	keys := a.First
	if more := a.Count - len(keys); more > 0 {
		keys = append(slices.Clip(keys), fmt.Sprint(more, " more"))
	}
	return strings.Join(keys, ", ")
}

// AddedSecrets returns, for each table file after, the secret keys that no table before has. It compares keys and not
// rows, because a row may have several, and because a table or a column may have another name by now. If no table
// before has secret keys, nothing was removed from one, so it returns nothing.
func AddedSecrets(before, after []*Table) (list []AddedRows) {
	var known []*Column
	for _, was := range before {
		for _, column := range was.secretColumns {
			known = append(known, column)
		}
	}
	for _, is := range after {
		if is.Origin != nil || len(known) == 0 {
			continue
		}
		added, isNamed := AddedRows{Table: is}, map[string]bool{}
		for source, column := range is.secretColumns {
			for _, key := range column.keysNotIn(known, is.Hash) {
				if isNamed[string(column.keys.At(key))] { // several sources may read by one key
					continue
				}
				isNamed[string(column.keys.At(key))] = true
				added.Count++
				if len(added.First) < maxAddedRows {
					added.First = append(added.First, describeRow(source, column, key, is.Hash))
				}
			}
		}
		if added.Count > 0 {
			list = append(list, added)
		}
	}
	return list
}

// HaveSecrets reports whether one of the tables is loaded, and has secret keys.
func HaveSecrets(tables []*Table) bool {
	for _, t := range tables {
		for range t.secretColumns {
			return true
		}
	}
	return false
}

// secretColumns yields the sources that have a secret key, with their columns in the version in use.
func (t *Table) secretColumns(yield func(*Source, *Column) bool) {
	v := t.Version()
	for i, source := range t.sources {
		if v != nil && source.hasSecretKey() && !yield(source, v.columns[i]) {
			return
		}
	}
}

// keysNotIn returns the places of the secret keys that none of some other columns has.
func (c *Column) keysNotIn(others []*Column, hash *caller.Hasher) (places []int) {
	isKnown := make([]bool, c.keys.Len())
	for _, other := range others {
		there := c.findAll(other, hash)
		complete(there, other.findAll(c, hash))
		for key, place := range there {
			isKnown[key] = isKnown[key] || place != NoRow
		}
	}
	for key := range isKnown {
		if !isKnown[key] {
			places = append(places, key)
		}
	}
	return places
}

// CompareKeys is like CompareRows, and names the added rows. It shows a secret only as its hash.
func CompareKeys(before, after []*Table) (list []AddedRows) {
	for was, is := range filePairs(before, after) {
		changes, rows := compareTable(was, is)
		if changes.Added == 0 {
			continue
		}
		added := AddedRows{Table: is, Count: changes.Added}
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
