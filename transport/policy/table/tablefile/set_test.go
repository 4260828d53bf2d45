package tablefile

import (
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func TestASetFindsAndSortsItsStrings(t *testing.T) {
	// Zero bytes look like the end of a string to the sort, and long runs exhaust its levels.
	parts := rapid.SampledFrom([]string{"a", "b", "\x00", "\xff", "sk_live_", strings.Repeat("\x00", 200)})
	texts := rapid.Map(rapid.SliceOfN(parts, 0, 9), func(list []string) string { return strings.Join(list, "") })
	rapid.Check(t, func(t *rapid.T) {
		want := rapid.SliceOfNDistinct(texts, 30, 300, rapid.ID).Draw(t, "strings")
		var s Set
		for _, text := range want {
			s.Add(text)
		}
		for i, text := range want {
			if again, isNew := s.Add(text); isNew || again != i || s.Find([]byte(text)) != i {
				t.Fatalf("Add(%q) = %d, %v and Find() = %d; want %d, false and %[5]d", text, again, isNew, s.Find([]byte(text)), i)
			}
		}
		var got []string
		for _, number := range s.Sorted() {
			got = append(got, string(s.At(int(number))))
		}
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Errorf("Sorted() = %q, want %q", got, want)
		}
	})
}
