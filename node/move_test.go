package node

import (
	"maps"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// Partitions that come within seconds are one move. Those that nobody held, and those that stay
// after a stall, do not move.
func TestMovesAreCountedTogether(t *testing.T) {
	now := time.Now()
	last := new(Move)
	for i, x := range []struct {
		after time.Duration
		came  map[claimKey]int
		want  map[string]int // nil: there is no news
	}{
		{0, map[claimKey]int{{hold.ReasonInitial, ""}: 4093, {hold.ReasonResumed, "n0"}: 3, {hold.ReasonClaimedWithoutReplica, ""}: 2}, nil},
		{time.Second, map[claimKey]int{{hold.ReasonHandedOver, "n1"}: 5, {hold.ReasonHandedOver, "n2"}: 1}, map[string]int{"n1": 5, "n2": 1}},
		{time.Second, nil, nil},
		{time.Second, map[claimKey]int{{hold.ReasonClaimedWithReplica, "n1"}: 2, {hold.ReasonClaimedWithoutReplica, "n1"}: 1}, map[string]int{"n1": 8, "n2": 1}},
		{time.Minute, map[claimKey]int{{hold.ReasonHandedOver, "n3"}: 7}, map[string]int{"n3": 7}},
	} {
		now = now.Add(x.after)
		next := last.next(x.came, now)
		if (next == nil) != (x.want == nil) || (next != nil && (!maps.Equal(next.From, x.want) || next.At != now)) {
			t.Errorf("step %d: %+v, want %v", i, next, x.want)
		}
		if next != nil {
			last = next
		}
	}
}
