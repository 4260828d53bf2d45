package holders

import (
	"slices"
	"testing"
	"time"
)

func TestHotKeys(t *testing.T) {
	var keys hotKeys
	var got []bool
	for _, interval := range []time.Duration{0, 0, 0, 1, 1, 1, 1, 0, 2, 3} {
		got = append(got, keys.add([]byte("k"), time.Unix(1e9, 0).Add(interval*hotInterval)))
	}
	if want := []bool{false, false, false, false, false, false, true, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("add() = %v, want %v", got, want)
	}
}
