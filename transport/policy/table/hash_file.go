package table

import (
	"maps"
	"slices"
	"strconv"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
)

// This file replaces the secrets in a table with their hashes, so that the table can be stored and
// sent to other nodes. The result selects the same row for every request.

// A ColumnUse says how one source reads one column of a table.
type ColumnUse struct {
	table  *tablefile.Table
	column int
	secret bool
	// hashable reports that the cells are only compared with a hashed attribute.
	hashable bool
	lower    bool // the attribute is converted to lower case before it is hashed
}

func (r *reader) columnUses() (uses []ColumnUse) {
	for _, c := range r.columns {
		if c.isEmpty {
			continue
		}
		for i, column := range c.keys {
			a := c.part(i)
			uses = append(uses, ColumnUse{
				table: c.Table, column: column, secret: a.Secret, hashable: a.Secret && a.AlwaysSecret, lower: a.Lower,
			})
		}
		if c.value != noColumn {
			uses = append(uses, ColumnUse{table: c.Table, column: c.value, secret: c.Attribute.Secret})
		}
	}
	return uses
}

// sharesLayout reports whether two uses have found the same table in a file.
func (u ColumnUse) sharesLayout(other ColumnUse) bool {
	a, b := u.table, other.table
	return a.Separator == b.Separator && a.Header.Number == b.Header.Number && slices.Equal(a.Header.Cells, b.Header.Cells)
}

// agreesWith reports whether hashing u's column leaves another use as it is.
func (u ColumnUse) agreesWith(other ColumnUse) bool {
	return u.sharesLayout(other) && (u.column != other.column || (other.hashable && other.lower == u.lower))
}

// HashFile returns the table with its secrets replaced by hashes, or nil if there is nothing to
// replace. inClear lists the headings of the columns whose secrets cannot be replaced.
func HashFile(uses []ColumnUse, hashKey []byte) (src []byte, inClear []string) {
	if len(uses) == 0 {
		return nil, nil
	}
	h := newFileHasher(uses, caller.NewHasher(hashKey))
	if len(h.columns) > 0 {
		src, _ = h.rewrite(nil) // without a budget it cannot fail
	}
	return src, h.inClear
}

type fileHasher struct {
	*tablefile.Table
	columns map[int]ColumnUse // those that can be hashed
	inClear []string
	hash    caller.Hasher
}

func newFileHasher(uses []ColumnUse, hash caller.Hasher) *fileHasher {
	h := &fileHasher{Table: uses[0].table, columns: map[int]ColumnUse{}, hash: hash}
	for _, u := range uses {
		conflicts := slices.ContainsFunc(uses, func(other ColumnUse) bool { return !u.agreesWith(other) })
		heading := u.table.Header.Cell(u.column)
		switch {
		case !u.secret:
		case !conflicts:
			h.columns[u.column] = u
		case !slices.Contains(h.inClear, heading):
			h.inClear = append(h.inClear, heading)
		}
	}
	return h
}

// An operator sees a leaked key only as a hash, and must find its row to revoke it. So the rows keep their numbers.

// numberHeading names a column that has each row's number in the operator's file. A table gets it
// when its secrets are hashed, if that moves any rows.
const numberHeading = "stint_row"

// originalNumber returns the number of a row in the operator's file. column is that of
// numberHeading, or -1.
func originalNumber(row tablefile.Row, column int) int {
	if column >= 0 {
		if number, err := strconv.Atoi(row.Cell(column)); err == nil {
			return number
		}
	}
	return row.Number
}

// keeps reports whether a row is rewritten. A comment is not, because it may be a disabled row.
func (h *fileHasher) keeps(row tablefile.Row) bool {
	return !row.Comment && !slices.Equal(row.Cells, h.Header.Cells)
}

// rewrite returns the table with hashes.
func (h *fileHasher) rewrite(budget *tablefile.Budget) ([]byte, error) {
	size, isNumbered := h.measure()
	if err := budget.Take(size); err != nil {
		return nil, err
	}
	var more []string
	if isNumbered {
		more = []string{numberHeading}
	}
	w, width := h.NewWriter(size, more...), len(h.Header.Cells)
	columns := slices.Sorted(maps.Keys(h.columns))
	var cells []string
	for row := range h.Rows() {
		if !h.keeps(row) {
			continue
		}
		cells = append(cells[:0], row.Cells...)
		if isNumbered {
			cells = append(cells, make([]string, max(width-len(cells), 0))...)
			cells = append(cells[:width], strconv.Itoa(row.Number))
		}
		for _, column := range columns {
			if row.Cell(column) == "" {
				continue
			}
			hash, other := h.hashesOf(cells[column], h.columns[column].lower)
			cells[column] = hash
			if other != "" {
				cells[column] += hashPair + other
			}
		}
		w.Row(cells)
	}
	return w.Close(), nil
}

// measure returns about how large the rewritten table is, and whether it needs numberHeading.
func (h *fileHasher) measure() (size int, isNumbered bool) {
	const headerBytes, numberBytes = 4 << 10, 10
	perCell, perRow := 1, 0
	if h.Separator == 0 { // the quotes and brackets of JSON
		perCell, perRow = 3, 3
	}
	next, hasMoved, isRagged := h.CountTitles()+2, false, false
	for row := range h.Rows() {
		if !h.keeps(row) {
			continue
		}
		hasMoved = hasMoved || row.Number != next
		isRagged = isRagged || row.Width() > len(h.Header.Cells)
		next++
		size += perRow + perCell*len(row.Cells)
		for _, cell := range row.Cells {
			size += len(cell)
		}
		for column := range h.columns {
			cell := row.Cell(column)
			size += caller.HashedLen - len(cell)
			if possibleHash(cell) != "" {
				size += hashPairLen - caller.HashedLen
			}
		}
	}
	isNumbered = hasMoved && !isRagged && !slices.Contains(h.Header.Cells, numberHeading)
	if isNumbered {
		size += numberBytes * h.Count
	}
	return size + headerBytes, isNumbered
}

// hashesOf returns the hash of a cell, which may already be hashed. A cell of 32 bytes is
// ambiguous (see hashPair): hash then treats it as a secret, and other as a SHA-256.
func (h *fileHasher) hashesOf(cell string, lower bool) (hash, other string) {
	if hash := certainHash(cell); hash != "" {
		return hash, ""
	}
	if _, _, ok := cutHashPair(cell); ok {
		return cell, ""
	}
	secret := []byte(cell)
	if lower {
		secret = request.NormalizeLower(secret)
	}
	return h.hash.Of(secret), possibleHash(cell)
}
