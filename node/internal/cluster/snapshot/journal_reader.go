package snapshot

import (
	"cmp"
	"encoding/binary"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// readWithJournal is Read, but it renames no file.
func readWithJournal(path string, want Cluster, now time.Time, use func(*Partition, time.Duration) error) (Info, error) {
	f, err := openRegular(path)
	if err != nil {
		return Info{}, err
	}
	defer f.Close()
	r := newReader(f)
	h, count, err := r.header()
	if err == nil {
		err = h.checkCluster(want)
	}
	info := Info{Header: h}
	if err != nil {
		return info, err
	}
	var journal *changes
	journal, info.JournalError = readChanges(path, h)
	if err := info.setAge(time.UnixMicro(journal.last.Written).UTC(), now); err != nil {
		return info, err
	}
	// The table's clock has measured the time up to the last batch, so a correction of the wall clock before then is harmless.
	snapshotAge := info.Age + time.Duration(journal.last.Offset)*time.Microsecond
	givenUp := 0
	info.Used, info.Lost, err = r.partitions(h, count, func(p *Partition) error {
		isKept, err := journal.moveTo(p)
		switch {
		case err != nil:
			return err
		case !isKept:
			givenUp++
			return nil
		}
		return use(p, max(snapshotAge-p.After, 0))
	})
	info.Used -= givenUp
	for i, encoded := range journal.byPartition {
		if len(encoded) == 0 {
			continue
		}
		p := Partition{Index: i}
		isKept, failure := journal.moveTo(&p)
		if isKept && failure == nil {
			failure = use(&p, max(snapshotAge, 0))
		}
		switch {
		case isKept && failure == nil:
			info.Used++
		case failure != nil && err == nil: // otherwise its block was damaged, and it is counted as lost
			info.Lost, info.JournalError = info.Lost+1, cmp.Or(info.JournalError, failure)
		}
	}
	return info, err
}

// changes has what a journal says, by partition.
type changes struct {
	// byPartition has, for each change, its offset and its counted fields. They stay encoded to save memory.
	byPartition [][]byte
	last        batchEnd
}

// readChanges reads the journal of a snapshot. After an error, the result has the batches before it.
func readChanges(path string, h Header) (*changes, error) {
	c := &changes{byPartition: make([][]byte, h.Partitions), last: batchEnd{Written: h.Written.UnixMicro()}}
	return c, journalOf(path, h).Read(func(record []byte) error {
		encoded, end, ok := cutBatchEnd(record, h)
		if !ok {
			return errBadBatch
		}
		c.last = end
		return c.addBatch(encoded)
	})
}

func (c *changes) addBatch(encoded []byte) error {
	in, offset := fieldReader{rest: encoded}, int64(0)
	for in.hasMore() {
		index := in.unsigned()
		offset += in.signed()
		fields := in.counted()
		if in.err != nil || index >= uint64(len(c.byPartition)) {
			return errBadBatch
		}
		c.byPartition[index] = appendCounted(binary.AppendVarint(c.byPartition[index], offset), fields)
	}
	return nil
}

// moveTo gives a partition its changes and its latest version. isKept is false if the node has since given it up.
func (c *changes) moveTo(p *Partition) (isKept bool, err error) {
	isKept = true
	in := fieldReader{rest: c.byPartition[p.Index]}
	c.byPartition[p.Index] = nil // the table needs the memory
	var origin []byte
	for in.hasMore() {
		offset := in.signed()
		fields := fieldReader{rest: in.counted()}
		if next := fields.counted(); len(next) > 0 {
			origin = next
		}
		seq := fields.unsigned()
		if fields.err != nil || len(origin) < originVersionSize {
			return false, errBadBatch
		}
		p.Version = hold.Version{Epoch: binary.LittleEndian.Uint64(origin), StartID: binary.LittleEndian.Uint64(origin[8:]), Seq: seq}
		p.patches = append(p.patches, table.Patch{Generations: origin[originVersionSize:], Sections: fields.rest, At: bucket.Instant(offset)})
		if isKept = p.Version != (hold.Version{}); !isKept {
			p.Entries, p.patches = nil, nil
		}
	}
	return isKept, in.err
}

// stored returns the partition for a table whose clock shows now. age is that of its Entries.
func (p *Partition) stored(now bucket.Instant, age time.Duration) table.Stored {
	stored := table.Stored{Full: p.Entries, FullAt: now.Add(-age)}
	began := stored.FullAt.Add(-p.After)
	for _, patch := range p.patches {
		patch.At = min(began+patch.At, now)
		stored.Patches = append(stored.Patches, patch)
	}
	return stored
}
