package callers

import (
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/table"
)

// This file replaces the secrets in a table with their hashes, so that the table can be stored and
// sent to other nodes. The result selects the same row for every request.

// A ColumnUse says how one source reads one column of a table.
type ColumnUse struct {
	table  *table.Table
	column int
	secret bool
	// hashable reports that the cells are only compared with a hashed attribute.
	hashable bool
	lower    bool // the attribute is converted to lower case before it is hashed
}

// ColumnUses adds the columns that the policy reads to uses, by the name of their file.
func (d *Reader) ColumnUses(uses map[string][]ColumnUse) {
	isPlain := func(s request.Source) bool { return !s.Secret }
	for _, name := range slices.Sorted(maps.Keys(d.tables)) {
		t := d.tables[name]
		for _, c := range t.columns {
			keyAttribute := &d.Callers.Attributes[c.source.Attribute]
			hashable := keyAttribute.Secret && !slices.ContainsFunc(keyAttribute.Sources, isPlain)
			uses[t.File] = append(uses[t.File],
				ColumnUse{table: c.Table, column: c.key, secret: keyAttribute.Secret, hashable: hashable, lower: keyAttribute.Lower})
			if c.value != noColumn {
				uses[t.File] = append(uses[t.File], ColumnUse{table: c.Table, column: c.value, secret: d.Callers.Attributes[c.attribute].Secret})
			}
		}
	}
}

// agreesWith reports whether hashing u's column leaves another use as it is.
func (u ColumnUse) agreesWith(other ColumnUse) bool {
	if u.table.Separator != other.table.Separator || u.table.Header.Number != other.table.Header.Number {
		return false
	}
	return u.column != other.column || (other.hashable && other.lower == u.lower)
}

// HashTable returns the table with its secrets replaced by hashes, or nil if there is nothing to
// replace. inClear lists the headings of the columns whose secrets cannot be replaced.
func HashTable(uses []ColumnUse, hashKey []byte) (src []byte, inClear []string) {
	columns := map[int]ColumnUse{}
	for _, u := range uses {
		conflicts := slices.ContainsFunc(uses, func(other ColumnUse) bool { return !u.agreesWith(other) })
		heading := u.table.Header.Cell(u.column)
		switch {
		case !u.secret:
		case !conflicts:
			columns[u.column] = u
		case !slices.Contains(inClear, heading):
			inClear = append(inClear, heading)
		}
	}
	if len(columns) == 0 {
		return nil, inClear
	}
	h := tableHasher{Table: uses[0].table, columns: columns, hash: NewSecretHash(hashKey)}
	return h.rewrite(), inClear
}

type tableHasher struct {
	*table.Table
	columns map[int]ColumnUse
	hash    secretHash
}

// hashPair joins the two hashes of a cell that has 64 hex digits, which is either a secret or the
// SHA-256 of one.
const hashPair = "+"

func (h *tableHasher) rewrite() []byte {
	// Older releases cannot parse a pair of hashes, so a second row is preferred while the row
	// limit allows.
	spareRows := table.MaxRows - len(h.Rows)
	var rows []table.Row
	for _, row := range h.Rows {
		if row.Comment || slices.Equal(row.Cells, h.Header.Cells) { // a comment may be a disabled row
			continue
		}
		cells := slices.Clone(row.Cells)
		var second []string
		for column, use := range h.columns {
			if row.Cell(column) == "" {
				continue
			}
			hash, other := h.hashesOf(cells[column], use.lower)
			cells[column] = hash
			switch {
			case other == "":
			case spareRows > 0 && len(h.columns) == 1:
				spareRows--
				second = slices.Clone(cells)
				second[column] = other
			default:
				cells[column] += hashPair + other
			}
		}
		rows = append(rows, table.Row{Number: row.Number, Cells: cells})
		if second != nil {
			rows = append(rows, table.Row{Number: row.Number, Cells: second})
		}
	}
	return writeNumbered(h.Table, rows)
}

// hashesOf returns the hash of a cell, which may already be hashed. A cell of 64 hex digits is
// ambiguous (see hashPair): hash then treats it as a secret, and other as a SHA-256.
func (h *tableHasher) hashesOf(cell string, lower bool) (hash, other string) {
	if hash := shortHash(cell); hash != "" {
		return hash, ""
	}
	if _, _, ok := cutHashPair(cell); ok {
		return cell, ""
	}
	if bareHash.MatchString(cell) {
		other = shortHash(HashPrefix + cell)
	}
	secret := []byte(cell)
	if lower {
		secret = normalizeLower(secret)
	}
	return h.hash.Of(secret), other
}

func cutHashPair(cell string) (first, second string, ok bool) {
	first, second, ok = strings.Cut(cell, hashPair)
	return first, second, ok && isHashed(first) && isHashed(second)
}
