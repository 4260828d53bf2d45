package show

import (
	"strings"
	"testing"
)

// A table fits a narrow terminal, and no cell of it is broken.
func TestTable(t *testing.T) {
	key := "user=" + strings.Repeat("x", 70)
	for width, want := range map[int]string{
		0: "KEY" + strings.Repeat(" ",
			74) + "RULE       LEFT\n" + key + "  api/all    1\n" + key + "  api/login\nuser=1" + strings.Repeat(" ",
			71) + "api/all    2\n",
		80: "KEY\n  RULE       LEFT\n" + key + "\n  api/all    1\n  api/login\nuser=1\n  api/all    2\n",
		12: "KEY\nRULE\n  LEFT\n" + key + "\napi/all\n  1\napi/login\n\nuser=1\napi/all\n  2\n",
	} {
		var out strings.Builder
		table := NewTable("KEY", "", "RULE", "LEFT") // the column without a heading is left out
		table.Row(key, "x", "api/all", 1)
		table.Row(key, "y", "api/login", "")
		table.Row("user=1", "z", "api/all", 2)
		if err := table.writeIn(width, &out); err != nil || out.String() != want {
			t.Errorf("%d wide, %v:\n%s\nwant\n%s", width, err, out.String(), want)
		}
	}
}
