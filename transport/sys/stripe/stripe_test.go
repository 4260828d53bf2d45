package stripe

import "testing"

func TestCountsAreSpreadAndAddUp(t *testing.T) {
	const want = 100 * copies
	var counts Set[int]
	for range want {
		*counts.Any()++
	}
	sum := 0
	for count := range counts.All() {
		sum += *count
		if *count == 0 {
			t.Error("a copy is unused")
		}
	}
	if sum != want {
		t.Errorf("the copies add up to %d, want %d", sum, want)
	}
}
