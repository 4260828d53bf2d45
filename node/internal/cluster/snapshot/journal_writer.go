package snapshot

import (
	"fmt"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

const (
	// A start reads the journal into memory. So it grows only to 1/journalDivisor of the snapshot, or else to
	// smallJournal, which takes less than half a second to read. It never exceeds that fraction of a full table's snapshot.
	journalDivisor = 4
	smallJournal   = 16 << 20
	// maxJournalAge bounds what is lost with the journal, as in a rollback to release 0.12.0 after a crash.
	maxJournalAge = 7 * 24 * time.Hour
	// fullBatch is the size at which a save begins another batch, so that it needs little memory.
	fullBatch = 1 << 20

	// entryBytes and partitionBytes are what a snapshot takes for each.
	entryBytes, partitionBytes = 64, 96
	// FileBytesPerEntry is the most that the files take for an entry: the snapshot, the next one, and the journal.
	FileBytesPerEntry = 2*entryBytes + entryBytes/journalDivisor
)

// A journalWriter appends to the journal of the snapshot that this process has last written.
type journalWriter struct {
	file     *datafile.Journal
	snapshot Header
	began    bucket.Instant // the snapshot's offset 0
	// origins has the hash of each partition's last origin in the journal, or 0.
	origins []uint64

	patcher table.Patcher
	origin  []byte // scratch memory
}

func newJournalWriter(path string, snapshot Header, began bucket.Instant) *journalWriter {
	return &journalWriter{file: journalOf(path, snapshot), snapshot: snapshot, began: began, origins: make([]uint64, snapshot.Partitions)}
}

// A backlog is what the files lack.
type backlog struct {
	// partitions have the version that SaverConfig.Versions has returned. It is zero for one that was given up.
	partitions []Partition
	entries    int // an estimate
}

// findBacklog compares the table with the files. seqs are versions with the table's Seq, like Saver.saved.
func (s *Saver) findBacklog(versions, seqs []hold.Version) (b backlog) {
	for i, was := range s.saved {
		part, isKept := s.cfg.Table.Partition(i), versions[i] != (hold.Version{})
		if isKept && was == (hold.Version{}) {
			part.MarkUnsaved()
		}
		entries, hasChanged := part.Unsaved()
		if seqs[i] != was || (isKept && hasChanged) {
			b.partitions = append(b.partitions, Partition{Index: i, Version: versions[i]})
			b.entries += entries
		}
	}
	return b
}

// mayAppend reports whether the journal is the better place for a backlog than a new snapshot.
func (s *Saver) mayAppend(next Header, b backlog) bool {
	j := s.journal
	if j == nil || next.Cluster != j.snapshot.Cluster || next.NamesByHash != j.snapshot.NamesByHash {
		return false
	}
	stats := s.cfg.Table.Stats()
	snapshot, more := stats.Entries*entryBytes+int64(next.Partitions)*partitionBytes, int64(b.entries)*entryBytes
	maxSize := max(snapshot/journalDivisor, min(smallJournal, stats.Max*entryBytes/journalDivisor))
	free, isKnown := datafile.FreeSpace(s.cfg.Dir)
	leavesRoom := !isKnown || free-more >= snapshot+snapshot/2 // for the next snapshot, with a margin
	isRecent := s.cfg.Now().Sub(j.began) < maxJournalAge
	return more <= snapshot/2 && j.file.Size()+more <= maxSize && leavesRoom && isRecent
}

// appendBacklog locks a partition while it copies its changes, but not while it writes.
func (s *Saver) appendBacklog(timeUp func() bool, cluster *Cluster, b backlog) error {
	j := s.journal
	var pending batch
	for k, p := range b.partitions {
		j.addChange(&pending, s.cfg.Table.Partition(p.Index), p, s.cfg.Now())
		if len(pending.bytes) < fullBatch && k < len(b.partitions)-1 {
			continue
		}
		if timeUp() || s.cluster.Load() != cluster { // as in write
			return errNotInTime
		}
		offset := s.cfg.Now() - j.began // before the wall clock, so that no hit is restored as older than it is
		end := batchEnd{Written: s.cfg.Wall().UnixMicro(), Offset: int64(offset), SnapshotWritten: j.snapshot.Written.UnixMicro()}
		if err := j.file.Append(pending.finish(end)); err != nil {
			return fmt.Errorf("write changed counters: %w", err)
		}
	}
	return nil
}

func (j *journalWriter) addChange(to *batch, part *table.Partition, p Partition, now bucket.Instant) {
	var patch table.Patch
	if p.Version != (hold.Version{}) {
		var seq uint64
		_, access := part.State()
		patch, seq = j.patcher.Take(part, now)
		if access != table.Closed {
			p.Version.Seq = seq
		}
	}
	j.origin = appendOrigin(j.origin[:0], p.Version, patch)
	hash := xxh3.Hash(j.origin)
	if hash == j.origins[p.Index] {
		j.origin = j.origin[:0]
	}
	j.origins[p.Index] = hash
	to.add(p.Index, now-j.began, j.origin, p.Version.Seq, patch.Sections)
}
