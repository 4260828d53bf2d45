package tablefile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"regexp"
	"strings"
	"unsafe"
)

// This file splits CSV. encoding/csv does not fit: it does not end a line at a lone CR, it hides
// comments and blank rows, and it either refuses ="00123" or, with LazyQuotes, lets an unclosed
// quote swallow the rest of the file.

// scan calls yield for each row that is not blank, until that returns false. The Cells of a row are valid
// until the next one.
func scan(text string, separator byte, yield func(Row) bool) error {
	var row Row
	for row.Number = 1; text != ""; row.Number++ {
		row.Comment = isComment(text, separator)
		if row.Comment { // it ends with its line, whatever quotes it has
			line := text[:endOfCell(text, '\n')]
			row.Cells, _, _ = cutRecord(row.Cells[:0], line, separator)
			text = skipLineEnd(text[len(line):])
		} else {
			var err error
			row.Cells, text, err = cutRecord(row.Cells[:0], text, separator)
			if err != nil {
				return fmt.Errorf("row %d, column %d: %w", row.Number, len(row.Cells)+1, err)
			}
		}
		if row.Width() > 0 && !yield(row) {
			break
		}
	}
	return nil
}

// maxColumns bounds the memory for one row.
const maxColumns = 1 << 19

// numberedName matches the beginning of a name such as "#1 Plumbing".
var numberedName = regexp.MustCompile(`^#\d+ \pL`)

// isComment reports whether text begins with a comment. Spreadsheets do not quote a cell that
// starts with #, so a name such as "#1 Plumbing" or an error such as #N/A begins an ordinary row.
func isComment(text string, separator byte) bool {
	if text[0] != '#' {
		return false
	}
	line := text[:endOfCell(text, '\n')]
	first, _, more := strings.Cut(line, string(separator))
	isCell := numberedName.MatchString(first) || IsFormulaError(first)
	return !more || !isCell
}

// cutRecord appends the cells of the first record, and returns the text after it.
func cutRecord(cells []string, text string, separator byte) (_ []string, rest string, err error) {
	for len(cells) < maxColumns {
		end := endOfCell(text, separator)
		cell := text[:end]
		if isPlain(cell) {
			text = text[end:]
		} else {
			cell, text, err = cutCell(text, separator)
			if err != nil {
				return cells, "", err
			}
			cell = trim(withoutFormula(cell))
		}
		cells = append(cells, cell)
		if text == "" || text[0] != separator {
			return cells, skipLineEnd(text), nil
		}
		text = text[1:]
	}
	return cells, "", errors.New("the row has too many cells")
}

// isPlain reports whether the text up to a separator is a cell without quotes, a formula or spaces around it.
func isPlain(cell string) bool {
	if cell == "" {
		return false
	}
	first, last := cell[0], cell[len(cell)-1]
	return first > '"' && first <= '~' && first != '=' && last > ' ' && last <= '~'
}

// cutCell returns the first cell, and the text from the separator or line end after it.
func cutCell(text string, separator byte) (cell, rest string, err error) {
	blanks := " \t"
	if separator == '\t' {
		blanks = " "
	}
	inside, quoted := strings.CutPrefix(strings.TrimLeft(text, blanks), `"`)
	if !quoted {
		end := endOfCell(text, separator)
		return text[:end], text[end:], nil
	}
	end := closingQuote(inside)
	if end < 0 {
		return "", "", errors.New(`the cell opens a quote that is never closed: write a literal quote as "" inside quotes`)
	}
	rest = strings.TrimLeft(inside[end+1:], blanks)
	if endOfCell(rest, separator) > 0 {
		return "", "", errors.New(`text follows the closing quote of the cell: write a literal quote as "" inside quotes`)
	}
	cell = inside[:end]
	if strings.ContainsAny(cell, "\"\r") {
		cell = unescape.Replace(cell)
	}
	return cell, rest, nil
}

var unescape = strings.NewReplacer(`""`, `"`, "\r\n", "\n")

// closingQuote returns the index of the first quote that is not doubled, or -1.
func closingQuote(text string) int {
	for i := 0; ; i += len(`""`) {
		next := strings.IndexByte(text[i:], '"')
		if next < 0 {
			return -1
		}
		i += next
		if !strings.HasPrefix(text[i:], `""`) {
			return i
		}
	}
}

// withoutFormula unwraps ="00123", which exports write to make Excel keep leading zeros.
func withoutFormula(cell string) string {
	inside, found := strings.CutPrefix(strings.TrimSpace(cell), `="`)
	if found && inside != "" && strings.IndexByte(inside, '"') == len(inside)-1 {
		return inside[:len(inside)-1]
	}
	return cell
}

func skipLineEnd(text string) string {
	return strings.TrimPrefix(strings.TrimPrefix(text, "\r"), "\n")
}

// endOfCell returns the index of the first separator or line end, or the length of the text. It tests eight bytes
// at a time, because every pass over a table spends most of its time here.
func endOfCell(text string, separator byte) int {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	view, i := unsafe.Slice(unsafe.StringData(text), len(text)), 0
	for ; i+8 <= len(view); i += 8 {
		word := binary.LittleEndian.Uint64(view[i:])
		// A byte that matches becomes zero. Subtracting 1 then sets its high bit, and that of no earlier byte.
		a, b, c := word^(ones*uint64(separator)), word^(ones*'\n'), word^(ones*'\r')
		if found := ((a-ones)&^a | (b-ones)&^b | (c-ones)&^c) & highBits; found != 0 {
			return i + bits.TrailingZeros64(found)/8
		}
	}
	for ; i < len(text); i++ {
		if c := text[i]; c == separator || c == '\n' || c == '\r' {
			return i
		}
	}
	return len(text)
}
