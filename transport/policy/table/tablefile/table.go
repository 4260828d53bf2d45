// Package tablefile reads lookup tables as spreadsheet programs and people save them. It finds the
// encoding, the separator and the header row, and reads formatted numbers and dates. It does not know what
// the cells mean.
package tablefile

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"

	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

const (
	MaxRows  = 1_000_000
	MaxBytes = 128 << 20

	// maxPreamble is how many titles and comments may precede the header row.
	maxPreamble = 1000
)

// A File is a table whose layout is not known yet. The columns that a policy names decide which
// separator and which header row are the right ones.
type File struct {
	text       string
	separators []byte // the candidates; 0 stands for JSON and YAML
	budget     *Budget
	tables     []*Table // those that File.Table has returned

	json       []json.RawMessage // the top-level values of JSON or YAML; nil for CSV
	hasLines   bool              // the file's name says that each of them is a row
	jsonRows   packedRows
	fieldNames []string // the header, if jsonRows come from objects
	shapeErr   error    // why the values are no table; they may still be a list or a map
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
	Count     int  // the number of Rows, including comments
	Separator byte // 0 for YAML and JSON
	// Doubt says where a list of networks may have been misread, or is empty.
	Doubt string
	// SpareBytes is the part of the budget that a map needed only while it grew. Whoever uses the map releases it.
	SpareBytes int

	all           iter.Seq[Row] // the first `skipped` of them are the titles and the header
	skipped       int
	hasBareValues bool // it is a map from keys to values that have no name
}

// separatorLine is Excel's way to declare the separator.
var separatorLine = regexp.MustCompile(`^"?(?i:sep)=([[:punct:]\t])"?[,;\t]*[\r\n]`)

// Open decodes a file, and refers to src while the File is in use. JSON is recognized by its content, and YAML by the extension of name.
func Open(name string, src []byte, budget *Budget) (*File, error) {
	f, err := decode(name, src, budget)
	if err != nil || f.json == nil {
		return f, err
	}
	f.shapeErr = f.readJSONRows()
	if errors.Is(f.shapeErr, errMemory) { // reading it as another shape would be a misreading
		return f, f.shapeErr
	}
	if f.shapeErr != nil {
		f.jsonRows = packedRows{}
		f.budget.Release(len(f.text))
	}
	return f, nil
}

// decode finds the format of a file.
func decode(name string, src []byte, budget *Budget) (*File, error) {
	if len(src) > MaxBytes { // only its beginning was read
		return nil, fmt.Errorf("the file is larger than %d MiB: remove the columns that the policy does not use", MaxBytes>>20)
	}
	if bytes.HasPrefix(src, []byte("PK\x03\x04")) || bytes.HasPrefix(src, []byte("\xd0\xcf\x11\xe0")) {
		return nil, errors.New("the file is a workbook: export the sheet as CSV")
	}
	if bytes.HasPrefix(src, []byte("\x1f\x8b")) {
		return nil, errors.New("the file is compressed with gzip: decompress it, or send it with Content-Encoding: gzip")
	}
	if err := budget.Take(len(src)); err != nil {
		return nil, err
	}
	f := &File{separators: []byte(",;\t|"), budget: budget}
	src = textfile.Decode(src)
	if err := textfile.Check(src); err != nil {
		return nil, err
	}
	f.text = viewOf(src)
	if trim(f.text) == "" {
		return nil, errors.New("the file is empty: the first row must contain the column names")
	}
	extension := strings.ToLower(filepath.Ext(name))
	f.hasLines = extension == ".jsonl" || extension == ".ndjson"
	isStructured := f.hasLines || slices.Contains([]string{".yaml", ".yml", ".json"}, extension)
	if isStructured || strings.ContainsAny(trim(f.text)[:1], "[{") {
		if err := f.readStructured(src, isStructured); err != nil || f.json != nil {
			return f, err
		}
	}
	if m := separatorLine.FindStringSubmatch(f.text); m != nil {
		f.separators = []byte(m[1])
	}
	return f, budget.Take(csvBytes(f.text, f.separators))
}

// readStructured reads the text if it is JSON, and otherwise as YAML if orYAML is set.
func (f *File) readStructured(src []byte, orYAML bool) error {
	if err := f.budget.Take(jsonBytes(f.text)); err != nil {
		return err
	}
	values, isJSON := splitJSON(src)
	if !isJSON && !orYAML {
		return nil
	}
	if !isJSON {
		var err error
		values, err = yamlAsJSON(f.text, f.budget)
		if err != nil {
			return err
		}
	}
	f.json, f.separators = values, []byte{0}
	return nil
}

// scan is like the function of that name, for any format.
func (f *File) scan(separator byte, yield func(Row) bool) error {
	switch {
	case separator != 0:
		return scan(f.text, separator, yield)
	case f.fieldNames == nil || yield(Row{Cells: f.fieldNames}):
		f.jsonRows.padded(len(f.fieldNames))(yield) // an object may omit fields
	}
	return nil
}

// Table returns the table whose header has the most of the named columns. The caller finds out
// with [Table.Columns] whether it has all of them. Calls that find the same header return the same Table.
func (f *File) Table(columns ...string) (*Table, error) {
	if f.shapeErr != nil {
		return nil, f.shapeErr
	}
	best := f.findHeader(columns)
	if best.score <= 1 && len(f.json) > 1 && f.json[0][0] == '{' {
		for c := range containersIn(f.json[0]) {
			if c.isListOfObjects() {
				return nil, quoting("the file has several pages", ", each with the list %[1]s: join them, for example with jq -c '%[1]s[]'", c.path())
			}
		}
	}
	for _, t := range f.tables {
		if t.Separator == best.separator && t.skipped == best.index+1 {
			return t, nil
		}
	}
	t := &Table{Header: best.row, Separator: best.separator, skipped: best.index + 1}
	var err error
	t.all = func(yield func(Row) bool) { err = f.scan(best.separator, yield) }
	comments := 0
	for row := range t.Rows() {
		t.Count++
		if row.Comment {
			comments++
		}
	}
	switch {
	case err != nil:
		return nil, err
	case best.score < 0:
		return nil, errors.New("the file is empty: the first row must contain the column names")
	case t.Count-comments > MaxRows:
		return nil, tooManyRows(t.Count - comments)
	}
	f.tables = append(f.tables, t)
	return t, nil
}

func tooManyRows(count int) error {
	return fmt.Errorf("the file has %d rows; the maximum is %d", count, MaxRows)
}

// findHeader returns the best header. Its score is negative if the file has no rows.
func (f *File) findHeader(columns []string) header {
	best := header{separator: f.separators[0], score: -1}
	for _, separator := range f.separators {
		index := 0
		_ = f.scan(separator, func(row Row) bool { // a wrong separator may cause errors
			if h := (header{separator, index, row, score(row, columns)}); h.beats(best) {
				best = h
				best.row.Cells = slices.Clone(row.Cells)
			}
			index++
			return index < maxPreamble && f.fieldNames == nil
		})
	}
	return best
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
		if len(find(row, ColumnOf(row, name))) > 0 {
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

// Fold reduces a text to its letters and digits, in lowercase. One that is far too long for a name stays as it is.
func Fold(text string) string {
	const maxName = 4 << 10
	if len(text) > maxName {
		return text
	}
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
func IsFormulaError(cell string) bool {
	return (strings.HasPrefix(cell, "#") || strings.HasPrefix(cell, "Err:")) && formulaError.MatchString(cell)
}
