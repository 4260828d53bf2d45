package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// Maintain sums the units of this run that have ended, and drops the blocks that are too old or do
// not fit. It can take seconds. Only one goroutine calls it.
func (h *History) Maintain(now time.Time) {
	for i, u := range levels[1:] {
		h.rollUp(levels[i], u)
	}
	if !h.reading.TryLock() {
		return // a query may hang on the disk; the next call drops the blocks
	}
	defer h.reading.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.dropOld(now)
	h.dropToFit()
}

// rollUp makes the blocks of a unit from this run's blocks of the finer one.
func (h *History) rollUp(finer, u Unit) {
	h.reading.RLock()
	defer h.reading.RUnlock()
	h.mu.Lock()
	children := map[blockID][]block{}
	open := u.startOf(h.runs[h.Self].Through)
	for id := range h.blocks {
		if id.Run == h.Self && id.Unit == finer && id.Start < open && !h.isCovered(id, Day) {
			children[id.parent(u)] = nil
		}
	}
	for parent := range children {
		children[parent] = h.cover(u, parent.Start, parent.Start+1, func(r RunID) bool { return r == h.Self })
	}
	h.mu.Unlock()
	everything := selection{func(int) bool { return true }, func(string, usage.Rule) bool { return true }, Capacity(h.Keys)}
	for parent, blocks := range children {
		sums, err := h.sum(blocks, everything)
		if err != nil {
			continue // queries go on reading the finer blocks, and report the error
		}
		slices := 0
		for _, b := range blocks {
			slices += b.slices
		}
		data := pack(&sums.Sums, slices)
		h.mu.Lock()
		h.put(parent, data, slices)
		h.mu.Unlock()
	}
}

// A summed is the result of adding up blocks.
type summed struct {
	usage.Sums
	dropped bool // it had no room for all entries
}

// sum adds up blocks. With an error, it lacks those that cannot be read. The caller holds h.reading.
func (h *History) sum(blocks []block, sel selection) (result summed, err error) {
	var unreadable error
	readErr := h.read(blocks, func(data [][]byte) {
		var contents []content
		for _, stored := range data {
			if stored == nil {
				continue
			}
			c, err := unpack(stored)
			if err != nil {
				unreadable = err
				continue
			}
			contents = append(contents, c)
		}
		result.Sums, result.dropped, err = sel.sum(contents)
	})
	return result, cmp.Or(readErr, unreadable, err)
}

// retention returns how long blocks of a unit are kept.
func (h *History) retention(u Unit) time.Duration {
	if h.disk != nil {
		return units[u].onDisk
	}
	return units[u].inMemory + u.Length() + late // a unit stays while a part of it may be asked for
}

// isRedundant reports whether the requests of a block are also in a coarser one.
func (h *History) isRedundant(id blockID) bool {
	return h.isCovered(id, Day) || (id.Run.isLegacy() && id.Unit != Day)
}

// dropOld drops what has outlived its retention. The last blocks of a run were never summed, so they
// stay as long as days do.
func (h *History) dropOld(now time.Time) {
	var old []*block
	for id, b := range h.blocks {
		retention := h.retention(Day)
		switch {
		case !h.isRedundant(id):
		case id.Unit == sliceUnit:
			old = append(old, b)
			continue
		default:
			retention = h.retention(id.Unit)
		}
		if id.Start < now.Add(-retention).Unix() {
			old = append(old, b)
		}
	}
	for _, b := range old {
		h.drop(b)
	}
	for id, r := range h.runs {
		if id != h.Self && r.Through < now.Add(-units[Day].onDisk-day).Unix() {
			delete(h.runs, id)
		}
	}
}

// maxMemory bounds the blocks that are in memory, for the default number of customers.
const maxMemory = 24 << 20

// dropToFit drops blocks until the rest fits the file and the memory. Minutes go first, then hours,
// and last the only blocks that have their requests, each the oldest first.
func (h *History) dropToFit() {
	exceedsMemory := func() bool {
		return h.unsavedBytes > h.scaled(maxMemory) && (h.disk == nil || h.saving.isFailing)
	}
	exceedsFile := func() bool { return h.disk != nil && h.bytes > h.disk.max/4*3-h.saving.fragmentation }
	if !exceedsMemory() && !exceedsFile() {
		return
	}
	type candidate struct {
		*block
		rank Unit
	}
	var candidates []candidate
	for id, b := range h.blocks {
		if h.isRedundant(id) {
			candidates = append(candidates, candidate{b, id.Unit})
		} else {
			candidates = append(candidates, candidate{b, Day})
		}
	}
	slices.SortFunc(candidates, func(a, b candidate) int { return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.Start, b.Start)) })
	for _, c := range candidates {
		if exceedsFile() || (exceedsMemory() && c.data != nil) {
			h.drop(c.block)
		}
	}
}

func (h *History) drop(b *block) {
	isRedundant := h.isRedundant(b.blockID)
	h.unindex(b)
	if h.disk != nil {
		h.saving.dropped = append(h.saving.dropped, b.blockID)
		h.saving.hasNews = true
	}
	for u := range unitCount {
		if u == b.Unit || !isRedundant {
			h.horizons[u] = max(h.horizons[u], b.Start+int64(b.Unit.Length()/time.Second))
		}
	}
}
