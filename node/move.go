package node

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// A Move is a series of partitions that this node took over, by handoff or by failover.
type Move struct {
	From map[string]int // partitions by previous holder
	At   time.Time      // when the last of them came
}

// moveGap is the longest gap between two partitions of the same move.
const moveGap = 10 * time.Second

// next returns m extended by the newly claimed partitions, or a new move. It returns nil if there
// are none.
func (m *Move) next(came map[claimKey]int, now time.Time) *Move {
	from := map[string]int{}
	for c, count := range came {
		moved := c.why == hold.ReasonHandedOver ||
			c.why == hold.ReasonClaimedWithReplica ||
			c.why == hold.ReasonClaimedWithoutReplica
		if moved && c.holder != "" {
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
