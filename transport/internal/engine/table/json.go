package table

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/valyala/fastjson"

	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// This file reads the shapes in which databases and APIs export rows as JSON:
//
//	[["user", "plan"], ["ann", "pro"]]          a list of rows, with a header
//	[{"user": "ann", "plan": "pro"}]            a list of objects
//	{"data": [{"user": "ann", "plan": "pro"}]}  such a list inside an object
//	{"user": "ann", "plan": "pro"}              one object on each line

// maxCells bounds a table of objects, in which every row has the fields of all others.
const maxCells = 8 << 20

var errShape = errors.New(`expected a list of objects such as {"api_key": "…", "plan": "pro"}, or a list of rows such as [api_key, plan]; ` +
	"to convert a map, use jq to_entries")

// splitJSON returns the top-level values of a text. ok is false if it is not JSON.
func splitJSON(text string) (values []json.RawMessage, ok bool) {
	for in := json.NewDecoder(strings.NewReader(text)); ; {
		var value json.RawMessage
		if err := in.Decode(&value); err != nil {
			return values, errors.Is(err, io.EOF)
		}
		if value[0] != '[' && value[0] != '{' {
			return nil, false
		}
		values = append(values, value)
	}
}

// An innerList is a list of objects inside an object.
type innerList struct {
	path    string // as jq writes it
	records []json.RawMessage
}

func itemsOf(list json.RawMessage) (items []json.RawMessage) {
	_ = json.Unmarshal(list, &items) // it is valid
	return items
}

// listsIn returns the lists of objects in a value.
func listsIn(value json.RawMessage, path string, depth int) (lists []innerList) {
	const maxDepth = 4
	if value[0] == '[' {
		if items := itemsOf(value); len(items) > 0 && items[0][0] == '{' {
			return []innerList{{yamlfile.Printable(path), items}}
		}
	}
	if value[0] != '{' || depth == maxDepth {
		return nil
	}
	in := json.NewDecoder(bytes.NewReader(value))
	for _, _ = in.Token(); in.More(); {
		var field json.RawMessage
		name, _ := in.Token()
		_ = in.Decode(&field)
		lists = append(lists, listsIn(field, fmt.Sprintf("%s.%.64s", path, name), depth+1)...)
	}
	return lists
}

// records returns the values that become rows.
func (f *File) records() (records []json.RawMessage, err error) {
	if only := f.json[0]; len(f.json) == 1 && only[0] == '{' && !f.hasLines {
		switch lists := listsIn(only, "", 0); len(lists) {
		case 0:
			return nil, errShape
		case 1:
			return lists[0].records, nil
		default: // one of them may have the cancelled customers
			return nil, fmt.Errorf("the file has several lists, such as %s and %s: keep one, for example with jq '%[1]s'", lists[0].path, lists[1].path)
		}
	}
	for _, value := range f.json {
		if value[0] == '[' {
			if items := itemsOf(value); len(f.json) == 1 || len(items) == 0 || items[0][0] == '{' || items[0][0] == '[' {
				records = append(records, items...)
				continue
			}
		}
		records = append(records, value)
	}
	return records, nil
}

// jsonRows returns the header and the rows. It parses one record at a time, which needs a fraction
// of the memory of a tree.
func (f *File) jsonRows() ([]Row, error) {
	records, err := f.records()
	if err != nil {
		return nil, err
	}
	o := objects{columns: map[string]int{}}
	var parser fastjson.Parser
	rows := make([]Row, 1, len(records)+1) // the first is for the header of objects
	for i, record := range records {
		value, err := parser.ParseBytes(record)
		if err != nil {
			return nil, fmt.Errorf("row %d is nested too deeply", i+1)
		}
		row := Row{Number: i + 1}
		switch {
		case value.Type() == fastjson.TypeNull:
		case value.Type() == fastjson.TypeObject && (len(rows) == 1 || len(o.names) > 0):
			row.Cells = o.appendFields(nil, "", value)
		case value.Type() == fastjson.TypeArray && len(o.names) == 0:
			for _, cell := range value.GetArray() {
				row.Cells = append(row.Cells, cellOf(cell))
			}
		default:
			return nil, fmt.Errorf("row %d: %w", i+1, errShape)
		}
		if len(o.names)*len(records) > maxCells {
			return nil, fmt.Errorf("the objects have more than %d different fields: remove those that the policy does not use", maxCells/len(records))
		}
		if row.Width() > 0 {
			rows = append(rows, row)
		}
	}
	if len(o.names) == 0 {
		return rows[1:], nil
	}
	f.hasHeader, rows[0].Cells = true, o.names
	return rows, nil
}

// objects gives each field a column, in the order in which the fields first appear.
type objects struct {
	names   []string
	columns map[string]int
}

// threeDecimals matches a number whose point would be ambiguous in a spreadsheet.
var threeDecimals = regexp.MustCompile(`^-?\d{1,3}\.\d{3}$`)

// appendFields adds the fields of an object to a row. Those of a nested object are called plan.name.
func (o *objects) appendFields(cells []string, prefix string, object *fastjson.Value) []string {
	object.GetObject().Visit(func(key []byte, value *fastjson.Value) {
		name := prefix + string(key)
		if key := string(key); key == "<<" || (prefix != "" && strings.HasPrefix(key, "$")) { // YAML's merge, and MongoDB's {"$oid": …}
			name = strings.TrimSuffix(prefix, ".")
		}
		if value.Type() == fastjson.TypeObject {
			cells = o.appendFields(cells, strings.TrimPrefix(name+".", "."), value)
			return
		}
		column, known := o.columns[name]
		if !known {
			column = len(o.names)
			o.columns[name], o.names = column, append(o.names, name)
		}
		if column >= len(cells) {
			cells = append(cells, make([]string, len(o.names)-len(cells))...)
		}
		cells[column] = cellOf(value)
		if value.Type() == fastjson.TypeNumber && threeDecimals.MatchString(cells[column]) {
			cells[column] += "0"
		}
	})
	return cells
}

// cellOf returns a value as YAML would read it: a number or a boolean keeps its text.
func cellOf(value *fastjson.Value) string {
	switch value.Type() {
	case fastjson.TypeNull:
		return ""
	case fastjson.TypeString:
		return trim(string(value.GetStringBytes()))
	}
	return value.String()
}
