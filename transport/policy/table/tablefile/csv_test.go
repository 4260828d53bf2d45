package tablefile

import (
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// The shortcuts for plain cells agree with the general way to cut one.
func TestTheFirstCellOfARecord(t *testing.T) {
	texts := rapid.StringOf(rapid.RuneFrom([]rune("aaaaaaaa+-\v\f,\r\n\t \"=!~\x1a\u00a0\u200b\u008a")))
	rapid.Check(t, func(t *rapid.T) {
		text := texts.Draw(t, "text")
		if got, want := endOfCell(text, ','), strings.IndexAny(text+",", ",\r\n"); got != want {
			t.Fatalf("endOfCell(%q) = %d, want %d", text, got, want)
		}
		cell, _, err := cutCell(text, ',')
		cells, _, _ := cutRecord(nil, text, ',')
		if want := trim(withoutFormula(cell)); (err != nil) != (len(cells) == 0) || (err == nil && cells[0] != want) {
			t.Errorf("cutRecord(%q) = %q; want the first cell %q, or none for the error %v", text, cells, want, err)
		}
	})
}
