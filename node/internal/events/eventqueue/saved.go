package eventqueue

import (
	"cmp"
	"slices"
	"time"
)

// Saved is what a node stores on disk, so that a restart of the whole cluster neither loses nor
// repeats events.
type Saved struct {
	Format  int     `json:"stint_notices"` // 1
	SavedMS int64   `json:"saved_ms"`
	Waiting []Event `json:"waiting"`
	Done    []Done  `json:"done"`
}

// Changes increases whenever the result of Save changes.
func (m *Machine) Changes() uint64 { return m.changes }

// Save returns the state to restore after a restart.
func (m *Machine) Save(now time.Time) Saved {
	// Restored events keep their date until they are requeued, because only then is it known
	// whether the cluster kept running.
	s := Saved{Format: 1, SavedMS: cmp.Or(m.restored.SavedMS, now.UnixMilli()), Waiting: slices.Clone(m.restored.Waiting)}
	for _, w := range m.waiting {
		s.Waiting = append(s.Waiting, w.Event)
	}
	for id, d := range m.done {
		s.Done = append(s.Done, Done{id, d.until})
	}
	return s
}

// Restore loads the result of Save. Call it before any other method.
func (m *Machine) Restore(now time.Time, s Saved) {
	for _, d := range s.Done {
		m.finish(now, d.ID, d.Until)
	}
	m.restored = s
	m.settleUntil = now.Add(restartTime)
}

// requeueRestored queues the events that were pending at shutdown. It drops them if the cluster has
// long been running without this node: the peers have delivered them, and may no longer remember
// that.
func (m *Machine) requeueRestored(now time.Time) {
	saved := time.UnixMilli(m.restored.SavedMS)
	older := func(o Member) bool { return o.StartID < uint64(saved.UnixNano()) }
	if now.Sub(saved) < replicaLifetime || !slices.ContainsFunc(m.ranking.members, older) {
		for _, n := range m.restored.Waiting {
			m.Add(now, n)
		}
	}
	m.restored = Saved{}
}
