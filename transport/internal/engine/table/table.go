// Package table reads lookup tables as spreadsheet programs and people save them. It finds the
// encoding, the separator and the header row, and reads formatted numbers and dates. It does not know what
// the cells mean.
package table

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/unicode/norm"

	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

const (
	MaxRows  = 100_000
	MaxBytes = 16 << 20

	// maxPreamble is how many titles and comments may precede the header row.
	maxPreamble = 1000
)

// A File is a table whose layout is not known yet. The columns that a policy names decide which
// separator and which header row are the right ones.
type File struct {
	// GuessedEncoding reports that the file is not Unicode and was read as Windows-1252.
	GuessedEncoding bool

	text       string
	separators []byte         // the candidates; 0 stands for YAML
	rows       map[byte][]Row // the whole file, for each separator that was chosen

	json      []json.RawMessage // the top-level values of JSON or YAML; nil for CSV
	hasLines  bool              // the file's name says that each of them is a row
	hasHeader bool              // the first row has the names of the fields of objects
	shapeErr  error             // why the values are no table; they may still be a list
}

// A Row is one record of a file. Blank records are left out.
type Row struct {
	Number  int // as a spreadsheet program shows it, counting titles and blank rows
	Cells   []string
	Comment bool // the line starts with #
}

// Cell returns the cell in a column, or "" if the row is too short.
func (r Row) Cell(column int) string {
	if column >= len(r.Cells) {
		return ""
	}
	return r.Cells[column]
}

// Width returns the number of cells up to the last one that is not empty.
func (r Row) Width() int {
	n := len(r.Cells)
	for n > 0 && r.Cells[n-1] == "" {
		n--
	}
	return n
}

// A Table is the header row of a file and the rows below it.
type Table struct {
	Header    Row
	Rows      []Row
	Separator byte // 0 for YAML and JSON
	// Doubt says where a list of networks may have been misread, or is empty.
	Doubt string

	titles []Row // above the header
}

// Text converts a table to UTF-8. It reads UTF-16, and takes every byte that is not valid UTF-8
// for Windows-1252, which Excel's plain CSV format uses in Western Europe and the Americas.
func Text(src []byte) (text string, guessed bool) {
	src = yamlfile.UTF8(src)
	if utf8.Valid(src) {
		return string(src), false
	}
	var b strings.Builder
	for len(src) > 0 {
		r, size := utf8.DecodeRune(src)
		if r == utf8.RuneError && size == 1 {
			r = charmap.Windows1252.DecodeByte(src[0])
		}
		b.WriteRune(r)
		src = src[size:]
	}
	return b.String(), true
}

// separatorLine is Excel's way to declare the separator.
var separatorLine = regexp.MustCompile(`^"?(?i:sep)=([[:punct:]\t])"?[,;\t]*[\r\n]`)

// Open decodes a file. JSON is recognized by its content, and YAML by the extension of name.
func Open(name string, src []byte, budget *Budget) (*File, error) {
	if len(src) > MaxBytes { // only its beginning was read
		return nil, fmt.Errorf("the file is larger than %d MiB: remove the columns that the policy does not use", MaxBytes>>20)
	}
	if bytes.HasPrefix(src, []byte("PK\x03\x04")) || bytes.HasPrefix(src, []byte("\xd0\xcf\x11\xe0")) {
		return nil, errors.New("the file is a workbook: export the sheet as CSV")
	}
	if err := budget.Take(2 * len(src)); err != nil { // the file, and its text
		return nil, err
	}
	f := &File{separators: []byte(",;\t|"), rows: map[byte][]Row{}}
	f.text, f.GuessedEncoding = Text(src)
	if trim(f.text) == "" {
		return nil, errors.New("the file is empty: the first row must contain the column names")
	}
	extension := strings.ToLower(filepath.Ext(name))
	f.hasLines = extension == ".jsonl" || extension == ".ndjson"
	isStructured := f.hasLines || slices.Contains([]string{".yaml", ".yml", ".json"}, extension)
	if isStructured || strings.ContainsAny(trim(f.text)[:1], "[{") {
		if err := f.readStructured(isStructured, budget); err != nil || f.json != nil {
			return f, err
		}
	}
	if m := separatorLine.FindStringSubmatch(f.text); m != nil {
		f.separators = []byte(m[1])
	}
	return f, budget.Take(csvBytes(f.text, f.separators))
}

// readStructured reads the text if it is JSON, and otherwise as YAML if orYAML is set.
func (f *File) readStructured(orYAML bool, budget *Budget) error {
	if err := budget.Take(jsonBytes(f.text)); err != nil {
		return err
	}
	values, isJSON := splitJSON(f.text)
	if !isJSON && !orYAML {
		return nil
	}
	if !isJSON {
		var err error
		if values, err = yamlAsJSON(f.text, budget); err != nil {
			return err
		}
	}
	f.json, f.separators = values, []byte{0}
	f.rows[0], f.shapeErr = f.jsonRows()
	if !f.hasHeader {
		return nil
	}
	rows := f.rows[0]
	width := len(rows[0].Cells)
	if err := budget.Take(max(cellBytes*(width*len(rows)-strings.Count(f.text, ",")), 0)); err != nil {
		return err
	}
	for i := range rows { // an object may omit fields
		rows[i].Cells = append(rows[i].Cells, make([]string, width-len(rows[i].Cells))...)
	}
	return nil
}

// Table returns the table whose header has the most of the named columns. The caller finds out
// with [Table.Columns] whether it has all of them.
func (f *File) Table(columns ...string) (*Table, error) {
	if f.shapeErr != nil {
		return nil, f.shapeErr
	}
	best := header{score: -1}
	for _, separator := range f.separators {
		rows, known := f.rows[separator]
		if !known {
			rows, _ = split(f.text, separator, maxPreamble) // a wrong separator may cause errors
		}
		if f.hasHeader {
			rows = rows[:1]
		}
		for i, row := range rows[:min(len(rows), maxPreamble)] {
			if h := (header{separator, i, row, score(row, columns)}); h.beats(best) {
				best = h
			}
		}
	}
	if best.score <= 1 && len(f.json) > 1 && f.json[0][0] == '{' {
		if lists := listsIn(f.json[0], "", 0); len(lists) > 0 {
			return nil, fmt.Errorf("the file has several pages, each with the list %[1]s: join them, for example with jq -c '%[1]s[]'", lists[0].path)
		}
	}
	if best.score < 0 {
		best.separator = f.separators[0]
	}
	rows, known := f.rows[best.separator]
	if !known {
		var err error
		rows, err = split(f.text, best.separator, len(f.text))
		if err != nil {
			return nil, err
		}
		f.rows[best.separator] = rows
	}
	if len(rows) == 0 {
		return nil, errors.New("the file is empty: the first row must contain the column names")
	}
	t := &Table{Header: rows[best.index], Rows: rows[best.index+1:], Separator: best.separator, titles: rows[:best.index]}
	count := 0
	for _, row := range t.Rows {
		if !row.Comment {
			count++
		}
	}
	if count > MaxRows {
		return nil, fmt.Errorf("the file has %d rows; the maximum is %d", count, MaxRows)
	}
	return t, nil
}

// A header is a candidate for the header row.
type header struct {
	separator byte
	index     int
	row       Row
	score     int
}

// score rates a row as the header. A comment can be the header, because a column may be called #,
// but it loses against another row with the same columns.
func score(row Row, columns []string) int {
	score := 0
	for _, name := range columns {
		if len(find(row, name)) > 0 {
			score += 2
		}
	}
	if !row.Comment {
		score++
	}
	return score
}

// beats reports whether h is a better header than one that was found earlier. If neither has any
// of the columns, the wider one makes the better error message.
func (h header) beats(earlier header) bool {
	if h.score == earlier.score && h.score <= 1 {
		return h.row.Width() > earlier.row.Width()
	}
	return h.score > earlier.score
}

// Columns returns the indexes of the columns with a name. If no heading is exactly the name, it
// ignores case, spaces and punctuation: "API Key" is api_key.
func (t *Table) Columns(name string) []int { return find(t.Header, name) }

func find(row Row, name string) []int {
	var exact, similar []int
	folded := Fold(name)
	for i, cell := range row.Cells {
		switch {
		case cell == name:
			exact = append(exact, i)
		case folded != "" && Fold(cell) == folded:
			similar = append(similar, i)
		}
	}
	if exact != nil {
		return exact
	}
	return similar
}

// Fold reduces a text to its letters and digits, in lowercase.
func Fold(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToLower(r)
		}
		return -1
	}, norm.NFKC.String(text))
}

// trim removes spaces and invisible characters from both ends of a cell. Ctrl-Z ends files from DOS.
func trim(cell string) string {
	return strings.TrimFunc(cell, func(r rune) bool { return unicode.IsSpace(r) || yamlfile.IsInvisible(r) || r == 0x1a })
}

var formulaError = regexp.MustCompile(`^(?:#N/[AD]|#NV|#[\p{Lu}¡¿][\p{Lu}\d/_]+[!?]|###+|Err:\d{3})$`)

// IsFormulaError reports whether a cell holds a spreadsheet's error, such as #DIV/0! or #N/A.
func IsFormulaError(cell string) bool { return formulaError.MatchString(cell) }
