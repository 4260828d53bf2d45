package usagehistory

import (
	"crypto/rand"
	"errors"
	"slices"
	"time"

	bbolterrors "go.etcd.io/bbolt/errors"
)

// Stats are for metrics.
type Stats struct {
	Saved    time.Time // when the file was last up to date, or zero
	Saves    uint64
	Failures uint64 // failed saves
	Bytes    int64  // of the file and its journal
}

// A saveState is how the disk differs from the index.
type saveState struct {
	stats      Stats
	isLoaded   bool // the index has the blocks of the file
	dirty      bool
	mustCommit bool // see CommitNext
	isFailing  bool
	dropped    []blockID
	writtenAt  time.Time // of the last attempt
	// fragmentation is how many bytes of the file have proved unusable.
	fragmentation int64
}

// idleSaveEvery is how often an idle node saves its progress, which shortens the gap that a crash
// leaves.
const idleSaveEvery = time.Minute

// Stats returns nil if the history is only in memory. It never waits for the disk.
func (h *History) Stats() *Stats {
	if h.disk == nil {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return new(h.saving.stats)
}

// UnsavedBytes returns the size of the blocks that the database lacks.
func (h *History) UnsavedBytes() int64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.unsavedBytes
}

// isLoading reports whether the blocks of a working disk are yet to be indexed.
func (h *History) isLoading() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.disk != nil && !h.saving.isLoaded && !h.saving.isFailing
}

// SaveDue receives a value when work waits for the next Save.
func (h *History) SaveDue() <-chan struct{} { return h.saveDue }

// waitsForDisk reports whether a working disk must catch up before more blocks are made or received.
// Otherwise they would be evicted from memory. The caller holds h.mu.
func (h *History) waitsForDisk() bool {
	if h.disk == nil || h.saving.isFailing {
		return false
	}
	if h.unsavedBytes > h.memory/2 {
		select {
		case h.saveDue <- struct{}{}:
		default:
		}
	}
	return !h.saving.isLoaded || h.unsavedBytes > h.memory
}

// CommitNext makes the next save leave everything in the database, and nothing in its journal.
func (h *History) CommitNext() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.saving.mustCommit = true
}

// Save is SaveChanges after CommitNext.
func (h *History) Save(now time.Time) error {
	h.CommitNext()
	return h.SaveChanges(now)
}

// SaveChanges writes all unsaved changes. It blocks for as long as the disk does, so only one goroutine
// calls it, and nothing waits for that one.
func (h *History) SaveChanges(now time.Time) error {
	if h.disk == nil {
		return nil
	}
	err := h.load(now)
	if err == nil {
		err = h.write(now)
	}
	if err == nil && h.Imported != nil {
		for _, node := range h.imported {
			h.Imported(node)
		}
	}
	h.imported = nil
	h.mu.Lock()
	defer h.mu.Unlock()
	h.saving.isFailing = err != nil
	if err == nil {
		h.saving.stats.Saved = now
		return nil
	}
	h.saving.stats.Failures++
	h.saving.dirty = true
	if errors.Is(err, bbolterrors.ErrMaxSizeReached) {
		h.saving.fragmentation = min(h.saving.fragmentation+h.disk.max/16, h.disk.max/2)
	}
	if errors.Is(err, errDamaged) {
		h.unindexFile()
	}
	return err
}

// load opens the file, and adds what it has to the index.
func (h *History) load(now time.Time) error {
	h.mu.Lock()
	isLoaded, began := h.saving.isLoaded, h.runs[h.Self].Began
	h.mu.Unlock()
	if isLoaded {
		return nil
	}
	stored, err := h.disk.load(now)
	if err != nil {
		return err
	}
	if stored.journalDamage != nil {
		h.Log.Error("the latest changes of the usage history are corrupt", "error", stored.journalDamage, "hint", "reports name what is missing")
	}
	stored.addLegacyRun(h.Self.Node, began)
	hasLostOldName, err := h.importOthers(&stored, now)
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.addStored(&stored)
	for u := range h.horizons {
		h.horizons[u] = max(h.horizons[u], stored.Horizons[u])
	}
	self := h.runs[h.Self]
	self.LostFile = h.disk.wasSetAside || hasLostOldName
	if self.LostFile || h.HasLostFile {
		self.LostRun = h.LastRun
	}
	h.saving.isLoaded, h.saving.dirty = true, true
	return nil
}

// addStored indexes blocks and runs of the file. The caller holds h.mu.
func (h *History) addStored(stored *fileIndex) {
	for _, b := range stored.blocks {
		if data := stored.journaled[b.blockID]; data != nil {
			h.put(b.blockID, data)
		} else if h.blocks[b.blockID] == nil {
			h.index(b)
		}
	}
	for i := range stored.Runs {
		h.runs.learn(&stored.Runs[i])
	}
}

// changes are what the database lacks.
type changes struct {
	dropped  []blockID
	blocks   []block
	state    state
	arrivals uint64 // History.arrivals at that time
}

func (h *History) write(now time.Time) error {
	hasJournal := h.journal != nil && h.journal.file.Size() > 0
	h.mu.Lock()
	mustCommit := h.saving.mustCommit || h.journal == nil
	isDue := h.saving.dirty || (mustCommit && hasJournal) || now.Sub(h.saving.writtenAt) >= idleSaveEvery
	h.saving.mustCommit = false
	if !isDue {
		h.mu.Unlock()
		return nil
	}
	c := &changes{dropped: slices.Clone(h.saving.dropped), state: state{Runs: h.runsSince(0), Horizons: h.horizons}, arrivals: h.arrivals}
	for _, b := range h.blocks {
		if b.data != nil {
			c.blocks = append(c.blocks, *b)
		}
	}
	h.saving.dirty, h.saving.writtenAt = false, now
	h.mu.Unlock()

	var isSaved bool
	var err error
	if !mustCommit {
		isSaved, err = h.journal.tryAppend(c, now)
	}
	if !isSaved && err == nil {
		err = h.commit(c, now)
	}
	if err != nil {
		h.journal = nil
		return err
	}
	size := h.disk.size() + h.journal.file.Size()

	h.mu.Lock()
	defer h.mu.Unlock()
	h.saving.stats.Saves++
	h.saving.stats.Bytes = size
	return nil
}

// commit writes changes to the database, and begins a new journal.
func (h *History) commit(c *changes, now time.Time) error {
	c.state.JournalID = rand.Text()
	if err := h.disk.write(c.dropped, c.blocks, &c.state, now); err != nil {
		return err
	}
	h.journal = h.disk.newJournal(c, now)
	_ = h.journal.file.Remove() // one that stays has another ID, and is ignored

	h.mu.Lock()
	defer h.mu.Unlock()
	h.saving.dropped = h.saving.dropped[len(c.dropped):]
	for i := range c.blocks {
		if b := h.blocks[c.blocks[i].blockID]; b != nil && b.arrival == c.blocks[i].arrival {
			h.unsavedBytes -= int64(len(b.data))
			b.data = nil
		}
	}
	return nil
}

// unindexFile removes the blocks of a file that was set aside from the index. Their runs stay, so
// that reports use the replicas or name the gap.
func (h *History) unindexFile() {
	for _, b := range h.blocks {
		if b.data == nil {
			h.unindex(b)
		}
	}
	h.saving.isLoaded, h.saving.dropped = false, nil
}

// runsSince returns copies of the runs that may have counted anything since a time.
func (h *History) runsSince(since int64) []run {
	var list []run
	for _, r := range h.runs {
		if max(r.lastSecond(), r.Skewed.end()) >= since {
			list = append(list, r.clone())
		}
	}
	return list
}

// Close closes the file.
func (h *History) Close() error {
	if h.disk == nil {
		return nil
	}
	return h.disk.close()
}
