package table

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// This file splits CSV. encoding/csv does not fit: it does not end a line at a lone CR, it hides
// comments and blank rows, and it either refuses ="00123" or, with LazyQuotes, lets an unclosed
// quote swallow the rest of the file.

// split returns at most limit rows. After an error, it returns the rows before it.
func split(text string, separator byte, limit int) ([]Row, error) {
	rows := make([]Row, 0, min(limit, countLines(text), MaxRows+1))
	for number := 1; text != "" && len(rows) < limit; number++ {
		row := Row{Number: number, Comment: isComment(text, separator)}
		var err error
		if row.Comment { // it ends with its line, whatever quotes it has
			line := text[:indexOrEnd(text, "\r\n")]
			row.Cells, _, _ = cutRecord(line, separator)
			text = skipLineEnd(text[len(line):])
		} else {
			row.Cells, text, err = cutRecord(text, separator)
			if err != nil {
				return rows, fmt.Errorf("row %d, column %d: %w", number, len(row.Cells)+1, err)
			}
		}
		if row.Width() > 0 {
			rows = append(rows, row)
		}
	}
	return rows, nil
}

// numberedName matches the beginning of a name such as "#1 Plumbing".
var numberedName = regexp.MustCompile(`^#\d+ \pL`)

// isComment reports whether text begins with a comment. Spreadsheets do not quote a cell that
// starts with #, so a name such as "#1 Plumbing" or an error such as #N/A begins an ordinary row.
func isComment(text string, separator byte) bool {
	if text[0] != '#' {
		return false
	}
	line := text[:indexOrEnd(text, "\r\n")]
	first, _, more := strings.Cut(line, string(separator))
	isCell := numberedName.MatchString(first) || IsFormulaError(first)
	return !more || !isCell
}

// cutRecord returns the cells of the first record, and the text after it.
func cutRecord(text string, separator byte) (cells []string, rest string, err error) {
	for {
		var cell string
		cell, text, err = cutCell(text, separator)
		if err != nil {
			return cells, "", err
		}
		cells = append(cells, trim(withoutFormula(cell)))
		if text == "" || text[0] != separator {
			return cells, skipLineEnd(text), nil
		}
		text = text[1:]
	}
}

// cutCell returns the first cell, and the text from the separator or line end after it.
func cutCell(text string, separator byte) (cell, rest string, err error) {
	ends := string(separator) + "\r\n"
	blanks := " \t"
	if separator == '\t' {
		blanks = " "
	}
	inside, quoted := strings.CutPrefix(strings.TrimLeft(text, blanks), `"`)
	if !quoted {
		end := indexOrEnd(text, ends)
		return text[:end], text[end:], nil
	}
	end := closingQuote(inside)
	if end < 0 {
		return "", "", errors.New(`the cell opens a quote that is never closed: write a literal quote as "" inside quotes`)
	}
	rest = strings.TrimLeft(inside[end+1:], blanks)
	if indexOrEnd(rest, ends) > 0 {
		return "", "", errors.New(`text follows the closing quote of the cell: write a literal quote as "" inside quotes`)
	}
	return unescape.Replace(inside[:end]), rest, nil
}

var unescape = strings.NewReplacer(`""`, `"`, "\r\n", "\n")

// closingQuote returns the index of the first quote that is not doubled, or -1.
func closingQuote(text string) int {
	for i := 0; i < len(text); i++ {
		if text[i] != '"' {
			continue
		}
		if !strings.HasPrefix(text[i:], `""`) {
			return i
		}
		i++
	}
	return -1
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

func indexOrEnd(text, chars string) int {
	if i := strings.IndexAny(text, chars); i >= 0 {
		return i
	}
	return len(text)
}
