package native

import (
	"slices"
	"unicode/utf8"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/msgpack"
)

// Fast path for parsing. Nearly all MessagePack checks are a map of key, limits and optionally
// hits and an automatic ID, in their short encodings. This file parses those without an interface call per value, and
// leaves everything else, valid or not, to parse.go. It therefore rejects nothing and has no rules
// of its own. FuzzQuick compares the two parsers. It cuts BenchmarkCheck/msgpack/100 from 10 µs to
// 5 µs.

// maxMemo bounds the encoded size of the memoized limits. It fits four typical limits.
const maxMemo = 64

// readCheckFast reads the next check. If it cannot, it returns false and consumes nothing.
func (c *call) readCheckFast(s *msgpackSource) bool {
	b := s.B
	if len(b) == 0 || b[0] < 0x82 || b[0] > 0x84 { // a map of two to four
		return false
	}
	fields := b[0] - 0x80
	b = b[1:]
	var key, id []byte
	var limits []transport.Limit
	hits, counted := int64(1), false
	for ; fields > 0; fields-- {
		switch {
		case key == nil && len(b) > 4 && string(b[:4]) == "\xa3key":
			key, b = readStringFast(b[4:])
			if len(key) == 0 || !utf8.Valid(key) { // it cannot be too long, because MaxKey is 512
				return false
			}
		case limits == nil && len(b) > 7 && string(b[:7]) == "\xa6limits":
			limits, b = c.readLimitsFast(b[7:])
			if limits == nil {
				return false
			}
		case !counted && len(b) > 5 && string(b[:5]) == "\xa4hits":
			counted = true
			if b[5] < 0x80 {
				hits, b = int64(b[5]), b[6:]
				continue
			}
			wide := msgpack.Reader{B: b[5:]}
			hits = wide.Int()
			if wide.Err != nil || transport.ValidHits(hits) != nil {
				return false
			}
			b = wide.B
		case id == nil && len(b) > 3 && string(b[:3]) == "\xa2id":
			id, b = readStringFast(b[3:])
			if !isAutomatic(id) || !utf8.Valid(id) || transport.ValidID(id) != nil {
				return false
			}
		default:
			return false
		}
	}
	if key == nil || limits == nil || (id != nil && (hits <= 0 || c.isAbandoned())) {
		return false
	}
	s.B = b
	c.items = append(c.items, item{first: len(c.round.Checks), n: 1, hasAutoID: id != nil})
	c.round.Checks = append(c.round.Checks, transport.Check{Key: key, Limits: limits, Hits: hits})
	c.attributeToRule(&c.round.Checks[len(c.round.Checks)-1], &statedRule{})
	if id != nil {
		c.countOnce(c.round.Checks[len(c.round.Checks)-1:], bucket.NewJobID(id))
	}
	return true
}

// readStringFast reads a string of less than 256 bytes without validating it. It returns nil for
// any other value.
func readStringFast(b []byte) (text, rest []byte) {
	if len(b) == 0 {
		return nil, nil
	}
	n, from := int(b[0]&0x1f), 1
	if b[0]&0xe0 != 0xa0 {
		if b[0] != 0xd9 || len(b) < 2 {
			return nil, nil
		}
		n, from = int(b[1]), 2
	}
	n += from
	if n > len(b) {
		return nil, nil
	}
	return b[from:n:n], b[n:]
}

// readLimitsFast reads an array of up to 15 limits, and returns nil for any other value.
// Applications send the same limits with many checks, so the last array is memoized. MessagePack
// values are self-delimiting, so a matching prefix means the same limits.
func (c *call) readLimitsFast(b []byte) (limits []transport.Limit, rest []byte) {
	if n := len(c.memo); n > 0 && len(b) >= n && string(b[:n]) == string(c.memo) {
		return c.memoLimits, b[n:]
	}
	if b[0] < 0x91 || b[0] > 0x9f {
		return nil, nil
	}
	rest = b[1:]
	c.texts = c.texts[:0]
	for range b[0] - 0x90 {
		var text []byte
		text, rest = readStringFast(rest)
		if text == nil {
			return nil, nil
		}
		c.texts = append(c.texts, text)
	}
	limits, err := c.door.limits.Limits(c.texts)
	if err != nil || slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.Unit >= bucket.Slots }) {
		return nil, nil // concurrency limits need an id and distinct limits a value; parse.go checks that
	}
	if n := len(b) - len(rest); n <= maxMemo {
		c.memo, c.memoLimits = append(c.memo[:0], b[:n]...), limits
	}
	return limits, rest
}
