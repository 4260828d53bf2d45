package gaps

import (
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
)

// Frozen records the checks that a freeze of the node has left in doubt. It implements native.Freezes.
type Frozen struct {
	Node    *node.Node
	History *historyservice.Service
}

// MayHaveFailedOver is that of the node.
func (f Frozen) MayHaveFailedOver(since time.Time) bool { return f.Node.MayHaveFailedOver(since) }

// NoteDoubt gives reports a gap.
func (f Frozen) NoteDoubt(since time.Time, checks int) {
	f.History.RecordFrozen(since, time.Now(), int64(checks))
}
