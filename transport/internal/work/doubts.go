package work

import (
	"sync"
	"time"
)

// UnknownUsage counts the successful and complete AI responses whose tokens could not be counted. Unlike
// a broken stream, each shows a route or a format that will be estimated again. It is safe for
// concurrent use.
type UnknownUsage struct {
	mu   sync.Mutex
	seen UnknownUsageStats
}

// UnknownUsageStats are the contents of an UnknownUsage.
type UnknownUsageStats struct {
	Responses uint64
	// LastAt is the time of the last one, and LastReason says in a clause what was wrong with it.
	LastAt     time.Time
	LastReason string
}

func (u *UnknownUsage) add(reason string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.seen = UnknownUsageStats{Responses: u.seen.Responses + 1, LastAt: time.Now(), LastReason: reason}
}

// Stats returns what was counted.
func (u *UnknownUsage) Stats() UnknownUsageStats {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.seen
}
