package usagehistory

import (
	"cmp"
	"math"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// Maintain rolls up the units that have ended, and evicts the blocks that have expired or do not
// fit. It can take seconds. Only one goroutine calls it, and calls it again after a Save unless it is
// done.
func (h *History) Maintain(now time.Time) (isDone bool) {
	isDone, hasNews := true, false
	for i, u := range levels[1:] {
		made, isAll := h.rollUp(levels[i], u, now)
		hasNews = hasNews || made > 0
		if !isAll {
			isDone = false
			break
		}
	}
	if hasNews {
		h.checkToday(now)
	}
	if !h.reading.TryLock() {
		return isDone // a query may hang on the disk; the next call evicts the blocks
	}
	defer h.reading.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.evictExpired(now)
	h.evictToFit(true)
	return isDone
}

// abandonedAfter is how long after a run has gone it is assumed not to return from a network partition.
const abandonedAfter = 2 * day

// summableUntil returns before which time this node may sum the blocks of a run: its own run's up
// to now, and all of a run that is over.
func (h *History) summableUntil(id RunID, now time.Time) int64 {
	r := h.runs[id]
	switch {
	case r == nil || r.Silent || id.isLegacy():
		return 0
	case r.Ended || (r.GoneAt != 0 && r.GoneAt < now.Add(-abandonedAfter).Unix()):
		return math.MaxInt64
	case id == h.Self:
		return r.Through
	}
	return 0
}

// rollUp makes the blocks of a unit from blocks of the finer one. It skips days of which this node
// lacks a part, because the sum would hide the complete blocks of a replica. It stops early
// when the disk must catch up.
func (h *History) rollUp(finer, u Unit, now time.Time) (made int, isAll bool) {
	h.reading.RLock()
	defer h.reading.RUnlock()
	h.mu.Lock()
	children := map[blockID][]block{}
	for id := range h.blocks {
		if id.Unit == finer && id.Start < u.startOf(h.summableUntil(id.Run, now)) && !h.isCovered(id, Day) {
			children[id.parent(u)] = nil
		}
	}
	heldByDay := map[int64]map[runDay]int{}
	for parent := range children {
		day := Day.startOf(parent.Start)
		if heldByDay[day] == nil {
			heldByDay[day], _ = h.slicesByDay(Day, day, day+1)
		}
		if heldByDay[day][runDay{parent.Run, day}] < h.runs[parent.Run].Slices[day] {
			delete(children, parent)
		}
	}
	for id, b := range h.blocks {
		if list, isDue := children[id.parent(u)]; isDue && id.Unit.isWithin(u) && !h.isCovered(id, u) {
			children[id.parent(u)] = append(list, *b)
		}
	}
	h.mu.Unlock()
	everything := selection{
		hasShard:      func(int) bool { return true },
		hasEntry:      func(string, usage.Rule) bool { return true },
		capacity:      h.capacity,
		byCalendar:    true,
		hasAllColumns: true,
	}
	for parent, blocks := range children {
		h.mu.Lock()
		mustWait := h.waitsForDisk() && h.saving.isLoaded
		h.mu.Unlock()
		if mustWait {
			return made, false
		}
		sums, err := h.sum(blocks, everything)
		if err != nil {
			continue // queries go on reading the finer blocks, and report the error
		}
		slices := 0
		for _, b := range blocks {
			slices += b.slices
		}
		for i := range sums.Entries {
			boundDetail(sums.Entries[i].Detail)
		}
		data := pack(&sums.Sums, slices)
		h.mu.Lock()
		h.put(parent, data)
		if sums.dropped {
			h.noteOverflow(sums.InexactRules(), now)
		}
		h.mu.Unlock()
		made++
	}
	return made, true
}

// A summed is the result of adding up blocks.
type summed struct {
	usage.Sums
	dropped bool // not all entries fit
}

// sum adds up blocks. With an error, it lacks those that cannot be read. The caller holds h.reading.
func (h *History) sum(blocks []block, sel selection) (result summed, err error) {
	sel.isLogin = h.LimitsLogins
	var runEnds map[RunID]int64
	if len(sel.columns) > 0 {
		runEnds = h.endsOfRunsWithoutColumns()
	}
	var unreadable error
	readErr := h.read(blocks, func(data [][]byte) {
		var contents []content
		for i, stored := range data {
			if stored == nil {
				continue
			}
			c, err := unpack(stored)
			if err != nil {
				unreadable = err
				continue
			}
			c.runEnd = runEnds[blocks[i].Run]
			contents = append(contents, c)
		}
		result.Sums, result.dropped, err = sel.sum(contents)
	})
	return result, cmp.Or(readErr, unreadable, err)
}
