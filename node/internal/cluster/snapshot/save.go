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

// SaveNow brings the snapshot up to date, and waits for the disk.
func (s *Saver) SaveNow() error {
	err := s.save(s.finalCalled.Load, false)
	if s.finalCalled.Load() {
		return errors.New("the node is shutting down")
	}
	return err
}

// save writes the table if it has changed. It aborts with
// errNotInTime as soon as timeUp returns true. After the last save, further calls do nothing.
func (s *Saver) save(timeUp func() bool, last bool) error {
	s.saveSem <- struct{}{}
	defer func() { <-s.saveSem }()
	if s.ended {
		return nil
	}
	s.ended = last
	begun := s.cfg.Wall()
	versions := slices.Clone(s.cfg.Versions())
	var all []Partition // without entries: write gets them
	for i, v := range versions {
		if v != (hold.Version{}) {
			all = append(all, Partition{Index: i, Version: v})
			versions[i].Seq = s.cfg.Table.Partition(i).Seq()
		}
	}
	if len(all) == 0 {
		// The node has just started. The snapshot on disk may still be of use, so it stays.
		return nil
	}
	err := s.prepareReplace(begun)
	if err == nil && slices.Equal(versions, s.saved) && (!last || !s.holdsShortWindows()) {
		s.count(func(c *Stats) { c.Saved, c.Failure = begun, nil })
		return nil
	}
	var size int64
	var entries int
	if err == nil {
		size, entries, err = s.write(timeUp, begun, all, last)
	}
	took := s.cfg.Wall().Sub(begun)
	if err != nil {
		// SaveFinal reports errors of the last save itself. If time was up, the last save is about
		// to follow.
		if !last && !errors.Is(err, errNotInTime) {
			s.reportFailure(err)
		}
		return err
	}
	if s.failing {
		s.cfg.Log.Info("snapshot saving recovered")
	}
	s.saved, s.failing = versions, false
	s.count(func(c *Stats) {
		c.Saves++
		c.Bytes = size
		c.Took = took
		c.Saved, c.Failure = begun, nil
	})
	if last {
		s.cfg.Log.Info("snapshot saved", "lines", entries, "bytes", size, "took", took.Round(time.Millisecond).String())
	}
	return nil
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

// write writes partitions to disk, one after the other. It locks a partition while it copies it, but
// not while it writes.
func (s *Saver) write(timeUp func() bool, begun time.Time, all []Partition, last bool) (size int64, entries int, err error) {
	cluster := s.cluster.Load()
	namesByHash := s.cfg.NamesByHash != nil && s.cfg.NamesByHash()
	exportEntries := func(p *Partition) error {
		if timeUp() {
			return errNotInTime
		}
		part := s.cfg.Table.Partition(p.Index)
		_, access := part.State()
		now := s.cfg.Now() // before the wall clock, so that no hit is restored as older than it is
		p.After = max(s.cfg.Wall().Sub(begun), 0)
		withShort := last && hasShortWindows(part, now)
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
	err = s.replace(s.file.path, func(out io.Writer) (err error) {
		size, err = write(out, Header{*cluster, s.cfg.Node, begun, namesByHash}, all, exportEntries)
		if err != nil {
			return err
		}
		// When its time is up, a leaving node gives up its partitions. What was copied since then
		// may be out of date.
		if timeUp() || s.cluster.Load() != cluster {
			return errNotInTime
		}
		next, err = lockFile(s.file.path + datafile.TempSuffix)
		return err
	})
	s.file.adopt(next)
	if err != nil {
		return 0, 0, fmt.Errorf("write %d counters: %w", entries, err)
	}
	return size, entries, nil
}
