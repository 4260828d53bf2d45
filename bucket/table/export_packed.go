package table

import (
	"encoding/binary"
	"fmt"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

// Packed holds the encoded exports of many partitions in one buffer. Every 50 ms a node sends and
// receives thousands of entries, most of them the only change in their partition. An Export for
// each would need several allocations.
//
// Each partition is encoded either as changes of one generation (export_packed_changes.go) or by
// AppendExport. A four-byte prefix has the number of entries, and the format in its highest bit.
type Packed struct {
	bytes []byte
	ends  []uint32       // where the entries of each partition end
	count int            // how many entries all partitions have
	at    bucket.Instant // when they were exported, by the exporting node's clock

	scratch  Export           // scratch memory for the general path
	received []entry          // scratch memory for Apply
	rotation counter.Rotation // cached for the entries in received
}

const (
	packedHeaderSize = 4
	packedChanges    = 1 << 31 // set if changes of one generation follow
)

// Reset empties the batch. What is added next was exported at that instant, by the exporting node's
// clock.
func (batch *Packed) Reset(at bucket.Instant) {
	batch.bytes = batch.bytes[:0]
	batch.ends = batch.ends[:0]
	batch.count = 0
	batch.at = clamp(at)
}

// At returns the instant that Reset was given.
func (batch *Packed) At() bucket.Instant { return batch.at }

// Add adds the entries of the next partition.
func (batch *Packed) Add(export *Export) {
	batch.bytes = binary.LittleEndian.AppendUint32(batch.bytes, uint32(export.Len()))
	batch.bytes = AppendExport(batch.bytes, export)
	batch.end(export.Len())
}

// end finishes the current partition.
func (batch *Packed) end(entries int) {
	batch.count += entries
	batch.ends = append(batch.ends, uint32(len(batch.bytes)))
}

// AddBytes adds the next partition in the encoding that Bytes returns. ReadInto and Apply validate it.
func (batch *Packed) AddBytes(b []byte) {
	batch.bytes = append(batch.bytes, b...)
	n := 0
	if len(b) >= packedHeaderSize {
		n = int(binary.LittleEndian.Uint32(b) &^ packedChanges)
	}
	batch.end(min(n, MaxPartitionEntries))
}

// Len returns the number of entries. For received bytes, it is what the sender claims.
func (batch *Packed) Len() int { return batch.count }

// Size returns how many bytes all entries take.
func (batch *Packed) Size() int { return len(batch.bytes) }

// Capacity returns how many bytes the batch has memory for. A caller uses it to decide whether to
// keep x.
func (batch *Packed) Capacity() int { return cap(batch.bytes) }

// Bytes returns the entries of partition k, counted in the order in which they were added.
func (batch *Packed) Bytes(k int) []byte {
	begin := uint32(0)
	if k > 0 {
		begin = batch.ends[k-1]
	}
	return batch.bytes[begin:batch.ends[k]]
}

// ReadInto decodes partition k into export, and reuses its memory. Its error is ErrBadExport.
func (batch *Packed) ReadInto(export *Export, k int) error {
	b := batch.Bytes(k)
	if len(b) < packedHeaderSize {
		b = nil
	} else if head := binary.LittleEndian.Uint32(b); head&packedChanges != 0 {
		return batch.readChanges(export, b)
	} else {
		b = b[packedHeaderSize:]
	}
	rest, err := export.read(b)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("read counters: %d trailing bytes: %w", len(rest), ErrBadExport)
	}
	export.at = batch.at
	return err
}
