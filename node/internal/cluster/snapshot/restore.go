package snapshot

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// Restore loads the snapshot into the table, whose partitions must be closed and empty. It calls
// got for each restored partition. If the snapshot is unusable, it logs why, and the node starts
// without it. loss then says for an operator what was dropped. It is "" if nothing was.
func (s *Saver) Restore(got func(partition int, v hold.Version)) (loss string) {
	path := s.file.path
	log := s.cfg.Log.With("file", path)
	if err := s.file.acquire(); err != nil {
		log.Error("snapshot unavailable", "error", err,
			"hint", "it is not restored, and not replaced until it is accessible")
		return describeDropped(path, err)
	}
	if s.file.empty() {
		log.Info("no snapshot found")
		return ""
	}
	wall, now := s.cfg.Wall(), s.cfg.Now() // in this order, so that no hit becomes older than it is
	full, before := 0, s.cfg.Table.Stats()
	info, err := Read(path, s.cfg.Cluster, wall, func(p *Partition, age time.Duration) error {
		err := restore(s.cfg.Table.Partition(p.Index), p, now, age, (*table.Partition).Replace)
		switch {
		case errors.Is(err, table.ErrFull):
			full++
			return nil
		case err != nil:
			return err
		}
		got(p.Index, p.Version)
		return nil
	})
	s.count(func(c *Stats) { c.Restored, c.Lost = info.Used-full, info.Lost+full })
	s.file.read, s.file.head = err == nil || errors.Is(err, ErrOld), s.file.readHead()
	if info.SetAside != "" {
		if err := s.file.acquire(); err != nil {
			log.Error("cannot reserve space for the next snapshot", "error", err)
		}
	}
	switch {
	case errors.Is(err, ErrOld):
		log.Warn("snapshot ignored: older than any window", "written", info.Written)
	case errors.Is(err, ErrForeign):
		log.Warn("snapshot ignored and moved aside", "why", err, "now", info.SetAside)
	case errors.Is(err, ErrDamaged):
		log.Warn("snapshot is corrupt", "why", err, "now", info.SetAside, "partitions_used", info.Used, "partitions_lost", info.Lost,
			"hint", "the readable partitions were restored and the file was moved aside")
	case err != nil:
		log.Error("cannot read snapshot", "error", err)
	}
	if err != nil && !errors.Is(err, ErrOld) {
		loss = describeDropped(cmp.Or(info.SetAside, path), err)
	}
	if info.JournalError != nil {
		log.Warn("the snapshot's journal is corrupt", "why", info.JournalError, "now", info.JournalSetAside,
			"hint", "the counters were restored as of "+info.Written.Format(time.RFC3339)+", and the journal was moved aside")
		loss = cmp.Or(loss, describeJournalLoss(path, info))
	}
	if info.ClockBack {
		log.Warn("snapshot time is in the future", "written", info.Written,
			"hint", "check whether the clock moved backward; the snapshot's hits count as if they were spent now")
	}
	after := s.cfg.Table.Stats()
	if lost := after.Evicted + after.Skipped - before.Evicted - before.Skipped; lost > 0 {
		log.Warn("snapshot does not fit in memory", "lines_lost", lost, "partitions_lost", full,
			"hint", "counters that are denying were restored first; give the node its previous memory; if it has memory to spare, raise --max-counters")
		loss = cmp.Or(loss, fmt.Sprintf("This node has dropped %d counters of its snapshot, because they exceed --max-counters.", lost))
	}
	if info.Used > full {
		log.Info("snapshot restored", "partitions", info.Used-full, "lines", after.Entries-before.Entries,
			"age", info.Age.Round(time.Second).String(),
			"hint", "it applies only to partitions that no running node holds")
	}
	return loss
}

// Merge adds the snapshot of a stopped node in the same directory to the table, all of whose partitions this node must
// hold. The two must have run apart. loss is as for Restore.
func (s *Saver) Merge(node string) (loss string) {
	path := Path(s.cfg.Dir, node)
	if info, err := os.Stat(path); err == nil && info.Size() == 0 {
		return ""
	}
	wall, now := s.cfg.Wall(), s.cfg.Now()
	info, err := Read(path, *s.cluster.Load(), wall, func(p *Partition, age time.Duration) error {
		return restore(s.cfg.Table.Partition(p.Index), p, now, age, (*table.Partition).MergeUnrelated)
	})
	if err != nil && !errors.Is(err, ErrOld) {
		return describeDropped(cmp.Or(info.SetAside, path), err)
	}
	return describeJournalLoss(path, info)
}

func describeDropped(path string, err error) string {
	cause, _, _ := strings.Cut(strings.TrimPrefix(err.Error(), "snapshot: "), "\n") // health has one line for each warning
	return fmt.Sprintf("This node has dropped counters of its snapshot: %s. The file is kept as %s.", cause, path)
}

// describeJournalLoss returns "" if the whole journal was used.
func describeJournalLoss(path string, info Info) string {
	if info.JournalError == nil {
		return ""
	}
	return describeDropped(cmp.Or(info.JournalSetAside, datafile.JournalPath(path)), info.JournalError)
}

// restore loads the entries of p, which were exported `age` ago, and its changes.
func restore(part *table.Partition, p *Partition, now bucket.Instant, age time.Duration, apply func(*table.Partition, *table.Prepared)) error {
	var ready table.Prepared
	if err := part.PrepareStored(&ready, now, p.stored(now, age)); err != nil {
		return err
	}
	apply(part, &ready)
	return nil
}
