package callers

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/table"
)

// An operator sees a leaked key only as a hash, and must find its row to revoke it. This file keeps
// the numbers of the rows whose keys are secrets.

// numberHeading names a column that has each row's number in the operator's file. A table gets it
// when its secrets are hashed, if that moves any rows.
const numberHeading = "stint_row"

// numberBytes is the memory for the number of a row.
const numberBytes = 40

// keepsNumbers reports whether this source is the one that keeps them for its table.
func (c *tableColumn) keepsNumbers(s *request.Source) bool {
	isSameKey := func(other *tableColumn) bool { return other.source.Attribute == s.Attribute }
	return c.d.Callers.Attributes[s.Attribute].Secret && !slices.ContainsFunc(c.file.columns, isSameKey)
}

func (c *tableColumn) keepNumbers(index *request.RowIndex) {
	index.File, index.Numbers = c.file.File, make(map[string]int32, len(c.entries))
	column := slices.Index(c.Header.Cells, numberHeading)
	for _, e := range c.entries {
		index.Numbers[e.key] = int32(originalNumber(e.row, column))
	}
}

// originalNumber returns the number of a row in the operator's file. column is that of
// numberHeading, or -1.
func originalNumber(row table.Row, column int) int {
	if column >= 0 {
		if number, err := strconv.Atoi(row.Cell(column)); err == nil {
			return number
		}
	}
	return row.Number
}

// writeNumbered writes rows that still have their numbers in t.
func writeNumbered(t *table.Table, rows []table.Row) []byte {
	w, width := t.NewWriter(), len(t.Header.Cells)
	next, hasMoved, isRagged := w.Rows()+1, false, false
	for i, row := range rows {
		hasMoved = hasMoved || row.Number != next+i
		isRagged = isRagged || row.Width() > width
	}
	addsColumn := hasMoved && !isRagged && !slices.Contains(t.Header.Cells, numberHeading)
	if addsColumn {
		numbered := *t
		numbered.Header.Cells = append(slices.Clone(t.Header.Cells), numberHeading)
		w = numbered.NewWriter()
	}
	for _, row := range rows {
		cells := row.Cells
		if addsColumn {
			cells = make([]string, width, width+1)
			copy(cells, row.Cells)
			cells = append(cells, strconv.Itoa(row.Number))
		}
		w.Row(cells)
	}
	return w.Close()
}

// RowOf returns where a table lists the value of a secret attribute, such as "customers.csv, row
// 17", or "".
func (l *Lookup) RowOf(attribute int) string {
	key, _, ok := l.Value(attribute, nil)
	if !ok {
		return ""
	}
	for _, s := range l.tablesBy(attribute) {
		if number := rowIn(l, s, s.Index.Numbers, key); number > 0 {
			return fmt.Sprintf("%s, row %d", s.Index.File, number)
		}
	}
	return ""
}
