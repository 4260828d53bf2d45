package node

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A Move is partitions that came to this node one after the other, from members that handed them
// over or did not answer.
type Move struct {
	From map[string]int // partitions by the holder before
	At   time.Time      // when the last of them came
}

// moveGap is how long after a partition the next one may come and still belong to the same move.
const moveGap = 10 * time.Second

// next returns the last move with the partitions that came since, or a new move. It returns nil if
// none came.
func (m *Move) next(came map[claimKey]int, now time.Time) *Move {
	from := map[string]int{}
	for c, count := range came {
		if c.holder != "" && (c.why == hold.ReasonHandedOver || c.why == hold.ReasonClaimedWithReplica || c.why == hold.ReasonClaimedWithoutReplica) {
			from[c.holder] += count
		}
	}
	if len(from) == 0 {
		return nil
	}
	if now.Sub(m.At) <= moveGap {
		for holder, count := range m.From {
			from[holder] += count
		}
	}
	return &Move{From: from, At: now}
}
