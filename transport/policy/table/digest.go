package table

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"slices"
	"strconv"

	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
)

// Digest returns the part of a policy's digest that stands for a source, given by its number. For a URL it
// ignores the rows, because nodes that are about to get a new version still have the same policy.
func (t *Table) Digest(source int) []string {
	s := t.sources[source]
	if t.Origin != nil {
		return []string{s.KeyText(), s.Column, t.Origin.URL, t.Origin.Refresh.String()}
	}
	return []string{s.KeyText(), strconv.FormatUint(t.Version().Digest(source), 16)}
}

// Digest returns a hash of the keys and values of a source. Nodes and regions of all releases compare it, so it
// must stay the SHA-256 of a line `"KEY" "VALUE"` for each key, in ascending order. The first call sorts the rows.
func (v *Version) Digest(source int) uint64 {
	v.digestOnce.Do(func() {
		v.digests = make([]uint64, len(v.columns))
		sharing := map[*keyIndex][]int{}
		for i, c := range v.columns {
			sharing[c.keyIndex] = append(sharing[c.keyIndex], i)
		}
		for index, sources := range sharing {
			v.computeDigests(&index.keys, sources)
		}
	})
	return v.digests[source]
}

// digestBatch is how many rows are looked up before any is hashed. Sorted rows lie all over the memory, and the
// CPU fetches them concurrently only in a short loop.
const digestBatch = 256

// computeDigests sets the digests of some sources that have the same keys.
func (v *Version) computeDigests(keys *tablefile.Set, sources []int) {
	hashes := make([]hash.Hash, len(sources))
	for i := range hashes {
		hashes[i] = sha256.New()
	}
	var quotedKeys, quotedValues quotedBatch
	var lines []byte
	for rows := range slices.Chunk(keys.Sorted(), digestBatch) {
		quotedKeys.fill(rows, keys.At)
		for i, source := range sources {
			quotedValues.fill(rows, v.columns[source].meaningAt)
			lines = lines[:0]
			for j := range rows {
				lines = append(append(lines, quotedKeys.at(j)...), ' ')
				lines = append(append(lines, quotedValues.at(j)...), '\n')
			}
			hashes[i].Write(lines)
		}
	}
	for i, source := range sources {
		v.digests[source] = binary.BigEndian.Uint64(hashes[i].Sum(nil))
	}
}

// A quotedBatch has one text for each row of a batch, as strconv.Quote returns it.
type quotedBatch struct {
	texts  [digestBatch][]byte
	quoted []byte
	ends   [digestBatch + 1]int // of each text in quoted, after a 0
}

func (b *quotedBatch) fill(rows []uint64, textOf func(row int) []byte) {
	for i, row := range rows {
		b.texts[i] = textOf(int(row))
	}
	b.quoted = b.quoted[:0]
	for i, text := range b.texts[:len(rows)] {
		b.quoted = append(append(append(b.quoted, '"'), text...), '"')
		b.ends[i+1] = len(b.quoted)
	}
	if !needsEscapes(b.quoted, 2*len(rows)) {
		return
	}
	b.quoted = b.quoted[:0]
	for i, text := range b.texts[:len(rows)] {
		b.quoted = strconv.AppendQuote(b.quoted, string(text))
		b.ends[i+1] = len(b.quoted)
	}
}

func (b *quotedBatch) at(i int) []byte { return b.quoted[b.ends[i]:b.ends[i+1]] }

// needsEscapes reports whether strconv.Quote may change some texts, which have been put between this many quotes.
func needsEscapes(quoted []byte, quotes int) bool {
	isUnprintable := func(c byte) bool { return c < ' ' || c > '~' }
	return bytes.Count(quoted, []byte(`"`)) > quotes || bytes.IndexByte(quoted, '\\') >= 0 || slices.ContainsFunc(quoted, isUnprintable)
}

// meaningAt returns the value in a row. A date has the form of its only use, so that its notation does not count.
func (c *Column) meaningAt(row int) []byte {
	value := c.Cell(row)
	switch {
	case c.days != nil && c.times == nil:
		if day, ok := c.BillingDay(value); ok {
			return strconv.AppendInt(nil, int64(day), 10)
		}
	case c.times != nil && c.days == nil:
		if at, ok := c.Time(value); ok {
			return []byte(at)
		}
	}
	return value
}
