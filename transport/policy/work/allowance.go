package work

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// An Allowance bounds an upload that has passed before any of it was read, as a gRPC stream does. It may take what its
// limits had left when it began, and what they have regained since.
type Allowance struct {
	upload   Upload
	maxHits  int64
	reserved int64
	limits   []allowedLimit
}

type allowedLimit struct {
	bucket.Limit
	state bucket.State // after the reservation
}

// NewAllowance returns that of an allowed check, or nil if no limit bounds its hits. A maxHits of 0 means no maximum cost.
func NewAllowance(upload Upload, maxHits uint32, c *transport.Check, d *transport.Decision) *Allowance {
	a := &Allowance{upload: upload, maxHits: int64(maxHits), reserved: c.Hits}
	for i, l := range c.Limits {
		switch {
		case l.Unit != bucket.Hits || l.Shadow:
		case len(d.Each) == len(c.Limits):
			a.limits = append(a.limits, allowedLimit{l.Limit, d.Each[i]})
		case i == d.By:
			a.limits = append(a.limits, allowedLimit{l.Limit, d.State})
		}
	}
	if len(a.limits) == 0 {
		return nil
	}
	return a
}

func (a *Allowance) isExceeded(size int64, elapsed time.Duration) bool {
	hits := a.upload.HitsOf(size)
	if hits == transport.MaxHits { // the cost is unclear
		return false
	}
	if a.maxHits > 0 {
		hits = min(hits, a.maxHits)
	}
	return slices.ContainsFunc(a.limits, func(l allowedLimit) bool { return float64(hits-a.reserved) > l.roomAfter(elapsed) })
}

// roomAfter returns how many hits the limit allows within some time. The state has the COUNT of an override.
func (l allowedLimit) roomAfter(elapsed time.Duration) float64 {
	count := float64(max(l.Count, l.state.Limit))
	room := float64(l.state.Remaining) + count*elapsed.Seconds()/l.Window.Longest().Seconds()
	if elapsed >= l.state.Reset && l.state.Reset > 0 {
		room += count
	}
	return room
}

// BoundsUpload reports whether IsUploadTooLarge can be true.
func (w *Work) BoundsUpload() bool {
	return slices.ContainsFunc(w.reservations, func(r Reservation) bool { return r.Allowance != nil })
}

// IsUploadTooLarge reports whether a body of this size costs more than a limit allows, some time after the decision.
// Like Renewals, it may run beside the other methods.
func (w *Work) IsUploadTooLarge(size int64, elapsed time.Duration) bool {
	for i := range w.reservations {
		if a := w.reservations[i].Allowance; a != nil && a.isExceeded(size, elapsed) {
			return true
		}
	}
	return false
}
