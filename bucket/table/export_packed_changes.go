package table

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// Nearly all replication traffic is changes of partitions with one generation. This fast path
// encodes them straight from the table and decodes them straight into it. Everything else takes the
// general path through Export and Prepared, which is two to three times as slow: a tenth of the CPU
// of a busy node (BenchmarkChanges in node/internal/cluster/control).
//
// The format, in little-endian 64-bit words unless stated otherwise:
//   - the partition's sequence number, and the epoch and start ID of the generation
//   - for each entry, sorted by ID: a byte of flags; ID.Key; ID.Entry, or only its lower 32 bits if
//     the window is that of the previous entry; Header; the words of Data that are not 0
//
// These are the fields of a Record, with one exception. The slots of a sliding window are usually
// sent as the holder stores them (rawSlots), with the holder's phase as param. The replica rotates
// them to its own clock, using the time of the export (Packed.At).

const (
	changesHeaderSize = packedHeaderSize + 24
	// The flags of an entry have a bit for each word of Data that follows, and these two.
	sameWindow = 1 << 5
	rawSlots   = 1 << 6 // the slots are as the holder stores them
	// minChangeSize and maxChangeSize bound the encoded size of an entry.
	minChangeSize = 1 + 8 + 4 + 8
	maxChangeSize = 1 + recordSize
)

// AddChanges exports the changes of the next partition, as Partition.ExportChanges does, and adds
// them. It returns the partition's sequence number.
func (x *Packed) AddChanges(p *Partition) (seq uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.exportAllNext || len(p.others) > 0 {
		x.Add(p.changesLocked(&x.scratch, x.at, false))
		return p.own.seq
	}
	put := binary.LittleEndian.AppendUint64
	begin := len(x.bytes)
	n := 0
	before := bucket.Window(0)
	x.bytes = put(put(put(append(x.bytes, 0, 0, 0, 0), p.own.seq), p.own.name.Epoch), p.own.name.StartID)
	p.own.eachChanged(&p.changedRanges, func(e *entry) {
		x.bytes = p.appendChange(x.bytes, e, x.at, before)
		before = e.ID.Window()
		n++
	})
	p.changedRanges = keyRanges{}
	binary.LittleEndian.PutUint32(x.bytes[begin:], uint32(n)|packedChanges)
	x.end(n)
	return p.own.seq
}

// appendChange encodes an entry as of now. before is the window of the previous entry.
func (gs *generationSet) appendChange(dst []byte, e *entry, now bucket.Instant, before bucket.Window) []byte {
	var r Record
	head := byte(0)
	if e.RawRecord(&r, now) {
		head = rawSlots
	} else {
		r = gs.record(e, now)
	}
	dst = slices.Grow(dst, maxChangeSize)
	b := dst[len(dst) : len(dst)+maxChangeSize]
	put := binary.LittleEndian.PutUint64
	put(b[1:], r.ID.Key)
	n := 9
	put(b[n:], r.ID.Entry)
	if r.ID.Window() == before {
		head |= sameWindow
		n += 4
	} else {
		n += 8
	}
	put(b[n:], r.Header)
	n += 8
	for i, m := range r.Data {
		if m != 0 {
			put(b[n:], m)
			n += 8
			head |= 1 << i
		}
	}
	b[0] = head
	return dst[:len(dst)+n]
}

// readChange decodes what appendChange wrote and returns its size, or 0 if it is malformed. r must
// hold the previous record. stored reports the flag rawSlots.
func readChange(r *Record, b []byte) (size int, stored bool) {
	head := b[0]
	size = minChangeSize + 8*bits.OnesCount8(head&(sameWindow-1))
	if head&sameWindow == 0 {
		size += 4
	}
	if head >= 1<<7 || size > len(b) {
		return 0, false
	}
	get := binary.LittleEndian.Uint64
	r.ID.Key = get(b[1:])
	b = b[9:]
	if head&sameWindow == 0 {
		r.ID.Entry = get(b)
		b = b[8:]
	} else {
		r.ID.Entry = r.ID.Entry&^hashMask | uint64(binary.LittleEndian.Uint32(b))&hashMask
		b = b[4:]
	}
	r.Header = get(b)
	b = b[8:]
	r.Data = [5]uint64{}
	for i := range r.Data {
		if head>>i&1 != 0 {
			r.Data[i] = get(b)
			b = b[8:]
		}
	}
	return size, head&rawSlots != 0
}

// readChanges is ReadInto for changes of one generation.
func (x *Packed) readChanges(export *Export, b []byte) error {
	export.Seq = 0
	export.Full = false
	export.at = x.at
	export.Retired = export.Retired[:0]
	export.Generations = export.Generations[:0]
	if len(b) < changesHeaderSize {
		return fmt.Errorf("read changes from %d bytes: %w", len(b), ErrBadExport)
	}
	get := binary.LittleEndian.Uint64
	n := binary.LittleEndian.Uint32(b) &^ packedChanges
	export.Seq = get(b[packedHeaderSize:])
	c := export.add(GenerationName{get(b[packedHeaderSize+8:]), get(b[packedHeaderSize+16:])}, export.Seq)
	var r Record
	for b = b[changesHeaderSize:]; len(b) > 0; {
		size, stored := readChange(&r, b)
		as := r
		ok := size > 0
		if stored {
			var e entry
			ok = r.ImportRaw(&e, x.at)
			if ok {
				as = e.Record(x.at)
			}
		}
		if !ok || len(c.Records) == MaxPartitionEntries {
			export.Generations = export.Generations[:0]
			return fmt.Errorf("read changed counter %d: %w", len(c.Records), ErrBadExport)
		}
		c.Records = append(c.Records, as)
		b = b[size:]
	}
	if len(c.Records) != int(n) {
		export.Generations = export.Generations[:0]
		return fmt.Errorf("read %d of %d changed counters: %w", len(c.Records), n, ErrBadExport)
	}
	return nil
}

// Apply applies the changes of partition k to p, as of now. Their sequence number must be seq.
//
// It returns false and changes nothing if they are not changes of p's own generation, do not fit,
// or are invalid. The caller must then take the general path, which reports the error: ReadInto,
// Partition.PrepareInto and Partition.Apply.
func (x *Packed) Apply(k int, p *Partition, seq uint64, now bucket.Instant) bool {
	b, get := x.Bytes(k), binary.LittleEndian.Uint64
	now = clamp(now)
	if len(b) < changesHeaderSize || get(b[packedHeaderSize:]) != seq {
		return false
	}
	p.prefetch() // it loads while the changes are decoded
	if !x.readReceived(b[changesHeaderSize:], now) || binary.LittleEndian.Uint32(b) != uint32(len(x.received))|packedChanges {
		return false
	}
	name := GenerationName{get(b[packedHeaderSize+8:]), get(b[packedHeaderSize+16:])}
	p.mu.Lock()
	defer p.mu.Unlock()
	reserved := len(x.received) // as if all of them were new
	if p.own.name != name || p.own.seq >= seq || p.entryCount()+reserved > MaxPartitionEntries {
		return false
	}
	for i := range x.received {
		p.own.prefetchEntry(x.received[i].ID.Key)
	}
	if !p.table.reserve(reserved) {
		reserved = (&preparedGeneration{entries: x.received}).missing(&p.own)
		if !p.table.reserve(reserved) {
			return false
		}
	}
	for i := range x.received {
		reserved -= p.applyEntry(&p.own, &x.received[i], now, true)
	}
	p.table.release(reserved)
	p.own.seq = seq
	p.forgetHistories()
	p.clearEvictHint()
	return true
}

// readReceived decodes b into x.received, and reports whether it is valid.
func (x *Packed) readReceived(b []byte, now bucket.Instant) bool {
	x.received = x.received[:0]
	var r Record
	for len(b) > 0 {
		before := r.ID
		size, stored := readChange(&r, b)
		if size == 0 || len(x.received) == maxKeyEntries || before.Key > r.ID.Key || (before.Key == r.ID.Key && before.Entry >= r.ID.Entry) {
			return false
		}
		b = b[size:]
		x.received = append(x.received, entry{})
		e, ok := &x.received[len(x.received)-1], false
		if stored {
			ok = r.ImportRaw(e, x.at) && e.Rotate(&x.rotation, now-x.at)
		} else {
			ok = importRecord(e, &r, now)
		}
		if !ok {
			return false
		}
	}
	return true
}
