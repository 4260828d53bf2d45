package charges

import (
	"encoding/binary"
	"errors"
	"math"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// MaxTotals bounds the totals of a message.
const MaxTotals = 2000

// Totals are encoded one after another. u is an unsigned varint, and durations are in milliseconds:
//
//	8 bytes ID.Key, 8 bytes ID.Entry, u 2 × algorithm + is in a zone, u count, u hits, u had, u left, u age,
//	u reset ago, u refunded, u number of parts; for each part: u age, u hits

// EncodeTotals returns totals as a message.
func EncodeTotals(totals []table.Total) []byte {
	out := make([]byte, 0, 32*len(totals))
	put := func(numbers ...uint64) {
		for _, n := range numbers {
			out = binary.AppendUvarint(out, n)
		}
	}
	millis := func(d time.Duration) uint64 { return uint64(d.Milliseconds()) }
	for i := range totals {
		t := &totals[i]
		kind := 2 * uint64(t.Algorithm)
		if t.IsInZone {
			kind++
		}
		out = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(out, t.ID.Key), t.ID.Entry)
		put(kind, uint64(t.Count), t.Hits, t.Had, millis(t.Left), millis(t.Age), millis(t.ResetAgo), t.Refunded, uint64(len(t.Parts)))
		for _, p := range t.Parts {
			put(millis(p.Age), p.Hits)
		}
	}
	return out
}

var errMalformedTotals = errors.New("the totals are malformed")

// maxTotalHits keeps sums far from an overflow. A counter holds less.
const maxTotalHits = 1 << 48

// DecodeTotals reads a message.
func DecodeTotals(message []byte) (totals []table.Total, err error) {
	r := reader{rest: message}
	duration := func() time.Duration {
		return time.Duration(min(r.uint(), 2*uint64(bucket.MaxWindow))) * time.Millisecond
	}
	for len(r.rest) > 0 {
		var id [16]byte
		copy(id[:], r.bytes(uint64(len(id))))
		kind, count := r.uint(), r.uint()
		t := table.Total{
			ID:        table.ID{Key: binary.LittleEndian.Uint64(id[:]), Entry: binary.LittleEndian.Uint64(id[8:])},
			Algorithm: bucket.Algorithm(kind / 2), IsInZone: kind%2 == 1, Count: uint32(count),
			Hits: min(r.uint(), maxTotalHits), Had: r.uint(), Left: duration(), Age: duration(),
			Ends: table.Ends{ResetAgo: duration(), Refunded: r.uint()},
		}
		parts := r.uint()
		if len(totals) == MaxTotals || kind/2 > uint64(bucket.FirstHitWindow) || count > math.MaxUint32 || parts > table.MaxTotalParts {
			return nil, errMalformedTotals
		}
		for range parts {
			t.Parts = append(t.Parts, table.AgedHits{Age: duration(), Hits: min(r.uint(), maxTotalHits)})
		}
		totals = append(totals, t)
	}
	if r.err != nil {
		return nil, errMalformedTotals
	}
	return totals, nil
}
