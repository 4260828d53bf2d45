package lifetime

import (
	"iter"
	"strconv"
	"strings"
)

// The columns of a check are what the policy's tables have said about its customer. They are one text, in
// which each value has its length. Usage files store it, so its form is fixed:
//
//	plan=3:prosubscription=0:
//
// An empty value says that the customer has none. A column that is left out is not known.

// AppendColumn appends a column to such a text.
func AppendColumn(columns []byte, name string, value []byte) []byte {
	columns = append(columns, name...)
	columns = append(columns, '=')
	columns = strconv.AppendInt(columns, int64(len(value)), 10)
	columns = append(columns, ':')
	return append(columns, value...)
}

// Columns returns the names and values in such a text, as far as it is valid.
func Columns(text string) iter.Seq2[string, string] {
	return func(yield func(name, value string) bool) {
		for rest := text; rest != ""; {
			name, afterName, _ := strings.Cut(rest, "=")
			digits, values, _ := strings.Cut(afterName, ":")
			length, err := strconv.ParseUint(digits, 10, 31)
			if err != nil || int(length) > len(values) {
				return
			}
			if !yield(name, values[:length]) {
				return
			}
			rest = values[length:]
		}
	}
}
