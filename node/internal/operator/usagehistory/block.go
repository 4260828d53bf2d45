package usagehistory

import (
	"bytes"
	"cmp"
	"compress/zlib"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
)

// A block has the sums of one time as MessagePack, compressed by zlib, which adds a checksum:
//
//	[3, unseen, unseen hits, the same two for customers,
//	 [policy, rule, allowed, denied, hits, …],             for each rule
//	 [key, rule, allowed, denied, hits, error, hits error, would deny, since, …]]   for each key; its rule is a place in the list above
//
// It is what nodes answer with, and a shard of a stored block. Format 2 has no bounds for
// customers, and format 1 also ends with the hits error. Disks have these from earlier releases,
// and nodes of those releases are answered in them.

const (
	blockFormat = 3
	ruleFields  = 5
	// maxInflated and maxTotals bound what is in the blocks of one answer together. It has at most
	// some 60,000 keys of 512 bytes.
	maxInflated = 64 << 20
	maxTotals   = 200_000
)

// Bounds are how much blocks may still unfold to.
type decodeLimits struct{ bytes, totals int64 }

func newDecodeLimits() *decodeLimits { return &decodeLimits{maxInflated, maxTotals} }

var errTooLarge = errors.New("decompressed size exceeds the limit")

// keyFields is how many fields each key has, by format.
var keyFields = [...]int{1: 7, 2: 9, 3: 9}

// blockFields is how many fields a block has, by format.
var blockFields = [...]int{1: 5, 2: 5, 3: 7}

// A compressor takes about a megabyte.
var compressors = sync.Pool{New: func() any {
	z, _ := zlib.NewWriterLevel(nil, zlib.BestSpeed)
	return z
}}

// encode returns the block of some sums.
func encode(s *usage.Sums, format int) []byte {
	ruleIndex := make(map[usage.Rule]int64, len(s.Rules))
	for i := range s.Rules {
		ruleIndex[s.Rules[i].Rule] = int64(i)
	}
	var out bytes.Buffer // takes everything, so none of the errors below can be
	e := msgpack.NewEncoder(&out)
	ints := func(all ...int64) {
		for _, n := range all {
			_ = e.EncodeInt(n)
		}
	}
	_ = e.EncodeArrayLen(blockFields[format])
	ints(int64(format), s.Unseen, s.UnseenHits)
	if format > 2 {
		ints(s.CustomerBound().Requests, s.CustomerBound().Hits)
	}
	_ = e.EncodeArrayLen(len(s.Rules) * ruleFields)
	for i := range s.Rules {
		r := &s.Rules[i]
		_ = e.EncodeString(r.Policy)
		_ = e.EncodeString(r.Rule.Rule)
		ints(r.Allowed, r.Denied, r.Hits)
	}
	_ = e.EncodeArrayLen(len(s.Entries) * keyFields[format])
	for i := range s.Entries {
		k := &s.Entries[i]
		_ = e.EncodeString(k.Key)
		ints(ruleIndex[k.Rule], k.Allowed, k.Denied, k.Hits, k.Error, k.HitsError)
		if format > 1 {
			ints(k.WouldDeny, k.Since)
		}
	}
	return compress(out.Bytes())
}

func compress(plain []byte) []byte {
	var out bytes.Buffer
	z := compressors.Get().(*zlib.Writer)
	defer compressors.Put(z)
	z.Reset(&out)
	_, _ = z.Write(plain)
	_ = z.Close()
	return bytes.Clone(out.Bytes())
}

// decode reads a block, and takes what it unfolds to from the bounds. Of its keys it returns those
// that are wanted.
func decode(block []byte, wanted func(key string, r usage.Rule) bool, left *decodeLimits) (s usage.Sums, err error) {
	z, err := zlib.NewReader(bytes.NewReader(block))
	if err != nil {
		return s, fmt.Errorf("read usage history block: %w", err)
	}
	in := &io.LimitedReader{R: z, N: left.bytes}
	defer func() { left.bytes = in.N }()
	d := msgpack.NewDecoder(in)
	fail := func(e error) {
		if e != nil && in.N <= 0 {
			e = errTooLarge
		}
		if err == nil && e != nil {
			err = fmt.Errorf("read usage history block: %w", e)
		}
	}
	array := func() int {
		n, e := d.DecodeArrayLen()
		fail(e)
		return n
	}
	number := func() int64 {
		n, e := d.DecodeInt64()
		fail(e)
		return n
	}
	total := func() {
		left.totals--
		if left.totals < 0 {
			fail(errTooLarge)
		}
	}
	text := func() string {
		s, e := d.DecodeString()
		fail(e)
		return s
	}
	n, format := array(), number()
	if err == nil && (format < 1 || format > blockFormat || n != blockFields[format]) {
		return s, fmt.Errorf("read usage history block: unsupported format %d (this release reads 1 to %d)", format, blockFormat)
	}
	s.Unseen, s.UnseenHits = number(), number()
	if format > 2 {
		if bound := (usage.Bound{Requests: number(), Hits: number()}); bound != s.CustomerBound() {
			s.UnseenCustomers = &bound
		}
	}
	for n := array(); n > 0 && err == nil; n -= ruleFields {
		total()
		s.Rules = append(s.Rules, usage.RuleTotal{Rule: usage.Rule{Policy: text(), Rule: text()}, Counts: usage.Counts{Allowed: number(), Denied: number(), Hits: number()}})
	}
	if wanted == nil {
		_, end := io.Copy(io.Discard, d.Buffered()) // only the end has the checksum
		fail(end)
		return s, err
	}
	for n := array(); n > 0 && err == nil; n -= keyFields[format] {
		total()
		e := usage.Entry{Key: text()}
		index := number()
		e.Counts = usage.Counts{Allowed: number(), Denied: number(), Hits: number()}
		e.Error, e.HitsError = number(), number()
		if format > 1 {
			e.WouldDeny, e.Since = number(), number()
		}
		if index < 0 || index >= int64(len(s.Rules)) {
			fail(errors.New("a key refers to an unknown rule"))
			break
		}
		e.Rule = s.Rules[index].Rule
		if wanted(e.Key, e.Rule) {
			s.Entries = append(s.Entries, e)
		}
	}
	if err == nil {
		if _, end := d.Buffered().Read(make([]byte, 1)); !errors.Is(end, io.EOF) { // only the end has the checksum
			fail(cmp.Or(end, errors.New("trailing data")))
		}
	}
	return s, err
}
