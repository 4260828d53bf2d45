package work

import (
	"sync"
	"time"
)

// Doubts counts the responses whose cost an operator should look into. It is safe for concurrent use.
type Doubts struct {
	mu   sync.Mutex
	seen DoubtStats
}

// DoubtStats are the contents of Doubts.
type DoubtStats struct {
	Responses uint64
	// LastAt is the time of the last one, and LastReason says in a clause what was wrong with it.
	LastAt     time.Time
	LastReason string
}

func (d *Doubts) add(reason string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seen = DoubtStats{Responses: d.seen.Responses + 1, LastAt: time.Now(), LastReason: reason}
}

// Stats returns what was counted.
func (d *Doubts) Stats() DoubtStats {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.seen
}
