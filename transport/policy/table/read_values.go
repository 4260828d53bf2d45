package table

import (
	"iter"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file stores the values of a column, and gives them the types that the rules need.

// addValue returns the number of a row's value, and the memory that it has taken if it is new.
func (c *columnReader) addValue(text string, row int) (number uint32, size int) {
	x := c.index
	value, isNew := x.values.Add(text)
	if !isNew {
		return uint32(value), 0
	}
	x.firstRows = append(x.firstRows, int32(row))
	c.reserveIfDistinct()
	return uint32(value), len(text) + keyBytes
}

// reserveIfDistinct makes room for a value in every row, if the first eighth of a large table has no value twice.
// Growing a column of customers step by step would allocate five times its size.
func (c *columnReader) reserveIfDistinct() {
	const sampleShare, minSample = 8, 1000
	x, rows := c.index, cap(c.index.cells)
	if seen := x.values.Len(); seen != rows/sampleShare || seen < minSample || len(x.cells) >= seen {
		return
	}
	size := x.values.TextBytes() * (sampleShare + 1) // later values may be longer
	if c.file.budget.Has(size + rows*keyBytes) {     // each value still takes its part of the budget when it is added
		x.values.Reserve(rows, size)
		x.firstRows = slices.Grow(x.firstRows, rows-len(x.firstRows))
	}
}

// checkValues gives the column the type that its uses need.
func (c *columnReader) checkValues() {
	c.checkJoinedSecrets()
	if !c.path.IsWhole() && c.index.values.Len() == 1 && len(c.index.values.At(0)) == 0 {
		c.file.once(yamlfile.Warning, c.ColumnAt, "", "table "+yamlfile.Quote(c.file.Name)+": no row has "+yamlfile.Quote(c.Column))
	}
	if c.Attribute.Secret || c.value == noColumn {
		return
	}
	c.checkConversions()
	hasDates := c.Uses.BillingDay || c.Uses.Timestamp
	texts := map[int]string{}
	if c.Uses.hasNumbers() {
		texts = c.readNumbers()
	}
	if hasDates {
		c.readDates(texts)
	}
	if !c.Uses.hasNumbers() && !hasDates {
		texts = c.readBooleans()
		c.index.heading = strings.Clone(c.Header.Cell(c.value))
	}
	c.replaceValues(texts)
}

// eachValue returns each distinct value that is not empty, by its number.
func (c *columnReader) eachValue() iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		for i := range c.index.values.Len() {
			if cell := c.index.values.At(i); len(cell) > 0 && !yield(i, string(cell)) {
				return
			}
		}
	}
}

// allCells returns the cells from which the notation of the column is learned. They include those of rows
// without a key. Most repetitions are left out.
func (c *columnReader) allCells() iter.Seq[string] {
	const maxRemembered = 10_000
	return func(yield func(string) bool) {
		seen := map[string]bool{"": true}
		for row := range c.Rows() {
			cell := c.valueOf(row)
			if row.Comment || seen[cell] {
				continue
			}
			if len(seen) < maxRemembered {
				seen[cell] = true
			}
			if !yield(cell) {
				return
			}
		}
	}
}

// replaceValues replaces some values, which are given by their numbers.
func (c *columnReader) replaceValues(texts map[int]string) {
	if len(texts) == 0 {
		return
	}
	x := c.index
	var values tablefile.Set
	numbers := make([]uint32, x.values.Len())
	for i := range numbers {
		text, isReplaced := texts[i]
		if !isReplaced {
			text = string(x.values.At(i))
		}
		number, isNew := values.Add(text)
		if isNew {
			x.firstRows[number] = x.firstRows[i]
		}
		numbers[i] = uint32(number)
	}
	for row, value := range x.cells {
		x.cells[row] = numbers[value]
	}
	x.values = values
}
