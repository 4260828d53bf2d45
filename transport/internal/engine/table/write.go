package table

import (
	"bytes"
	"encoding/json"
	"strings"
)

// A Writer writes a table in the format of another one.
type Writer struct {
	separator byte
	text      bytes.Buffer
	rows      int
}

// NewWriter returns a Writer that has the titles and the header of t, without comments.
func (t *Table) NewWriter() *Writer {
	w := &Writer{separator: t.Separator}
	for _, row := range t.titles {
		if !row.Comment {
			w.Row(row.Cells)
		}
	}
	w.Row(t.Header.Cells)
	return w
}

// Rows returns how many rows were written, including the titles and the header.
func (w *Writer) Rows() int { return w.rows }

// Row appends a row.
func (w *Writer) Row(cells []string) {
	w.rows++
	if w.separator == 0 {
		w.jsonRow(cells)
		return
	}
	special := string(w.separator) + "\"\r\n"
	for i, cell := range cells {
		if i > 0 {
			w.text.WriteByte(w.separator)
		}
		if strings.ContainsAny(cell, special) || (i == 0 && strings.HasPrefix(cell, "#")) {
			cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
		w.text.WriteString(cell)
	}
	w.text.WriteByte('\n')
}

// jsonRow writes JSON, which is also YAML.
func (w *Writer) jsonRow(cells []string) {
	if w.text.Len() == 0 {
		w.text.WriteString("[\n")
	} else {
		w.text.WriteString(",\n")
	}
	row, _ := json.Marshal(cells) // strings always encode
	w.text.Write(row)
}

// Close returns the file.
func (w *Writer) Close() []byte {
	if w.separator == 0 {
		w.text.WriteString("\n]\n")
	}
	return w.text.Bytes()
}
