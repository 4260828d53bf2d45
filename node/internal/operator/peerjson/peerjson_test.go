package peerjson

import (
	"strings"
	"testing"
)

func TestUnmarshal(t *testing.T) {
	for text, want := range map[string]int{
		`1`: 1, `[]`: 2, `[1,2,3]`: 4, `{"a":1,"b":[{}]}`: 5, `["a,[{\",","\\",1]`: 4, `"`: 1, `"\`: 1,
	} {
		if got := countValues([]byte(text)); got != want {
			t.Errorf("%s has %d values, want %d", text, got, want)
		}
	}
	var into []struct{ Name string }
	many := "[" + strings.Repeat("{},", 99) + "{}]"
	if err := unmarshal([]byte(many), &into, 201); err != nil || len(into) != 100 {
		t.Errorf("%d, %v", len(into), err)
	}
	into = nil
	if err := unmarshal([]byte(many), &into, 200); err == nil || into != nil {
		t.Errorf("%d, %v", len(into), err)
	}
	if err := unmarshal([]byte(`{`), &into, 200); err == nil {
		t.Error("this is no JSON")
	}
}
