package notify

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/events/eventqueue"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// With Config.Data, a node saves which events are pending and which were delivered. Otherwise a
// restart of the whole cluster would lose the former and repeat the latter.

// saveInterval is the minimum time between two saves.
const saveInterval = time.Second

// restore loads the state from before the last shutdown.
func (n *Notifier) restore(path string) {
	n.file.Path = path
	saved, err := eventqueue.Read(path)
	switch {
	case err != nil && saved.Format != 0:
		aside, failed := datafile.SetAside(datafile.JournalPath(path), "damaged", time.Now())
		n.c.Log.Warn("cannot read the latest webhook events", "error", err, "file", aside, "renamed", failed == nil,
			"hint", "some events may be lost or repeated")
	case err != nil:
		aside, failed := datafile.SetAside(path, "damaged", time.Now())
		n.c.Log.Warn("cannot read pending webhook events", "error", err, "file", aside, "renamed", failed == nil,
			"hint", "the node starts without them and moves the file aside")
		return
	}
	if saved.Format == 0 {
		return // there is no file yet
	}
	n.machine.Restore(time.Now(), saved)
	if len(saved.Waiting) > 0 {
		n.c.Log.Info("loaded pending webhook events", "notices", len(saved.Waiting), "file", path)
	}
}

// Saved returns the state to restore after a restart.
func (n *Notifier) Saved(now time.Time) eventqueue.Saved {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.machine.Save(now)
}

// SaveFailure returns why the latest save of the events has failed, or nil.
func (n *Notifier) SaveFailure() error { return n.saver.Failure() }

// save writes the file if the state has changed.
func (n *Notifier) save(now time.Time, last bool) error {
	n.mu.Lock()
	changes := n.machine.Changes()
	n.mu.Unlock()
	if changes == n.written && (!last || !n.file.HasJournal()) {
		return nil
	}
	save := n.file.Save
	if last {
		save = n.file.SaveWhole
	}
	err := save(new(n.Saved(now)))
	if err == nil {
		n.written = changes
	}
	return err
}
