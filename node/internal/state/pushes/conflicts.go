package pushes

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// If two sides have pushed one policy apart, the head of one replaces a version that it has never known. Both sides
// may also have used the same numbers. This file lets operators find those versions, and apply them by a rollback.

// reportOverruledFor is how long Overruled has a push, unless another push follows.
const reportOverruledFor = 24 * time.Hour

// A conflict is a note on a version of its Policy.
type conflict struct {
	replica.Header
	quiet
	Of Step `json:"of"`
	// Push takes the place of the version's own number.
	Push int64 `json:"push"`
	// OverruledBy is the head that has replaced the version without knowing it. It is nil if only its number was taken.
	OverruledBy *Step `json:"overruled_by,omitempty"`
}

// NewConflicts returns the records of the conflicts that no member has noted yet. Call it only while the store equals
// those of the peers, because a version may seem overruled while its successor is under way.
func (s *Snapshot) NewConflicts() (list []replica.Value) {
	lastPush := s.LastPush
	for _, v := range s.History {
		if v.State != Pushed || s.IsHead(v) || s.isCombined[v.id()] || len(s.Awaited) > 0 {
			continue
		}
		c := &conflict{Kind: conflictKind, Key: v.Step.key(), Policy: v.Policy, Of: v.Step, Push: v.Push}
		head, known := s.Of(v.Policy), s.conflicts[v.id()]
		isOverruled := known == nil && !s.hasSuccessor(v) && !head.HasSameFiles(v)
		switch {
		case isOverruled:
			c.OverruledBy = new(head.Step)
		case known != nil:
			c.OverruledBy = known.OverruledBy
		}
		if s.isNumberTaken(v) {
			lastPush++
			c.Push = lastPush
		}
		if isOverruled || c.Push != v.Push {
			list = append(list, c)
		}
	}
	return list
}

// hasSuccessor reports whether a step has replaced the version knowingly. The last release says nothing about that.
func (s *Snapshot) hasSuccessor(v *Version) bool {
	return slices.ContainsFunc(s.History, func(next *Version) bool {
		isLaterPart := s.isCombined[next.id()] && next.Step.Compare(v.Step) > 0
		return next.Policy == v.Policy && (next.Replaced == v.Step || isLaterPart)
	})
}

// isNumberTaken reports whether the head or a later version of the policy has the same number.
func (s *Snapshot) isNumberTaken(v *Version) bool {
	return slices.ContainsFunc(s.History, func(other *Version) bool {
		return other.Policy == v.Policy && other.Push == v.Push && (s.IsHead(other) || other.Step.Compare(v.Step) > 0)
	})
}

// Overruled returns the pushes that the present heads have recently replaced without knowing them.
func (s *Snapshot) Overruled(now time.Time) (list []*Version) {
	for _, v := range s.History {
		c := s.conflicts[v.id()]
		if c != nil && c.OverruledBy != nil && *c.OverruledBy == s.Of(v.Policy).Step && now.Sub(time.UnixMilli(c.Stamp)) < reportOverruledFor {
			list = append(list, v)
		}
	}
	return slices.CompactFunc(list, func(a, b *Version) bool { return a.Step == b.Step && a.Push == b.Push })
}
