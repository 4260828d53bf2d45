package table

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// This file reads lists, which have no header and only say who is on them.

// Networks returns the addresses and networks of a file, as a table with one column of that name.
// In JSON and YAML they may stand anywhere, because every provider has its own shape. In text, a
// line without exactly one becomes a row as it is, for the caller to report.
func (f *File) Networks(name string, isNetwork func(cell string) bool) (*Table, error) {
	if f.json != nil {
		rows, doubt, err := f.jsonNetworks(func(s string) bool { return isNetwork(s) || looksLikeAddress.MatchString(s) })
		if err != nil {
			return nil, err
		}
		return &Table{Header: Row{Cells: []string{name}}, Rows: rows, Separator: f.separators[0], Doubt: doubt}, nil
	}
	var rows []Row
	lines := splitLines(f.text)
	hasHeading, doubt := false, ""
	for i, line := range lines {
		line = trim(listComment.ReplaceAllString(line, ""))
		words := strings.FieldsFunc(line, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune(`,;|"'`, r) })
		found := slices.DeleteFunc(slices.Clone(words), func(word string) bool { return !isNetwork(word) })
		switch {
		case len(words) == 0:
			continue
		case len(found) == 0 && len(rows) == 0 && !hasHeading && !looksLikeAddress.MatchString(line):
			hasHeading = true
			if i := slices.IndexFunc(words, namesExtent); i > 0 {
				doubt = fmt.Sprintf("the column %.64q is ignored, so each row matches only one address", words[i])
			}
		case len(found) == 1 || (len(lines) == 1 && len(found) == len(words)):
		default:
			found = []string{line}
		}
		if doubt == "" && addressWithExtent.MatchString(line) {
			doubt = fmt.Sprintf("%.80s is not read as a range or a network", line)
		}
		for _, network := range found {
			rows = append(rows, Row{Number: i + 1, Cells: []string{network}})
		}
	}
	list, err := f.list(name, rows)
	if err == nil {
		list.Doubt = doubt
	}
	return list, err
}

var (
	listComment      = regexp.MustCompile(`(?:#|(?:^|\s)(?:;|//)).*`)
	keyComment       = regexp.MustCompile(`^(\s*(?:"[^"]*"|[^\s"#][^"]*?))\s+#(?:\D.*)?$`) // "Shop #1" is a key
	looksLikeAddress = regexp.MustCompile(`^\d+\.\d+\.\d+\.\d+`)
	// addressWithExtent is an address, a space, and then a prefix length, a mask or another address.
	addressWithExtent = regexp.MustCompile(`^[\da-fA-F:.]*[:.][\da-fA-F]*\s+(?:/\s*\d+(?:\s.*)?|\d+\.\d+\.\d+\.\d+)$`)
)

// namesExtent reports whether a heading is that of a prefix length or a mask.
func namesExtent(heading string) bool {
	name := Fold(heading)
	return maskName.MatchString(name) && !strings.HasSuffix(name, "cidr") && !strings.HasSuffix(name, "prefix") // those may be networks
}

func splitLines(text string) []string {
	return strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(strings.TrimRight(text, "\r\n")), "\n")
}

// IsJSON reports whether the file is JSON or YAML.
func (f *File) IsJSON() bool { return f.json != nil }

// Keys returns a file with one key on each line, or a list of strings, as a table with one column of
// that name. It returns nil if the file has another shape.
func (f *File) Keys(name string) (*Table, error) {
	if f.json != nil {
		isNested := func(item json.RawMessage) bool { return item[0] == '[' || item[0] == '{' }
		if len(f.json) > 1 || f.json[0][0] != '[' || slices.ContainsFunc(itemsOf(f.json[0]), isNested) {
			return nil, nil
		}
		return f.list(name, f.jsonStrings())
	}
	lines := splitLines(f.text)
	for i, line := range lines {
		lines[i] = keyComment.ReplaceAllString(line, "$1")
	}
	rows, err := split(strings.Join(lines, "\n"), ',', len(f.text))
	hasColumns := func(r Row) bool { return !r.Comment && (r.Width() > 1 || strings.ContainsAny(r.Cell(0), ";\t")) }
	if err != nil || slices.ContainsFunc(rows, hasColumns) {
		return nil, err
	}
	return f.list(name, rows)
}

// jsonStrings returns a row for each string or number.
func (f *File) jsonStrings() (rows []Row) {
	for _, value := range f.json {
		in := json.NewDecoder(bytes.NewReader(value))
		in.UseNumber()
		for token, err := in.Token(); err == nil; token, err = in.Token() {
			text, _ := token.(string)
			if number, ok := token.(json.Number); ok {
				text = string(number)
			}
			if text = trim(text); text != "" {
				rows = append(rows, Row{Number: len(rows) + 1, Cells: []string{text}})
			}
		}
	}
	return rows
}

func (f *File) list(name string, rows []Row) (*Table, error) {
	if len(rows) > MaxRows {
		return nil, fmt.Errorf("the file has %d rows; the maximum is %d", len(rows), MaxRows)
	}
	return &Table{Header: Row{Cells: []string{name}}, Rows: rows, Separator: f.separators[0]}, nil
}
