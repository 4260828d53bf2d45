package snapshot

import (
	"errors"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/hold"
)

var errLines = errors.New("a partition's lines are not all of it")

// Restore puts the snapshot into the table, whose partitions must be shut and empty. It calls got for each
// partition that it restored. If something is wrong with the snapshot, the log says so, and the node starts
// without it.
func (s *Saver) Restore(got func(partition int, v hold.Version)) {
	path := s.file.path
	log := s.cfg.Log.With("file", path)
	if err := s.file.acquire(); err != nil {
		log.Error("the snapshot is not used, and not replaced until it can be", "error", err)
		return
	}
	if s.file.empty() {
		log.Info("no snapshot yet")
		return
	}
	now := s.cfg.Now()
	full, before := 0, s.cfg.Table.Stats()
	info, err := Read(path, s.cfg.Cluster, s.cfg.Wall(), func(p *Partition, age time.Duration) error {
		err := s.restore(p, now, age)
		switch {
		case errors.Is(err, bucket.ErrFull):
			full++
			return nil
		case err != nil:
			return err
		}
		got(p.Index, p.Version)
		return nil
	})
	s.count(func(c *Stats) { c.Restored, c.Lost = info.Used-full, info.Lost+full })
	s.file.read = err == nil || errors.Is(err, ErrOld)
	if info.SetAside != "" {
		if err := s.file.acquire(); err != nil {
			log.Error("cannot make room for the next snapshot", "error", err)
		}
	}
	switch {
	case errors.Is(err, ErrOld):
		log.Warn("the snapshot is not used: it is older than any window", "written", info.Written)
	case errors.Is(err, ErrForeign):
		log.Warn("the snapshot is not used, and was set aside", "why", err, "now", info.SetAside)
	case errors.Is(err, ErrDamaged):
		log.Warn("the snapshot is damaged, and was set aside; what could be read of it is used", "why", err, "now", info.SetAside, "partitions_used", info.Used, "partitions_lost", info.Lost)
	case err != nil:
		log.Error("the snapshot cannot be read", "error", err)
	}
	if info.ClockBack {
		log.Warn("the snapshot is from the future: was the clock put back? What it has counts as if it were spent now", "written", info.Written)
	}
	after := s.cfg.Table.Stats()
	if lost := after.Evicted + after.LeftOut - before.Evicted - before.LeftOut; lost > 0 {
		log.Warn("not all of the snapshot fits into memory: raise --max-lines, as it was before; keys that are denied came first", "lines_lost", lost, "partitions_lost", full)
	}
	if info.Used > full {
		log.Info("restored a snapshot: it counts if nobody holds these partitions now", "partitions", info.Used-full, "lines", after.Lines-before.Lines, "age", info.Age.Round(time.Second).String())
	}
}

// restore puts one partition's lines into the table. The lines are as they were `age` ago, so they are prepared
// as of then. Lines that have expired since are left out, because they would need room.
func (s *Saver) restore(p *Partition, now bucket.Instant, age time.Duration) error {
	ls, rest, err := bucket.ReadLines(p.Lines)
	if err != nil {
		return err
	}
	if len(rest) > 0 || !ls.Whole {
		return errLines
	}
	ls.DropExpired(age)
	part := s.cfg.Table.Partition(p.Index)
	var ready bucket.Prepared
	if err := part.PrepareWhatFits(&ready, now.Add(-age), ls); err != nil {
		return err
	}
	part.Replace(&ready)
	return nil
}
