package tables

import (
	"errors"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"
)

// A Disk keeps copies through restarts.
type Disk interface {
	// Load returns a stored copy. The error wraps fs.ErrNotExist if there is none.
	Load(id string) (Head, []byte, error)
	// Save replaces a copy. text is nil if only the head has changed.
	Save(id string, h Head, text []byte) error
	// Prune removes all copies but those with these IDs. One that is out of use may have keys that are secret by now.
	Prune(inUse []string)
}

// saves is the state of writing to the disk.
type saves struct {
	due chan struct{}

	mu      sync.Mutex
	written map[string]Head // by ID
	err     error
}

// readStored returns the copy on the disk without its index, or nil.
func (k *Keeper) readStored(f *follower) *tableCopy {
	if k.config.Disk == nil {
		return nil
	}
	h, text, err := k.config.Disk.Load(f.id)
	if err == nil && sumOf(text) != h.Sum {
		err = errors.New("its checksum is wrong")
	}
	k.saves.mu.Lock()
	defer k.saves.mu.Unlock()
	if err != nil {
		if !errors.Is(err, fs.ErrNotExist) {
			f.log.Warn("cannot read the stored table", "error", err, "hint", "the node gets it from its peers or from the source")
		}
		delete(k.saves.written, f.id)
		return nil
	}
	k.saves.written[f.id] = h
	return &tableCopy{Head: h, text: text}
}

func (k *Keeper) saveSoon() { signal(k.saves.due) }

// SaveFailure returns why the latest save has failed, or nil.
func (k *Keeper) SaveFailure() error {
	k.saves.mu.Lock()
	defer k.saves.mu.Unlock()
	return k.saves.err
}

func (k *Keeper) keepSaving() {
	for {
		var retry <-chan time.Time
		if !k.save() {
			retry = time.After(saveRetry)
		}
		select {
		case <-k.running.Done():
			k.save()
			return
		case <-k.saves.due:
		case <-retry:
		}
	}
}

// save writes the active copies that have changed, and reports whether it has succeeded.
func (k *Keeper) save() bool {
	var inUse []string
	var failure error
	for _, f := range k.active() {
		inUse = append(inUse, f.id)
		if c := f.current.Load(); c != nil {
			failure = errors.Join(failure, k.saveCopy(f.id, c))
		}
	}
	k.config.Disk.Prune(inUse)
	k.saves.mu.Lock()
	defer k.saves.mu.Unlock()
	maps.DeleteFunc(k.saves.written, func(id string, _ Head) bool { return !slices.Contains(inUse, id) })
	if failure != nil && k.saves.err == nil {
		k.config.Log.Warn("cannot save tables", "error", failure, "hint", "free space under --data, or repair the disk")
	}
	k.saves.err = failure
	return failure == nil
}

func (k *Keeper) saveCopy(id string, c *tableCopy) error {
	k.saves.mu.Lock()
	written := k.saves.written[id]
	k.saves.mu.Unlock()
	if written == c.Head {
		return nil
	}
	text := c.text
	if written.Sum == c.Sum {
		text = nil
	}
	if err := k.config.Disk.Save(id, c.Head, text); err != nil {
		return err
	}
	k.saves.mu.Lock()
	defer k.saves.mu.Unlock()
	k.saves.written[id] = c.Head
	return nil
}
