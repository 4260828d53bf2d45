package table

import (
	"encoding/binary"
	"errors"
	"fmt"
)

// The format of an Export, on the wire and on disk. All numbers are little-endian 64-bit words:
//   - Seq
//   - the number of generations (8 bits), the number of retired generations (8 bits), Full (1 bit)
//   - for each retired generation: epoch, start ID, Seq
//   - for each generation: epoch, start ID, Seq, number of records, and the records of eight words each

// Sizes in bytes.
const (
	exportHeaderSize     = 16
	retiredSize          = 24
	generationHeaderSize = 32
	recordSize           = 64
)

// ErrBadExport is returned for bytes that are not a valid encoding of an Export.
var ErrBadExport = errors.New("bucket: malformed counter data; it may be truncated or come from an incompatible release")

// AppendExport appends the encoding of an export, which takes at most 4 MiB plus about 350 bytes.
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
			dst = appendRecord(&c.Records[j], dst)
		}
	}
	return dst
}

func appendRecord(r *Record, dst []byte) []byte {
	for _, word := range [...]uint64{r.ID.Key, r.ID.Entry, r.Header, r.Data[0], r.Data[1], r.Data[2], r.Data[3], r.Data[4]} {
		dst = binary.LittleEndian.AppendUint64(dst, word)
	}
	return dst
}

func readRecord(r *Record, b []byte) {
	_ = b[recordSize-1]
	r.ID = ID{Key: binary.LittleEndian.Uint64(b), Entry: binary.LittleEndian.Uint64(b[8:])}
	r.Header = binary.LittleEndian.Uint64(b[16:])
	for i := range r.Data {
		r.Data[i] = binary.LittleEndian.Uint64(b[24+8*i:])
	}
}

// ReadExport decodes what AppendExport wrote, and returns the remaining bytes. It allocates at most
// len(b) bytes and MaxPartitionEntries records. Its error is ErrBadExport. It does not validate the
// records; PrepareInto does.
func ReadExport(b []byte) (export *Export, rest []byte, err error) {
	export = new(Export)
	rest, err = export.read(b)
	return export, rest, err
}

// read is ReadExport into the memory of export, which is empty after an error.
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
	generations, retired := int(head&0xff), int(head>>8&0xff)
	export.Full = head>>16 == 1
	if head>>17 != 0 || generations > maxGenerations || retired > maxRetired || len(b) < retired*retiredSize {
		return nil, fmt.Errorf("read counters of %d generations after %d retired generations: %w", generations, retired, ErrBadExport)
	}
	for range retired {
		export.Retired = append(export.Retired, RetiredGeneration{GenerationName{get(b), get(b[8:])}, get(b[16:])})
		b = b[retiredSize:]
	}
	left := uint64(MaxPartitionEntries)
	for range generations {
		if len(b) < generationHeaderSize {
			return nil, fmt.Errorf("read a generation from %d bytes: %w", len(b), ErrBadExport)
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
			readRecord(&c.Records[i], b)
			b = b[recordSize:]
		}
	}
	return b, nil
}
