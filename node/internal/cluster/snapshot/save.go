package snapshot

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gofrs/flock"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

var errNotInTime = errors.New("timed out writing to disk")

// A saveMode says what a save must leave on disk.
type saveMode int

const (
	saveChanges saveMode = iota // the snapshot and its journal together are up to date
	saveWhole                   // the snapshot alone is, so that a backup or release 0.12.0 needs no journal
	saveLast                    // likewise, with the short windows; further saves do nothing
)

// SaveNow brings the snapshot up to date so that it needs no journal, and waits for the disk.
func (s *Saver) SaveNow() error {
	err := s.save(s.finalCalled.Load, saveWhole)
	if s.finalCalled.Load() {
		return errors.New("the node is shutting down")
	}
	return err
}

// save writes what has changed. It aborts with errNotInTime as soon as timeUp returns true.
func (s *Saver) save(timeUp func() bool, mode saveMode) error {
	s.saveSem <- struct{}{}
	defer func() { <-s.saveSem }()
	if s.ended {
		return nil
	}
	s.ended = mode == saveLast
	begun := s.cfg.Wall()
	versions := s.cfg.Versions()
	if !slices.ContainsFunc(versions, func(v hold.Version) bool { return v != hold.Version{} }) {
		// The node has just started. The snapshot on disk may still be of use, so it stays.
		return nil
	}
	hasWritten, err := s.update(timeUp, begun, versions, mode)
	if err != nil {
		// SaveFinal reports errors of the last save itself. If time was up, the last save is about
		// to follow.
		if mode != saveLast && !errors.Is(err, errNotInTime) {
			s.reportFailure(err)
		}
		return err
	}
	if mode == saveWhole {
		s.journal = nil // a backup that is unpacked over the directory must find no journal that fits
	}
	if s.failing {
		s.cfg.Log.Info("snapshot saving recovered")
	}
	s.failing = false
	took := s.cfg.Wall().Sub(begun)
	s.count(func(c *Stats) {
		c.Saved, c.Failure = begun, nil
		if hasWritten {
			c.Saves++
			c.Took = took
		}
	})
	return nil
}

// update appends to the journal, writes a snapshot, or finds that neither is needed.
func (s *Saver) update(timeUp func() bool, begun time.Time, versions []hold.Version, mode saveMode) (hasWritten bool, err error) {
	if err := s.prepareReplace(begun); err != nil {
		return false, err
	}
	seqs := slices.Clone(versions)
	var all []Partition // without entries: write gets them
	for i, v := range versions {
		if v != (hold.Version{}) {
			all = append(all, Partition{Index: i, Version: v})
			seqs[i].Seq = s.cfg.Table.Partition(i).Seq()
		}
	}
	backlog, needsSnapshot := s.findBacklog(versions, seqs), s.mustWriteSnapshot(mode)
	if len(backlog.partitions) == 0 && !needsSnapshot {
		return false, nil
	}
	cluster := s.cluster.Load()
	next := Header{*cluster, s.cfg.Node, begun, s.cfg.NamesByHash != nil && s.cfg.NamesByHash()}
	s.needsSnapshot = true // until the changes that are taken from the table are on disk
	// If the journal fails, a snapshot may still succeed. Otherwise its error says why.
	isAppended := mode == saveChanges && !needsSnapshot && s.mayAppend(next, backlog) && s.appendBacklog(timeUp, cluster, backlog) == nil
	if !isAppended {
		if err := s.write(timeUp, cluster, next, all, mode == saveLast); err != nil {
			return false, err
		}
	}
	s.saved, s.needsSnapshot = seqs, false
	return true, nil
}

// mustWriteSnapshot reports whether one is needed even if the table has not changed.
func (s *Saver) mustWriteSnapshot(mode saveMode) bool {
	switch hasJournal := s.journal != nil && s.journal.file.Size() > 0; {
	case s.saved == nil, s.needsSnapshot:
		return true
	case hasJournal && (mode != saveChanges || !s.journal.file.IsIntact()):
		return true
	}
	return mode == saveLast && s.holdsShortWindows()
}

// hasShortWindows reports whether this node holds the partition, and it has windows that are too short
// to be replicated. They change no version, but a quick restart needs them in the final snapshot.
func hasShortWindows(part *table.Partition, now bucket.Instant) bool {
	_, access := part.State()
	return access != table.Closed && part.HasShortWindows(now)
}

func (s *Saver) holdsShortWindows() bool {
	now := s.cfg.Now()
	for i := range s.cfg.Cluster.Partitions {
		if hasShortWindows(s.cfg.Table.Partition(i), now) {
			return true
		}
	}
	return false
}

// reportFailure counts each failure, and logs the first of several in a row.
func (s *Saver) reportFailure(err error) {
	s.countFailure(err)
	if !s.failing {
		s.cfg.Log.Error("cannot save snapshot", "error", err,
			"hint", "the previous snapshot is kept; hits since then are lost if all nodes stop")
	}
	s.failing = true
}

// prepareReplace makes sure that the next snapshot replaces only a file that this process has read
// or written. If the file or its directory was removed, it creates and locks the file again.
func (s *Saver) prepareReplace(now time.Time) error {
	f := s.file
	if f.wasOverwritten() {
		f.read = false
	}
	if f.isCurrent() && f.read {
		return nil
	}
	if err := f.acquire(); err != nil {
		return err
	}
	if !f.read {
		aside, err := datafile.SetAside(f.path, "unread", now)
		if err != nil {
			return fmt.Errorf("move unread snapshot aside: %w", err)
		}
		s.cfg.Log.Warn("unread snapshot moved aside", "file", f.path, "now", aside)
		if isOurs := s.journal != nil && s.journal.file.Size() > 0 && s.journal.file.IsIntact(); !isOurs {
			_, _ = datafile.SetAside(datafile.JournalPath(f.path), "unread", now) // usually there is none
		}
		if err := f.acquire(); err != nil {
			return err
		}
	}
	if s.saved != nil {
		s.cfg.Log.Warn("snapshot file was deleted, recreating it", "file", f.path)
	}
	s.saved = nil
	return nil
}

// write writes a snapshot of partitions, one after the other, and begins a new journal. It locks a partition while it
// copies it, but not while it writes.
func (s *Saver) write(timeUp func() bool, cluster *Cluster, h Header, all []Partition, last bool) error {
	var began bucket.Instant // h.Written by the table's clock
	size, entries := int64(0), 0
	exportEntries := func(p *Partition) error {
		if timeUp() {
			return errNotInTime
		}
		part := s.cfg.Table.Partition(p.Index)
		_, access := part.State()
		now := s.cfg.Now() // before the wall clock, so that no hit is restored as older than it is
		p.After = max(s.cfg.Wall().Sub(h.Written), 0)
		began = now.Add(-p.After)
		withShort := last && hasShortWindows(part, now)
		part.MarkSaved()
		ls := part.Snapshot(now, withShort)
		if access != table.Closed {
			p.Version.Seq = ls.Seq
		}
		if withShort {
			p.Version.Seq++ // the replicas lack them, so this copy must be the newest
		}
		entries += ls.Entries()
		s.buf = table.AppendExport(s.buf[:0], ls)
		p.Entries = s.buf
		return nil
	}
	var next *flock.Flock
	err := s.replace(s.file.path, func(out io.Writer) (err error) {
		size, err = write(out, h, all, exportEntries)
		if err != nil {
			return err
		}
		// When its time is up, a leaving node gives up its partitions. What was copied since then
		// may be out of date.
		if timeUp() || s.cluster.Load() != cluster {
			return errNotInTime
		}
		for _, path := range datafile.Unfinished(s.file.path) { // only this one
			next, err = lockFile(path)
		}
		return err
	})
	s.file.adopt(next)
	if err != nil {
		return fmt.Errorf("write %d counters: %w", entries, err)
	}
	s.journal = newJournalWriter(s.file.path, h, began)
	_ = s.journal.file.Remove() // it does not fit the new snapshot, so it would only take space
	s.count(func(c *Stats) { c.Bytes = size })
	if last {
		took := s.cfg.Wall().Sub(h.Written).Round(time.Millisecond)
		s.cfg.Log.Info("snapshot saved", "lines", entries, "bytes", size, "took", took.String())
	}
	return nil
}
