package overload

import (
	"testing"
	"time"
)

func TestRecovery(t *testing.T) {
	for _, x := range []struct {
		decided      []int // of 10 in each slot
		after        time.Duration
		hasRecovered bool
	}{
		{[]int{10, 10, 10, 10}, 0, true},
		{[]int{0, 10, 9, 10, 10, 10, 10}, 750 * time.Millisecond, true},
		{[]int{10, 10, 10, 9, 10, 10, 10}, time.Second, false},
		{[]int{0, 0, 0, 0}, time.Second, false},
	} {
		var r Result
		for _, decided := range x.decided {
			r.Calm = append(r.Calm, Slot{Offered: 10, Decided: decided})
		}
		if after, hasRecovered := r.Recovery(); after != x.after || hasRecovered != x.hasRecovered {
			t.Errorf("with %v decided, Recovery() = %v, %v; want %v, %v", x.decided, after, hasRecovered, x.after, x.hasRecovered)
		}
	}
}
