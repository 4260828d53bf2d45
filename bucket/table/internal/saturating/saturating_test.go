package saturating

import (
	"math"
	"testing"
)

func TestResultsStopAtTheBounds(t *testing.T) {
	for _, c := range []struct{ a, b, sum, difference uint64 }{
		{5, 3, 8, 2},
		{3, 5, 8, 0},
		{math.MaxUint64, 2, math.MaxUint64, math.MaxUint64 - 2},
	} {
		if sum, difference := Add(c.a, c.b), Sub(c.a, c.b); sum != c.sum || difference != c.difference {
			t.Errorf("Add and Sub of %d and %d = %d and %d, want %d and %d", c.a, c.b, sum, difference, c.sum, c.difference)
		}
	}
}
