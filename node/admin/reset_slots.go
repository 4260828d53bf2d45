package admin

import (
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A slotCount is what a reset has found under its concurrency limits.
type slotCount struct {
	limits  int
	taken   int
	unknown int // limits whose holder did not respond
}

func (n *slotCount) add(other slotCount) {
	n.limits += other.limits
	n.taken += other.taken
	n.unknown += other.unknown
}

func isConcurrencyPeek(c transport.Check) bool { return c.Limits[0].Unit == bucket.Places }

// countSlots reads the concurrency limits among the peeks.
func (a *api) countSlots(peeks []transport.Check) (n slotCount) {
	type counter struct {
		key    string
		scope  uint64
		window bucket.Window
	}
	seen := map[counter]bool{} // rules and inline limits can share one
	peeks = slices.DeleteFunc(slices.Clone(peeks), func(c transport.Check) bool {
		id := counter{string(c.Key), c.Limits[0].Scope, c.Limits[0].Window}
		isRepeat := seen[id]
		seen[id] = true
		return isRepeat || !isConcurrencyPeek(c)
	})
	for i := range peeks {
		peeks[i].OnSplit = transport.SplitFull // a reset works on any side of a network partition
	}
	n.limits = len(peeks)
	for _, d := range transport.Peek(a.Node, peeks, time.Now().Add(transport.DefaultTimeout)) {
		if d.Via == transport.ViaUnavailable {
			n.unknown++
		} else {
			n.taken += int(d.Current)
		}
	}
	return n
}

// reportFreed completes the response to a reset that has freed the slots.
func (n slotCount) reportFreed(r *Reset) {
	r.SlotsFreed = n.taken
	if n.unknown > 0 {
		r.addNote("more concurrency slots may have been freed: a holder did not say how many were taken")
	}
	if n.limits > 0 && r.Region != "" {
		r.addNote("each region has its own concurrency slots, and only those in " + r.Region + " were freed")
	}
}

// reportTaken completes the response to a reset that has left the slots.
func (n slotCount) reportTaken(r *Reset) {
	r.SlotsTaken = n.taken
	switch {
	case n.unknown > 0:
		r.addNote("concurrency slots may stay taken, but a holder did not say how many: stint reset --slots frees them")
	case n.taken == 1:
		r.addNote("1 concurrency slot stays taken: stint reset --slots frees it, even if its request still runs")
	case n.taken > 1:
		r.addNote(fmt.Sprintf("%d concurrency slots stay taken: stint reset --slots frees them, even if their requests still run", n.taken))
	}
	if n.limits > 0 && r.Region != "" {
		r.addNote("concurrency slots in regions other than " + r.Region + " are neither counted nor freed")
	}
}
