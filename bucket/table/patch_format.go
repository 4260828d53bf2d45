package table

import (
	"encoding/binary"
	"fmt"
	"math/bits"
	"slices"
)

// The format of a Patch on disk.
//
// Patch.Generations is an Export without records, in which the partition's sequence number is 0.
//
// Patch.Sections has these fields. Numbers are unsigned varints.
//   - the sequence number
//   - the number of sections and, unless that is all of them, each one's distance from the previous one
//   - for each generation: the number of its records, and the records
//
// A record is as in an Export, but without the bytes after its ID that are 0. Between the ID and the others, six bytes
// have a bit for each byte that is present. A typical record shrinks from 64 bytes to 40.

const (
	recordIDSize   = 16
	recordMaskSize = (recordSize - recordIDSize) / 8
)

var errBadPatch = fmt.Errorf("read changed counters: %w", ErrBadExport)

func (patch *Patch) encode(export *Export, sections *sectionSet) {
	var generations [maxGenerations]GenerationExport
	head := Export{Full: true, Retired: export.Retired, Generations: generations[:0]}
	for _, c := range export.Generations {
		head.Generations = append(head.Generations, GenerationExport{Name: c.Name, Seq: c.Seq})
	}
	head.Generations[0].Seq = 0
	patch.Generations = AppendExport(patch.Generations[:0], &head)

	b := binary.AppendUvarint(patch.Sections[:0], export.Seq)
	b = binary.AppendUvarint(b, uint64(sections.len()))
	if *sections != allSections {
		previous := uint64(0)
		for section := range sections.all {
			b = binary.AppendUvarint(b, section-previous)
			previous = section
		}
	}
	for _, c := range export.Generations {
		b = binary.AppendUvarint(b, uint64(len(c.Records)))
		for i := range c.Records {
			b = appendSparseRecord(b, &c.Records[i])
		}
	}
	patch.Sections = b
}

func appendSparseRecord(dst []byte, r *Record) []byte {
	var whole [recordSize]byte
	appendRecord(r, whole[:0])
	dst = append(dst, whole[:recordIDSize]...)
	mask := len(dst)
	dst = append(dst, make([]byte, recordMaskSize)...)
	for i, value := range whole[recordIDSize:] {
		if value != 0 {
			dst[mask+i/8] |= 1 << (i % 8)
			dst = append(dst, value)
		}
	}
	return dst
}

// A patchReader decodes Patch.Sections.
type patchReader struct {
	rest  []byte
	isBad bool // the input was too short, or had a number that is too high
}

// number reads one that is at most limit.
func (in *patchReader) number(limit uint64) uint64 {
	n, size := binary.Uvarint(in.rest)
	if size <= 0 || n > limit {
		in.isBad = true
		return 0
	}
	in.rest = in.rest[size:]
	return n
}

// head reads what precedes the records.
func (in *patchReader) head() (seq uint64, sections sectionSet) {
	seq = in.number(1<<64 - 1)
	n := in.number(sectionCount)
	if n == sectionCount {
		return seq, allSections
	}
	section := uint64(0)
	for range n {
		section += in.number(sectionCount - 1 - section)
		sections.add(section)
	}
	return seq, sections
}

// records reads the rest into the generations of an export.
func (in *patchReader) records(export *Export) {
	for i := range export.Generations {
		c := &export.Generations[i]
		n := int(in.number(uint64(len(in.rest) / (recordIDSize + recordMaskSize))))
		c.Records = slices.Grow(c.Records[:0], n)[:n]
		for j := range c.Records {
			in.record(&c.Records[j])
		}
	}
	in.isBad = in.isBad || len(in.rest) > 0
}

func (in *patchReader) record(r *Record) {
	const fixedSize = recordIDSize + recordMaskSize
	if len(in.rest) < fixedSize {
		in.isBad = true
		return
	}
	mask := binary.LittleEndian.Uint64(in.rest[fixedSize-8:]) >> (64 - 8*recordMaskSize)
	values := in.rest[fixedSize:]
	if len(values) < bits.OnesCount64(mask) {
		in.isBad = true
		return
	}
	var whole [recordSize]byte
	copy(whole[:recordIDSize], in.rest)
	for ; mask != 0; mask &= mask - 1 {
		whole[recordIDSize+bits.TrailingZeros64(mask)] = values[0]
		values = values[1:]
	}
	readRecord(r, whole[:])
	in.rest = values
}
