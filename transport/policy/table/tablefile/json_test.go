package tablefile

import (
	"bytes"
	"fmt"
	"testing"
)

const customers = 200_000

// customersInJSON returns a file with one entry for each customer. The entry is a format for the customer's number.
func customersInJSON(open, entry, separator, end string) []byte {
	text := bytes.NewBufferString(open)
	for i := range customers {
		if i > 0 {
			text.WriteString(separator)
		}
		fmt.Fprintf(text, entry, i)
	}
	text.WriteString(end)
	return text.Bytes()
}

func BenchmarkReadJSON(b *testing.B) {
	const (
		fields = `"customer": "customer-%[1]d", "plan": "pro", "seats": 12, "active": true`
		row    = `{"api_key": "sk_live_%032[1]d", ` + fields + `}`
	)
	for _, shape := range []struct {
		name string
		src  []byte
	}{
		{"list", customersInJSON("[", row, ",\n", "]")},
		{"envelope", customersInJSON(`{"result": {"data": [`, row, ",\n", "]}}")},
		{"lines", customersInJSON("", row, "\n", "")},
		{"map", customersInJSON("{", `"sk_live_%032[1]d": {`+fields+`}`, ",\n", "}")},
	} {
		b.Run(shape.name, func(b *testing.B) {
			b.SetBytes(int64(len(shape.src)))
			b.ReportAllocs()
			for b.Loop() {
				if t, err := readTable(shape.src); err != nil || t.Count != customers {
					b.Fatalf("want a table of %d rows, got the error %v", customers, err)
				}
			}
		})
	}
}

// readTable does with a file what a policy does that looks up a plan by an API key.
func readTable(src []byte) (*Table, error) {
	f, err := Open("customers.json", src, new(Budget))
	if err != nil {
		return nil, err
	}
	f.MissingPages([]Lookup{{Keys: []string{"api_key"}, Column: "plan"}})
	if t, err := f.Table("api_key", "plan"); err == nil && len(t.Columns("api_key")) > 0 {
		return t, nil
	}
	return f.Map([]string{"api_key"}, "plan")
}
