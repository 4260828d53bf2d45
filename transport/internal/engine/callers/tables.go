package callers

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/table"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// This file connects attributes to tables, in which an operator lists callers:
//
//	tables: { customers: customers.csv }
//	attributes: { plan: { table: customers, by: api_key, column: plan } }
//
// table_keys.go reads the column of keys, table_values.go and table_numbers.go check the column of
// values against the rules, and table_lookup.go finds the row of a request.

// MaxTable is the size limit of a table, in bytes.
const MaxTable = table.MaxBytes

// A TableInfo describes a table that a policy has read.
type TableInfo struct {
	Name     string // the name under `tables`
	File     string // the file name, without a directory
	Rows     int    // the number of rows that identify a caller
	Comments int    // the number of comment lines below the header
}

// A tableFile is one entry of `tables`.
type tableFile struct {
	TableInfo
	at       *yaml.Node
	content  *table.File // nil if the file has an error
	used     bool
	columns  []*tableColumn
	reported map[string]bool // messages, because several attributes may read the same rows
}

// A tableColumn is a source that reads a table, while the policy is being read.
type tableColumn struct {
	*table.Table
	d          *Reader
	file       *tableFile
	at         *yaml.Node
	attribute  int            // the index of the attribute that has the source
	source     request.Source // a copy, which shares its maps with the original
	key, value int            // the indexes of the two columns
	entries    []tableEntry
	problems   map[string]int // how many rows have each kind of problem, by its hint
}

// A tableEntry is a row that identifies a caller. key is its key in Source.Rows.
type tableEntry struct {
	row table.Row
	key string
}

// ReadTables reads `tables`. files are the candidates for the files that it names.
func (d *Reader) ReadTables(val *yaml.Node, files []yamlfile.File) {
	d.tables = map[string]*tableFile{}
	if val.Kind != yaml.MappingNode {
		d.Errorf(val, "tables: { customers: customers.csv }", "tables must be a map of names to files")
		return
	}
	d.Entries(val, "tables", "table ", func(name, val *yaml.Node) {
		t := &tableFile{TableInfo: TableInfo{Name: name.Value}, at: val, reported: map[string]bool{}}
		d.tables[name.Value] = t
		var ok bool
		t.File, ok = d.Text(val, "tables")
		if !ok {
			return
		}
		path := filepath.Join(filepath.Dir(d.File), t.File)
		at := slices.IndexFunc(files, func(f yamlfile.File) bool { return f.Name == path })
		if at < 0 || t.File != filepath.Base(t.File) {
			d.Errorf(val, "", "table %s: cannot read file %s in the policy's directory", t.Name, yamlfile.Quote(t.File))
			return
		}
		var err error
		t.content, err = table.Open(t.File, files[at].Src, d.Budget)
		if err != nil {
			d.unreadable(t, err)
		}
	})
}

func (d *Reader) unreadable(t *tableFile, err error) bool {
	t.content = nil
	return d.Errorf(t.at, "", "table %s: %s: %v", t.Name, t.File, err)
}

// tableSource completes the source { table: NAME, by: ATTRIBUTE, column: NAME }.
func (d *Reader) tableSource(s *request.Source, at *yaml.Node, fields map[string]*yaml.Node) bool {
	what := "table " + yamlfile.Quote(s.Name) + ": "
	file := d.tables[s.Name]
	if file == nil {
		d.Errorf(at, yamlfile.DidYouMean(s.Name, slices.Sorted(maps.Keys(d.tables))), "%snot defined under tables", what)
	}
	by, column := fields["by"], fields["column"]
	if by == nil {
		return d.Errorf(at, "{ table: "+s.Name+", by: api_key, column: plan }", "%sby is missing", what)
	}
	_, ok := d.Text(by, "by")
	if ok && column != nil {
		_, ok = d.Text(column, "column")
	}
	if !ok {
		return false
	}
	s.Attribute, ok = d.attribute(by.Value)
	if !ok {
		return d.Errorf(by, d.unknownAttributeHint("by", by.Value), "by: attribute %s is not defined before this one",
			yamlfile.Quote(by.Value))
	}
	d.Callers.Attributes[s.Attribute].UsedAsInput = true
	if file == nil || file.content == nil {
		return false
	}
	file.used = true
	rows, err := file.rowsFor(&d.Callers.Attributes[s.Attribute], column)
	if err != nil {
		return d.unreadable(file, err)
	}
	c := &tableColumn{Table: rows, d: d, file: file, at: at, value: noColumn, attribute: len(d.Callers.Attributes), problems: map[string]int{}}
	c.key, ok = c.find(by)
	if !ok {
		return false
	}
	if column != nil {
		c.value, ok = c.find(column)
	}
	if !ok {
		return false
	}
	if d.Callers.Attributes[s.Attribute].IsNetwork() {
		c.checkNetworkShape()
	}
	kept := c.keptBytes(d.Callers.Attributes[s.Attribute].Secret)
	if c.keepsNumbers(s) {
		kept += numberBytes * len(c.Rows)
	}
	if err := d.Budget.Take(kept + readingRowBytes*len(c.Rows)); err != nil {
		return d.unreadable(file, err)
	}
	d.TableBytes += kept
	c.readRows(s)
	if c.keepsNumbers(s) {
		c.keepNumbers(s.Index)
	}
	c.source = *s
	file.columns = append(file.columns, c)
	return true
}

// rowsFor returns the rows that an attribute selects from. Without a column, the file may be a list.
func (t *tableFile) rowsFor(by *Attribute, column *yaml.Node) (*table.Table, error) {
	names := []string{by.Name}
	if column != nil {
		names = append(names, column.Value)
	}
	rows, err := t.content.Table(names...)
	if err == nil && len(rows.Columns(by.Name)) > 0 {
		// Only a list can put an address together with its mask.
		isList := column == nil && by.IsNetwork() && t.content.IsJSON() && rows.NetworkColumn(rows.Columns(by.Name)[0]) != ""
		if !isList {
			return rows, nil
		}
	}
	if !by.IsNetwork() {
		if list, listErr := t.content.Keys(by.Name); column == nil && (list != nil || listErr != nil) {
			return list, listErr
		}
		return rows, err
	}
	isNetwork := func(cell string) bool { _, ok := parseLooseNetwork(cell); return ok }
	list, listErr := t.content.Networks(by.Name, isNetwork)
	hasNetworks := listErr == nil && slices.ContainsFunc(list.Rows, func(r table.Row) bool { return isNetwork(r.Cell(0)) })
	switch {
	case column == nil && (listErr != nil || len(list.Rows) > 0):
		return list, listErr
	case hasNetworks:
		return nil, fmt.Errorf("the file has addresses, but no column called %s: remove `column` to test whether a caller is listed, "+
			"or give the file the header %[1]s,%s", by.Name, column.Value)
	}
	return rows, err
}

// noColumn is the index of the values of a source without `column`, which gives every row listed.
const (
	noColumn = -1
	listed   = "true"
)

func (c *tableColumn) valueOf(row table.Row) string {
	if c.value == noColumn {
		return listed
	}
	return row.Cell(c.value)
}

// The memory overhead of a row, in bytes: permanent in the policy's map, and temporary during parsing.
const keptRowBytes, readingRowBytes = 64, 100

// keptBytes estimates the memory of the column's rows.
func (c *tableColumn) keptBytes(secret bool) (bytes int) {
	for _, row := range c.Rows {
		key := row.Cell(c.key)
		bytes += keptRowBytes + len(key) + len(c.valueOf(row))
		if secret && !strings.HasPrefix(key, HashPrefix) { // it can also be found by its hash
			bytes += keptRowBytes + hashedLen
		}
	}
	return bytes
}

// find returns the index of the column that a node names.
func (c *tableColumn) find(name *yaml.Node) (int, bool) {
	what := "table " + yamlfile.Quote(c.file.Name) + ": "
	found := c.Columns(name.Value)
	if len(found) == 0 {
		headings := c.Header.Cells[:c.Header.Width()]
		hint := cmp.Or(yamlfile.DidYouMean(name.Value, headings), "available columns: "+strings.Join(headings, ", "))
		return 0, c.d.Errorf(name, hint, "%sunknown column %s", what, yamlfile.Quote(name.Value))
	}
	if len(found) > 1 {
		c.d.At(yamlfile.Warning, name, "rename one of them", "%scolumns %d and %d are both called %s; the first is used",
			what, found[0]+1, found[1]+1, yamlfile.Quote(name.Value))
	}
	return found[0], true
}

const (
	// maxRowProblems limits the rows reported for one kind of problem, because a wrong format
	// affects every row.
	maxRowProblems = 5
	wholeRow       = -1
)

// report reports a problem with a cell, or with a wholeRow. The hint identifies the kind of problem.
func (c *tableColumn) report(s yamlfile.Severity, row table.Row, column int, hint, format string, args ...any) {
	c.problems[hint]++
	position := fmt.Sprintf("table %s: row %d", yamlfile.Quote(c.file.Name), row.Number)
	if column != wholeRow {
		position += ", column " + c.Header.Cell(column)
	}
	message := position + ": " + fmt.Sprintf(format, args...)
	switch count := c.problems[hint]; {
	case count > maxRowProblems+1:
		return
	case count > maxRowProblems:
		message += " (further rows with this problem are not listed)"
	}
	if !c.file.reported[message] {
		c.file.reported[message] = true
		c.d.At(s, c.at, hint, "%s", message)
	}
}

// FinishTables checks the values in all tables against the rules that use them, and returns the
// tables in the order of their names. uses returns how the rules use an attribute.
func (d *Reader) FinishTables(uses func(attribute int) AttributeUses) []TableInfo {
	var list []TableInfo
	for _, name := range slices.Sorted(maps.Keys(d.tables)) {
		t := d.tables[name]
		if !t.used {
			d.At(yamlfile.Warning, t.at, "plan: { table: "+name+", by: api_key, column: plan }",
				"table %s is not used by any attribute", yamlfile.Quote(name))
			continue
		}
		for _, c := range t.columns {
			c.checkValues(uses(c.attribute))
			t.Rows = max(t.Rows, len(c.entries))
		}
		if t.Rows == 0 {
			d.At(yamlfile.Warning, t.at, "", "table %s has no rows", yamlfile.Quote(name))
		}
		list = append(list, t.TableInfo)
	}
	return list
}
