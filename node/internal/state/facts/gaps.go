package facts

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

const (
	acceptedGapKind = "accepted-gap"
	// acceptedFor exceeds the retention of all usage.
	acceptedFor = 3 * 365 * 24 * time.Hour
)

// An AcceptedGap is a gap in usage reports that no longer makes them incomplete. Its key is the ID of the gap.
type AcceptedGap struct{ replica.Header }

// NewAcceptedGap returns the record that accepts a gap.
func NewAcceptedGap(id string, by Order, now time.Time) *AcceptedGap {
	g := &AcceptedGap{by.header(acceptedGapKind, id)}
	if !by.IsUndo {
		g.Expires = now.Add(acceptedFor).UnixMilli()
	}
	return g
}

// AcceptedGaps returns the IDs of the gaps that operators have accepted.
func (f Facts) AcceptedGaps() (ids []string) {
	now := f.Store.Now()
	for _, g := range replica.All[*AcceptedGap](f.Store, acceptedGapKind) {
		if g.IsActive(now) {
			ids = append(ids, g.Key)
		}
	}
	return ids
}
