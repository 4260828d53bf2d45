package show

import (
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Texts come from strangers: keys, names of nodes, messages. This file makes them harmless for a
// terminal and for a spreadsheet.

// Plain returns a text as it is, or quoted if it has characters that move the cursor or end a line
// or a column of a table.
func Plain(s string) string {
	if strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) }) {
		return strconv.Quote(s)
	}
	return s
}

// Visible returns a text of some lines without characters that move the cursor or change the
// terminal otherwise.
func Visible(s string) string {
	return strings.Map(func(r rune) rune {
		if r == '\n' || r == '\t' || unicode.IsPrint(r) {
			return r
		}
		return unicode.ReplacementChar
	}, s)
}

// cell returns a text that no spreadsheet takes for a formula, wherever it begins a new cell.
//
//   - Characters that cannot be printed, the semicolon and the percent sign are written as in URLs:
//     %09. Some spreadsheets begin a new cell at a tab or a semicolon.
//   - A text that begins as a formula gets a ' in front, and so does one that begins with '.
//
// To get the text back, drop a ' in front, and then decode it as a URL.
func cell(text string) string {
	var out strings.Builder
	for len(text) > 0 {
		r, size := utf8.DecodeRuneInString(text)
		raw := text[:size]
		text = text[size:]
		if r != '%' && r != ';' && unicode.IsPrint(r) && (r != utf8.RuneError || size > 1) {
			out.WriteString(raw)
			continue
		}
		for _, b := range []byte(raw) {
			fmt.Fprintf(&out, "%%%02X", b)
		}
	}
	return withoutFormula(out.String())
}

func withoutFormula(text string) string {
	first, _ := utf8.DecodeRuneInString(strings.TrimLeft(text, " \t\r\n"))
	if strings.ContainsRune("=+-@'＝＋－＠", first) {
		return "'" + text
	}
	return text
}
