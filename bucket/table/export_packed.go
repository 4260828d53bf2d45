package table

import (
	"encoding/binary"
	"fmt"

	"github.com/stint-limiter/stint/bucket"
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

	entries  Export       // scratch memory for the general path
	received []entry      // scratch memory for Apply
	rotation slotRotation // cached for the entries in received
}

const (
	packedHeaderSize = 4
	packedChanges    = 1 << 31 // set if changes of one generation follow
)

// Reset empties x. What is added next was exported at that instant, by the exporting node's clock.
func (x *Packed) Reset(at bucket.Instant) {
	x.bytes = x.bytes[:0]
	x.ends = x.ends[:0]
	x.count = 0
	x.at = clamp(at)
}

// At returns the instant that Reset was given.
func (x *Packed) At() bucket.Instant { return x.at }

// Add adds the entries of the next partition.
func (x *Packed) Add(export *Export) {
	x.bytes = binary.LittleEndian.AppendUint32(x.bytes, uint32(export.Len()))
	x.bytes = AppendExport(x.bytes, export)
	x.end(export.Len())
}

// end finishes the current partition.
func (x *Packed) end(entries int) {
	x.count += entries
	x.ends = append(x.ends, uint32(len(x.bytes)))
}

// AddBytes adds the next partition in the encoding that Bytes returns. ReadInto and Apply validate it.
func (x *Packed) AddBytes(b []byte) {
	x.bytes = append(x.bytes, b...)
	n := 0
	if len(b) >= packedHeaderSize {
		n = int(binary.LittleEndian.Uint32(b) &^ packedChanges)
	}
	x.end(min(n, MaxPartitionEntries))
}

// Len returns the number of entries. For received bytes, it is what the sender claims.
func (x *Packed) Len() int { return x.count }

// Size returns how many bytes all entries take.
func (x *Packed) Size() int { return len(x.bytes) }

// Capacity returns how many bytes x has memory for. A caller uses it to decide whether to keep x.
func (x *Packed) Capacity() int { return cap(x.bytes) }

// Bytes returns the entries of partition k, counted in the order in which they were added.
func (x *Packed) Bytes(k int) []byte {
	begin := uint32(0)
	if k > 0 {
		begin = x.ends[k-1]
	}
	return x.bytes[begin:x.ends[k]]
}

// ReadInto decodes partition k into export, and reuses its memory. Its error is ErrBadExport.
func (x *Packed) ReadInto(export *Export, k int) error {
	b := x.Bytes(k)
	if len(b) < packedHeaderSize {
		b = nil
	} else if head := binary.LittleEndian.Uint32(b); head&packedChanges != 0 {
		return x.readChanges(export, b)
	} else {
		b = b[packedHeaderSize:]
	}
	rest, err := export.read(b)
	if err == nil && len(rest) > 0 {
		err = fmt.Errorf("read counters: %d trailing bytes: %w", len(rest), ErrBadExport)
	}
	export.at = x.at
	return err
}
