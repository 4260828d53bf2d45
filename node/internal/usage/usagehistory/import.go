package usagehistory

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// A node may get a new name and keep its --data, as when the name is that of its host. The file of
// the old name then has runs that this node has never heard of. They are copied like replicas, so it
// does no harm if another node has them too. Nodes that share a directory know each other's runs.

// importBatch bounds the bytes of one transaction.
const importBatch = 16 << 20

// noWait is the shortest wait for a lock, because 0 has no limit in bbolt.
const noWait = time.Millisecond

// importOthers copies the unknown runs from the directory's other files, and adds them to own. The
// runs are saved only after their blocks, so an interrupted import is repeated. hasLost reports that a file
// cannot be read, and may be this node's under its old name.
func (h *History) importOthers(own *fileIndex, now time.Time) (hasLost bool, err error) {
	isNewName := len(own.Runs) == 0
	known := map[RunID]bool{h.Self: true}
	for _, r := range own.Runs {
		known[r.RunID] = known[r.RunID] || !r.Silent
	}
	dir := filepath.Dir(h.Path)
	files, _ := os.ReadDir(dir) // the node's own file has just been opened there
	for _, file := range files {
		node, isUsage := strings.CutSuffix(file.Name(), datafile.Usage.Suffix)
		if !isUsage || file.Name() == filepath.Base(h.Path) {
			continue
		}
		if h.MayImport != nil && !h.MayImport(node) {
			h.Log.Info("not importing the usage history of another node name", "file", Path(dir, node), "reason", "it was stored under another --join")
			continue
		}
		other := &disk{path: Path(dir, node), node: node}
		index, err := other.openToImport(noWait)
		if errors.Is(err, bbolterrors.ErrTimeout) && node == h.LastRun.Node { // the predecessor closes this file last
			index, err = other.openToImport(lockWait)
		}
		if err == nil {
			err = h.importFile(own, known, other, &index, now)
			_ = other.close()
			if err != nil {
				return false, err
			}
		} else if !errors.Is(err, bbolterrors.ErrTimeout) { // a timeout means that its node is running
			hasLost = hasLost || (isNewName && !other.isJustWritten())
			h.Log.Warn("cannot read the usage history of another node name", "file", other.path, "error", err,
				"hint", "reports lack what only this file has; remove it to silence this warning")
		}
	}
	return hasLost, nil
}

// Import adds the file of a stopped node that this one has not read at its start. It must not run
// at the same time as Save.
func (h *History) Import(dir, node string, now time.Time) error {
	if err := h.Save(now); err != nil {
		return err
	}
	other := &disk{path: Path(dir, node), node: node}
	index, err := other.openToImport(noWait)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", other.path, err)
	}
	defer func() { _ = other.close() }() // it is read-only
	known := map[RunID]bool{h.Self: true}
	h.mu.Lock()
	for id, r := range h.runs {
		known[id] = known[id] || r.Ended
	}
	// A node learns of every run of a cluster from any of its files, but each file has the blocks of only some.
	for _, b := range index.blocks {
		if b.Run != h.Self && h.wants(b.blockID) {
			delete(known, b.Run)
		}
	}
	h.mu.Unlock()
	var added fileIndex
	if err := h.importFile(&added, known, other, &index, now); err != nil {
		return err
	}
	h.mu.Lock()
	h.addStored(&added)
	h.saving.dirty = true
	h.mu.Unlock()
	return h.Save(now)
}

// isJustWritten reports whether another node may be creating the file.
func (d *disk) isJustWritten() bool {
	info, err := os.Stat(d.path)
	return err != nil || time.Since(info.ModTime()) < lockWait
}

// openToImport opens another node's file read-only, if it gets the lock in time.
func (d *disk) openToImport(wait time.Duration) (index fileIndex, err error) {
	info, err := os.Stat(d.path)
	if err != nil {
		return index, err
	}
	if info.Size() == 0 && d.isJustWritten() {
		return index, nil
	} else if info.Size() == 0 {
		return index, errEmpty
	}
	err = guard(func() (err error) {
		d.db, err = bbolt.Open(d.path, 0o600, &bbolt.Options{Timeout: wait, ReadOnly: true})
		if err == nil {
			err = verify(d.path)
		}
		if err == nil {
			err = d.db.View(func(tx *bbolt.Tx) error { return d.list(tx, &index) })
		}
		return err
	})
	if err != nil {
		_ = d.close()
	}
	d.journaled = index.journaled
	index.addLegacyRun(d.node, info.ModTime().Unix())
	return index, err
}

// importFile copies the blocks of the runs that the node's own file has not known. Several files can each have
// a part of one run.
func (h *History) importFile(own *fileIndex, known map[RunID]bool, other *disk, index *fileIndex, now time.Time) error {
	has := make(map[blockID]bool, len(own.blocks))
	for _, b := range own.blocks {
		has[b.blockID] = true
	}
	skipsBlocks := slices.ContainsFunc(index.blocks, func(b block) bool { return known[b.Run] && !has[b.blockID] })
	left := slices.DeleteFunc(index.blocks, func(b block) bool { return known[b.Run] || has[b.blockID] })
	if len(left) > 0 {
		h.Log.Info("importing the usage history of another node name", "file", other.path, "blocks", len(left))
	}
	for len(left) > 0 {
		var ids []blockID
		for size := 0; len(ids) < len(left) && size < importBatch; size += left[len(ids)-1].size {
			ids = append(ids, left[len(ids)].blockID)
		}
		batch := slices.Clone(left[:len(ids)])
		var writeErr error
		readErr := other.read(ids, func(data [][]byte) {
			for i := range batch {
				batch[i].data = data[i]
			}
			writeErr = h.disk.write(nil, batch, nil, now)
		})
		if errors.Is(writeErr, bbolterrors.ErrMaxSizeReached) || readErr != nil {
			h.Log.Error("cannot import all usage history of another node name", "file", other.path, "error", errors.Join(readErr, writeErr),
				"hint", "reports name what is missing; check the disk and --usage-keys")
			break
		}
		if writeErr != nil {
			return writeErr
		}
		own.blocks, left = append(own.blocks, left[:len(ids)]...), left[len(ids):]
	}
	if len(left) == 0 && !skipsBlocks {
		h.imported = append(h.imported, other.node)
	}
	// Only a later file says when a crashed run was gone. Without that its gap would grow, and need a new acceptance.
	addsNothing := func(r run) bool { return known[r.RunID] && (r.GoneAt == 0 || r.RunID == h.Self) }
	own.Runs = append(own.Runs, slices.DeleteFunc(index.Runs, addsNothing)...)
	return nil
}
