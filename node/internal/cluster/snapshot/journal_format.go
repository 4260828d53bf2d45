package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// Each record of the journal is a batch: the changes of some partitions, and then a batchEnd. An offset is the time
// since the snapshot began, in µs by the table's clock.
//
// A change has these fields. Numbers are varints.
//   - the index of the partition
//   - its offset, minus that of the previous change in the batch
//   - the length of the other fields
//   - the length of the origin, which is 0 if it is that of the partition's previous change in the journal
//   - the origin: the epoch and the start ID of the version, as 64-bit words, and table.Patch.Generations
//   - the Seq of the version
//   - table.Patch.Sections
//
// A change with the zero version says that the node no longer has the partition.

// A batchEnd is the last field of a batch. Its order and sizes are the file format.
type batchEnd struct {
	Written int64 // µs, Unix
	Offset  int64
	// SnapshotWritten is Header.Written. It tells the end of a complete batch from that of a torn one.
	SnapshotWritten int64
}

const (
	batchEndSize      = 24
	originVersionSize = 16
)

var errBadBatch = errors.New("invalid batch of changes")

// journalOf returns the journal of the snapshot at path, which has this header.
func journalOf(path string, h Header) *datafile.Journal {
	return datafile.NewJournal(datafile.JournalPath(path), fmt.Appendf(nil, "%d %x", h.Written.UnixMicro(), h.HashKey))
}

// A batch is a record that is being encoded.
type batch struct {
	bytes  []byte
	offset bucket.Instant // of the last change
	fields []byte         // scratch memory
}

func appendOrigin(b []byte, v hold.Version, patch table.Patch) []byte {
	b = binary.LittleEndian.AppendUint64(b, v.Epoch)
	b = binary.LittleEndian.AppendUint64(b, v.StartID)
	return append(b, patch.Generations...)
}

// add appends a change. origin is empty if it has not changed.
func (b *batch) add(index int, offset bucket.Instant, origin []byte, seq uint64, sections []byte) {
	b.fields = appendCounted(b.fields[:0], origin)
	b.fields = append(binary.AppendUvarint(b.fields, seq), sections...)
	b.bytes = binary.AppendUvarint(b.bytes, uint64(index))
	b.bytes = binary.AppendVarint(b.bytes, int64(offset-b.offset))
	b.bytes = appendCounted(b.bytes, b.fields)
	b.offset = offset
}

// finish returns the record, and empties the batch. The record is valid until the next call of add.
func (b *batch) finish(end batchEnd) []byte {
	record, _ := binary.Append(b.bytes, binary.LittleEndian, end) // a struct of integers cannot fail
	b.bytes, b.offset = record[:0], 0
	return record
}

func appendCounted(dst, b []byte) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(b))), b...)
}

// A fieldReader decodes changes. After an error it returns zero values.
type fieldReader struct {
	rest []byte
	err  error
}

func (r *fieldReader) hasMore() bool { return len(r.rest) > 0 }

func (r *fieldReader) fail() { r.rest, r.err = nil, errBadBatch }

func (r *fieldReader) unsigned() uint64 {
	n, size := binary.Uvarint(r.rest)
	r.skipVarint(size)
	return n
}

func (r *fieldReader) signed() int64 {
	n, size := binary.Varint(r.rest)
	r.skipVarint(size)
	return n
}

func (r *fieldReader) skipVarint(size int) {
	if size <= 0 {
		r.fail()
		return
	}
	r.rest = r.rest[size:]
}

func (r *fieldReader) counted() (b []byte) {
	n := r.unsigned()
	if n > uint64(len(r.rest)) {
		r.fail()
		return nil
	}
	b, r.rest = r.rest[:n], r.rest[n:]
	return b
}

// cutBatchEnd splits a record. ok is false if it does not end like a batch for this snapshot.
func cutBatchEnd(record []byte, h Header) (changes []byte, end batchEnd, ok bool) {
	n := len(record) - batchEndSize
	if n < 0 {
		return nil, end, false
	}
	_, err := binary.Decode(record[n:], binary.LittleEndian, &end)
	return record[:n], end, err == nil && end.SnapshotWritten == h.Written.UnixMicro()
}

// lastWritten returns when the snapshot at path or its journal was last written. It usually reads only the journal's end.
func lastWritten(path string, h Header) time.Time {
	written := h.Written
	note := func(record []byte) bool {
		_, end, ok := cutBatchEnd(record, h)
		if ok {
			written = time.UnixMicro(end.Written).UTC()
		}
		return ok
	}
	if !note(readEnd(datafile.JournalPath(path))) {
		_ = journalOf(path, h).Read(func(record []byte) error { note(record); return nil }) // Read reports the error
	}
	return written
}

// readEnd returns the last batchEndSize bytes of a file, or nil.
func readEnd(path string) []byte {
	f, err := os.Open(path)
	if err != nil {
		return nil
	}
	defer f.Close()
	if _, err := f.Seek(-batchEndSize, io.SeekEnd); err != nil {
		return nil
	}
	end, _ := io.ReadAll(io.LimitReader(f, batchEndSize))
	return end
}
