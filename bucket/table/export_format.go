package table

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The format of Lines, on the wire and on disk. All numbers are little-endian words of 64 bits:
//   - Seq
//   - the number of histories (8 bits), of past histories (8 bits), and whether the lines are whole
//     (1 bit)
//   - for each past history: epoch, start ID, Seq
//   - for each history: epoch, start ID, Seq, number of records, and the records, eight words each

// Sizes in bytes.
const (
	exportHeaderSize     = 16
	retiredSize          = 24
	generationHeaderSize = 32
	recordSize           = 64
)

// ErrBadExport: these bytes were not made by AppendLines.
var ErrBadExport = errors.New("bucket: malformed counter data; it may be truncated or come from an incompatible release")

// AppendExport appends the lines in the format above: at most 4 MiB and some 350 bytes.
func AppendExport(dst []byte, export *Export) []byte {
	put := binary.LittleEndian.AppendUint64
	dst = put(dst, export.Seq)
	head := uint64(len(export.Generations)) | uint64(len(export.Retired))<<8
	if export.Full {
		head |= 1 << 16
	}
	dst = put(dst, head)
	for _, x := range export.Retired {
		dst = put(put(put(dst, x.Name.Epoch), x.Name.StartID), x.Seq)
	}
	for i := range export.Generations {
		c := &export.Generations[i]
		dst = put(put(put(put(dst, c.Name.Epoch), c.Name.StartID), c.Seq), uint64(len(c.Records)))
		for j := range c.Records {
			dst = c.Records[j].append(dst)
		}
	}
	return dst
}

func (r *Record) append(dst []byte) []byte {
	for _, word := range [...]uint64{r.ID.Key, r.ID.Entry, r.Header, r.Data[0], r.Data[1], r.Data[2], r.Data[3], r.Data[4]} {
		dst = binary.LittleEndian.AppendUint64(dst, word)
	}
	return dst
}

func (r *Record) read(b []byte) {
	_ = b[recordSize-1]
	r.ID = ID{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:])}
	r.Header = binary.LittleEndian.Uint64(b[16:])
	for i := range r.Data {
		r.Data[i] = binary.LittleEndian.Uint64(b[24+8*i:])
	}
}

// ReadExport reads what AppendLines wrote, and returns the bytes behind it. It allocates no more
// than b is long, and no more than MaxPartitionLines records. Its error is ErrBadLines. PrepareInto
// checks what the records say.
func ReadExport(b []byte) (export *Export, rest []byte, err error) {
	export = new(Export)
	rest, err = export.read(b)
	return export, rest, err
}

// read is ReadLines, and reuses the memory of ls. After an error ls is empty.
func (export *Export) read(b []byte) (rest []byte, err error) {
	defer func() {
		if err != nil {
			export.Retired, export.Generations = export.Retired[:0], export.Generations[:0]
		}
	}()
	get := binary.LittleEndian.Uint64
	if len(b) < exportHeaderSize {
		return nil, fmt.Errorf("read counters from %d bytes: %w", len(b), ErrBadExport)
	}
	export.Seq = get(b)
	export.at = 0
	export.Retired = export.Retired[:0]
	export.Generations = export.Generations[:0]
	head := get(b[8:])
	b = b[exportHeaderSize:]
	histories, past := int(head&0xff), int(head>>8&0xff)
	export.Full = head>>16 == 1
	if head>>17 != 0 || histories > maxGenerations || past > maxRetired || len(b) < past*retiredSize {
		return nil, fmt.Errorf("read counters of %d histories after %d past histories: %w", histories, past, ErrBadExport)
	}
	for range past {
		export.Retired = append(export.Retired, RetiredGeneration{GenerationName{get(b), get(b[8:])}, get(b[16:])})
		b = b[retiredSize:]
	}
	left := uint64(MaxPartitionEntries)
	for range histories {
		if len(b) < generationHeaderSize {
			return nil, fmt.Errorf("read a history from %d bytes: %w", len(b), ErrBadExport)
		}
		c := export.add(GenerationName{get(b), get(b[8:])}, get(b[16:]))
		n := get(b[24:])
		b = b[generationHeaderSize:]
		if n > left || n > uint64(len(b)/recordSize) {
			return nil, fmt.Errorf("read %d records from %d bytes: %w", n, len(b), ErrBadExport)
		}
		left -= n
		if c.Records == nil || uint64(cap(c.Records)) < n {
			c.Records = make([]Record, n)
		}
		c.Records = c.Records[:n]
		for i := range c.Records {
			c.Records[i].read(b)
			b = b[recordSize:]
		}
	}
	return b, nil
}
