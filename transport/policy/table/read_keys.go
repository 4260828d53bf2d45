package table

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file indexes the rows of a table by key, and warns of rows that cannot match any caller.

// readRows fills the index of a column.
func (c *columnReader) readRows() error {
	c.index = &Column{keyIndex: new(keyIndex), sizes: c.part(len(c.By) - 1).Sizes}
	if i := slices.IndexFunc(c.file.columns, c.canUseKeysOf); i >= 0 {
		return c.readValues(c.file.columns[i].index.keyIndex)
	}
	return c.indexRows()
}

// indexRows adds the keys and the values to an empty index.
func (c *columnReader) indexRows() error {
	if err := c.reserve(); err != nil {
		return err
	}
	var keys []string
	for row := range c.dataRows {
		var alias string
		keys, alias = c.appendKeys(keys[:0], row)
		value := c.valueOf(row)
		isDistinct, err := c.addRow(row.Number, keys, alias, value)
		if err != nil {
			return err
		}
		if isDistinct {
			c.countRow(row.Number, value)
		}
		c.isIrregular = c.isIrregular || !isDistinct || len(keys) != 1
	}
	c.resolveRanges()
	return nil
}

// canUseKeysOf reports whether each of the column's dataRows has the next key of a column that was read before.
func (c *columnReader) canUseKeysOf(other *columnReader) bool {
	return c.hasKeysOf(other) && !other.isIrregular && !c.isByNetwork()
}

func (c *columnReader) hasKeysOf(other *columnReader) bool {
	return other.Table == c.Table && slices.Equal(other.keys, c.keys) && slices.Equal(other.By, c.By)
}

// readValues is readRows for a column whose keys have been indexed and checked already.
func (c *columnReader) readValues(keys *keyIndex) error {
	x := c.index
	if err := c.file.budget.Take(4 * keys.keys.Len()); err != nil {
		return err
	}
	if !c.path.IsWhole() {
		for row := range c.Rows() {
			if err := c.reservePath(row); err != nil {
				return err
			}
		}
	}
	x.keyIndex, x.cells = keys, make([]uint32, 0, keys.keys.Len())
	for row := range c.dataRows {
		text := c.valueOf(row)
		value, grown := c.addValue(text, row.Number)
		if err := c.file.budget.Take(2 * grown); err != nil {
			return err
		}
		x.cells = append(x.cells, value)
		c.countRow(row.Number, text)
	}
	return nil
}

// countRow counts a row that is more than a repetition.
func (c *columnReader) countRow(number int, value string) {
	if number == c.lastCounted { // hashing can make two rows of one
		return
	}
	c.rows, c.lastCounted = c.rows+1, number
	if value != "" {
		c.filled++
	}
}

// dataRows yields the rows that describe callers, with their numbers in the operator's file.
func (c *columnReader) dataRows(yield func(tablefile.Row) bool) {
	left := c.Count
	for row := range c.rowsToIndex() {
		left--
		row.Number = originalNumber(row, c.numbered)
		if !c.isData(row) {
			continue
		}
		if left == 0 && totalLabel.MatchString(row.Cell(c.keys[0])) {
			c.report(yamlfile.Warning, row.Number, c.keys[0], "remove the row of totals", "the last row looks like a total, not a caller")
			if c.isByNetwork() {
				continue
			}
		}
		if !yield(row) {
			return
		}
	}
}

// keyBytes is the memory for a key without its text: its entry in the set, its cell and the number of its row.
const keyBytes = tablefile.SetEntryBytes + 8

// reserve allocates the index for one key in each row, which avoids copies while it grows.
func (c *columnReader) reserve() error {
	rows, size, aliases := 0, 0, 0
	for row := range c.rowsToIndex() {
		if row.Comment {
			continue
		}
		if err := c.reservePath(row); err != nil {
			return err
		}
		rows++
		for i, column := range c.keys {
			cell, isSecret := row.Cell(column), c.part(i).Secret
			switch {
			case isSecret && (len(c.keys) > 1 || strings.HasPrefix(cell, caller.HashPrefix) || certainHash(cell) != ""):
				size += caller.HashedLen + i
			default:
				size += len(cell) + i
			}
			if isSecret && len(c.keys) == 1 && (possibleHash(cell) != "" || len(cell) == hashPairLen) {
				aliases++
			}
		}
	}
	if err := c.file.budget.Take(size + rows*keyBytes + aliases*(caller.HashedLen+keyBytes)); err != nil {
		return err
	}
	x := c.index
	x.keys.Reserve(rows, size)
	x.aliases.Reserve(aliases, aliases*caller.HashedLen)
	x.cells, x.numbers, x.aliasOf = make([]uint32, 0, rows), make([]int32, 0, rows), make([]uint32, 0, aliases)
	return nil
}

// reservePath takes the memory for finding the value in a row's cell.
func (c *columnReader) reservePath(row tablefile.Row) error {
	if c.value == noColumn || row.Comment {
		return nil
	}
	return c.path.Reserve(row.Cell(c.value))
}

// maxKeys bounds the keys of a column, of which a range of addresses has several.
const maxKeys = 4 * tablefile.MaxRows

// addRow makes some keys, and an alias unless that is "", find the value of a row. It reports whether the row
// is more than a repetition.
func (c *columnReader) addRow(row int, keys []string, alias, text string) (isDistinct bool, err error) {
	x, grown := c.index, 0
	for i, key := range keys {
		at, isNew := x.keys.Add(key)
		if alias != "" {
			x.addAlias(alias, at)
		}
		order := -1 // of this row's width and that of the row which has the key
		if !isNew {
			order = c.ranges.compareRow(at)
		}
		if order == 0 && string(x.Cell(at)) != text {
			c.reportConflict(row, int(x.numbers[at]))
		}
		isDistinct = isDistinct || order != 0
		if order >= 0 {
			continue
		}
		value, valueBytes := c.addValue(text, row)
		grown += c.ranges.assign(at) + valueBytes
		if !isNew {
			x.cells[at], x.numbers[at] = value, int32(row)
			continue
		}
		if i > 0 {
			grown += len(key) + keyBytes
		}
		x.cells, x.numbers = append(x.cells, value), append(x.numbers, int32(row))
	}
	if x.keys.Len() > maxKeys {
		return false, fmt.Errorf("its rows stand for more than %d keys or networks, which is the maximum", maxKeys)
	}
	return isDistinct, c.file.budget.Take(2 * grown) // what was not reserved is copied as it grows
}

func (c *columnReader) reportConflict(row, earlier int) {
	const format = "row %d has the same %s and a different %s"
	by, column := strings.Join(c.ByNames, "+"), c.Header.Cell(c.value)
	if c.mayRepeat {
		c.report(yamlfile.Warning, row, c.keys[0], "filter the list, or choose another column", format+", which is used", earlier, by, column)
	} else {
		c.report(yamlfile.Error, row, c.keys[0], "remove one of the rows", format, earlier, by, column)
	}
}

// appendKeys appends the keys under which requests find a row. There are none if a cell is invalid.
func (c *columnReader) appendKeys(dst []string, row tablefile.Row) (_ []string, alias string) {
	if len(c.By) == 1 && c.isByNetwork() {
		return c.appendNetworks(dst, row), ""
	}
	if len(c.By) == 1 {
		key, alias := c.textKey(row, 0)
		return append(dst, key), alias
	}
	dst = c.appendForms(dst, row, 0)
	for part := 1; part < len(c.By); part++ {
		var joined []string
		for _, form := range c.appendForms(nil, row, part) {
			for _, key := range dst {
				joined = append(joined, key+partSeparator+form)
			}
		}
		dst = joined
	}
	return dst, ""
}

// appendForms appends the forms that one part can have in a key of several columns.
func (c *columnReader) appendForms(dst []string, row tablefile.Row, part int) []string {
	if c.part(part).isNetwork() {
		return c.appendNetworks(dst, row)
	}
	key, alias := c.textKey(row, part)
	if c.part(part).Secret && !caller.IsHashed(key) {
		key, c.index.hasHashes = string(caller.AppendPlainHash(nil, []byte(key))), true
	}
	if alias != "" {
		return append(dst, key, alias)
	}
	return append(dst, key)
}

var totalLabel = regexp.MustCompile(`^(?i:(?:grand )?totals?|sum|summe|gesamt|totale|totaal|合计|合計):?$`)

// isData reports whether a row describes a caller, and reports rows that do not fit the header.
func (c *columnReader) isData(row tablefile.Row) bool {
	width := c.Header.Width()
	empty := slices.IndexFunc(c.keys, func(column int) bool { return row.Cell(column) == "" })
	hasKey := empty < 0
	switch {
	case row.Comment:
		c.comments++
		if len(row.Cells) >= max(width, 2) && hasKey && !strings.HasPrefix(row.Cells[0], "# ") {
			c.report(yamlfile.Warning, row.Number, wholeRow, "put the first cell in quotes to use the row, or a space after # to keep it as a comment",
				"the row starts with #, so it is skipped as a comment")
		}
		return false
	case slices.Equal(row.Cells, c.Header.Cells): // two exports were concatenated
		return false
	case c.Separator != 0 && row.Width() > len(c.Header.Cells):
		c.report(yamlfile.Error, row.Number, wholeRow, "put cells that contain the separator in quotes",
			"the row has %d cells, but the header has %d", row.Width(), len(c.Header.Cells))
		return false
	case len(row.Cells) < width:
		c.isIrregular = true
		c.report(yamlfile.Warning, row.Number, wholeRow, "add the missing cells, or start the line with # if it is a comment",
			"the row has %s, but the header has %d", yamlfile.Plural(len(row.Cells), "cell"), width)
		return hasKey && len(row.Cells) > c.value
	case !hasKey && c.valueOf(row) != "":
		c.report(yamlfile.Warning, row.Number, c.keys[empty], "fill in the cell, or remove the row", "the cell is empty, so the row matches nobody")
	}
	return hasKey
}

// textKey returns a part of a row's key in the form in which requests have the attribute. alias is another hash
// that the cell may stand for, or "".
func (c *columnReader) textKey(row tablefile.Row, part int) (key, alias string) {
	a, cell := c.part(part), row.Cell(c.keys[part])
	if a.Secret {
		if hash := certainHash(cell); hash != "" {
			c.index.hasHashes = true
			return hash, ""
		}
		if first, second, ok := cutHashPair(cell); ok {
			c.index.hasHashes = true
			return first, second
		}
	}
	key = a.normalizeCase(cell)
	if a.Secret {
		if hash := possibleHash(cell); hash != "" {
			return key, hash
		}
	}
	if problem, hint := c.keyProblem(key, a.Secret); problem != "" {
		shown := c.quote(cell)
		if a.Secret {
			shown = "the secret"
		}
		c.report(yamlfile.Warning, row.Number, c.keys[part], hint, "%s %s, so the row may match nobody", shown, problem)
	} else if a.Secret && isOtherHash(key) {
		c.report(yamlfile.Warning, row.Number, c.keys[part], "export the SHA-256 of the key, without a salt",
			"the secret is a hash, but not SHA-256, so the row may match nobody")
	}
	return key, ""
}
