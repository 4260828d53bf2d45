package usagehistory

import (
	"io"
	"os"
	"time"

	"go.etcd.io/bbolt"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// This file is for callers that treat the history as a whole.

// HasUsage reports whether the history has a block, of this node or of another.
func (h *History) HasUsage() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.blocks) > 0
}

// FileHasUsage is HasUsage for the file of a stopped node. A file that cannot be read may have some.
func FileHasUsage(dir, node string) bool {
	d := &disk{path: Path(dir, node), node: node}
	if info, err := os.Stat(d.path); err != nil || !info.Mode().IsRegular() {
		return false
	}
	index, err := d.openToImport(noWait)
	_ = d.close() // it is read-only
	return err != nil || len(index.blocks) > 0
}

// Traffic estimates how much a cluster has served, from the runs that a node knows.
type Traffic struct {
	Requests int64 // it takes each slice for the busiest of its run
	// Busy is the time in which there were requests, summed over the nodes.
	Busy time.Duration
	// FirstRun is the start ID of the first run that had requests, at any time. It is 0 if there was none.
	FirstRun uint64
}

func (t *Traffic) add(r *run, since time.Time) {
	if len(r.Slices) > 0 && (t.FirstRun == 0 || r.Start < t.FirstRun) {
		t.FirstRun = r.Start
	}
	for day, slices := range r.Slices {
		if day >= Day.startOf(since.Unix()) {
			t.Requests += int64(slices) * r.PeakRequests
			t.Busy += time.Duration(slices) * usage.SliceTime
		}
	}
}

// Traffic covers the days since a time, apart from the last seconds. It is not known until the file is loaded.
func (h *History) Traffic(since time.Time) (t Traffic, isKnown bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, r := range h.runs {
		t.add(r, since)
	}
	return t, h.disk == nil || h.saving.isLoaded
}

// FileTraffic is Traffic for the file of a stopped node. A file that cannot be read has none.
func FileTraffic(dir, node string, since time.Time) (t Traffic) {
	d := &disk{path: Path(dir, node), node: node}
	index, _ := d.openToImport(noWait)
	_ = d.close() // it is read-only
	for i := range index.Runs {
		t.add(&index.Runs[i], since)
	}
	return t
}

// CopyFile writes the file as of its last commit, while saves go on. begin gets its size, and returns where to write.
func (h *History) CopyFile(begin func(size int64) (io.Writer, error)) error {
	d := h.disk
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.db == nil {
		return d.whyClosed()
	}
	return guard(func() error {
		return d.db.View(func(tx *bbolt.Tx) error {
			w, err := begin(tx.Size())
			if err == nil {
				_, err = tx.WriteTo(w)
			}
			return err
		})
	})
}
