package gubernator

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
)

// An item is one entry of a request. Its texts are parts of the request's bytes.
type item struct {
	name, key []byte
	hits      int64
	terms     terms
	behavior  int32
	// when the caller made the request, in ms since 1970 by the caller's clock; 0: the caller does
	// not say
	createdAt int64

	check int   // the index of the check whose decision answers the item; -1: there is none
	err   error // why the item cannot be decided
}

// Terms say what an item is limited to.
type terms struct {
	limit, duration, burst int64
	algorithm              int32
	calendar               bool // duration names a window of the calendar
}

// The numbers of the fields of an item.
const (
	fieldName      = 1
	fieldKey       = 2
	fieldHits      = 3
	fieldLimit     = 4
	fieldDuration  = 5
	fieldAlgorithm = 6
	fieldBehavior  = 7
	fieldBurst     = 8
	fieldCreatedAt = 10
)

// errTooMany is for a request with too many items. It is read no further.
var errTooMany = errors.New("a request has at most 1000 items; send them in several requests")

// readItems appends the items of a request. Unknown fields are skipped, and of a field that comes
// twice the last value counts, as everywhere in protobuf.
func readItems(items []item, b []byte) ([]item, error) {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return items, protowire.ParseError(n)
		}
		b = b[n:]
		if number != 1 || kind != protowire.BytesType {
			n = protowire.ConsumeFieldValue(number, kind, b)
			if n < 0 {
				return items, protowire.ParseError(n)
			}
			b = b[n:]
			continue
		}
		one, n := protowire.ConsumeBytes(b)
		if n < 0 {
			return items, protowire.ParseError(n)
		}
		b = b[n:]
		if len(items) == maxItems {
			return items, errTooMany
		}
		items = append(items, item{check: -1})
		if err := items[len(items)-1].read(one); err != nil {
			return items, fmt.Errorf("requests[%d]: %w", len(items)-1, err)
		}
	}
	return items, nil
}

// read reads the fields of one item.
func (it *item) read(b []byte) error {
	for len(b) > 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
		switch kind {
		case protowire.VarintType:
			var v uint64
			v, n = protowire.ConsumeVarint(b)
			if n >= 0 {
				it.setNumber(number, int64(v))
			}
		case protowire.BytesType:
			var v []byte
			v, n = protowire.ConsumeBytes(b)
			if n >= 0 {
				switch number {
				case fieldName:
					it.name = v
				case fieldKey:
					it.key = v
				}
			}
		default:
			n = protowire.ConsumeFieldValue(number, kind, b)
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		b = b[n:]
	}
	return nil
}

func (it *item) setNumber(number protowire.Number, v int64) {
	switch number {
	case fieldHits:
		it.hits = v
	case fieldLimit:
		it.terms.limit = v
	case fieldDuration:
		it.terms.duration = v
	case fieldAlgorithm:
		it.terms.algorithm = int32(v)
	case fieldBehavior:
		it.behavior = int32(v)
		it.terms.calendar = it.behavior&behaviorGregorian != 0
	case fieldBurst:
		it.terms.burst = v
	case fieldCreatedAt:
		it.createdAt = v
	}
}
