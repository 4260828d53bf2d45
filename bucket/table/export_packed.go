package table

import (
	"encoding/binary"
	"fmt"

	"github.com/stint-limiter/stint/bucket"
)

// Packed has the lines of many partitions in one piece of memory. Every 50 ms a node sends and gets
// thousands of lines, most of them alone in their partition. As Lines, each would take several
// places in memory.
//
// The lines of a partition are changes of one history (packedchanges.go), or Lines in the format of
// AppendLines. Four bytes before them say how many lines there are, and in the highest bit, which
// format they have.
type Packed struct {
	bytes []byte
	ends  []uint32       // where the lines of each partition end
	count int            // how many lines all partitions have
	at    bucket.Instant // when they were exported, by the exporting node's clock

	entries  Export       // memory for changes that do not go from the table to bytes directly
	received []entry      // memory for changes on their way from bytes to the table
	rotation slotRotation // how their slots turn
}

const (
	packedHeaderSize = 4
	packedChanges    = 1 << 31 // set if changes of one history follow
)

// Reset empties x. What is added next was exported at that instant, by the exporting node's clock.
func (x *Packed) Reset(at bucket.Instant) {
	x.bytes, x.ends, x.count, x.at = x.bytes[:0], x.ends[:0], 0, clamp(at)
}

// At returns the instant that Reset was given.
func (x *Packed) At() bucket.Instant { return x.at }

// Add adds the lines of the next partition.
func (x *Packed) Add(export *Export) {
	x.bytes = binary.LittleEndian.AppendUint32(x.bytes, uint32(export.Len()))
	x.bytes = AppendExport(x.bytes, export)
	x.end(export.Len())
}

// end notes that the lines of a partition end here.
func (x *Packed) end(entries int) {
	x.count += entries
	x.ends = append(x.ends, uint32(len(x.bytes)))
}

// AddBytes adds the lines of the next partition as Bytes has returned them. It does not check them:
// Read does.
func (x *Packed) AddBytes(b []byte) {
	x.bytes = append(x.bytes, b...)
	n := 0
	if len(b) >= packedHeaderSize {
		n = int(binary.LittleEndian.Uint32(b) &^ packedChanges)
	}
	x.end(min(n, MaxPartitionEntries))
}

// Len returns how many lines there are. Of lines that have travelled it returns what their sender says.
func (x *Packed) Len() int { return x.count }

// Size returns how many bytes all lines take.
func (x *Packed) Size() int { return len(x.bytes) }

// Capacity returns how many bytes x has memory for. A caller uses it to decide whether to keep x.
func (x *Packed) Capacity() int { return cap(x.bytes) }

// Bytes returns the lines of partition k, counted in the order in which they were added.
func (x *Packed) Bytes(k int) []byte {
	begin := uint32(0)
	if k > 0 {
		begin = x.ends[k-1]
	}
	return x.bytes[begin:x.ends[k]]
}

// ReadInto reads the lines of partition k into ls, and reuses its memory. Its error is ErrBadLines.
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
