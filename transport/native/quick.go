package native

import (
	"slices"
	"unicode/utf8"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/msgpack"
)

// Nearly all checks in MessagePack look alike: a map of key, limits and perhaps hits, in short
// forms. This file reads such a check in one go, without a call per value. It leaves everything
// else to walk.go, good or bad. So it refuses nothing, and has no rules that walk.go lacks.
// FuzzQuick compares the two. Without it, BenchmarkCheck/msgpack/100 takes 10 µs, and not 5.

// maxMemo limits the bytes of the limits that a call remembers: four limits of normal length.
const maxMemo = 64

// readCheckFast reads the next check. If it cannot, it returns false and has changed nothing.
func (c *call) readCheckFast(s *msgpackSource) bool {
	b := s.B
	if len(b) == 0 || b[0] < 0x82 || b[0] > 0x83 { // a map of two or three
		return false
	}
	fields := b[0] - 0x80
	b = b[1:]
	var key []byte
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
		default:
			return false
		}
	}
	if key == nil || limits == nil {
		return false
	}
	s.B = b
	c.items = append(c.items, item{first: len(c.round.Checks), n: 1})
	c.round.Checks = append(c.round.Checks, transport.Check{Key: key, Limits: limits, Hits: hits})
	c.attributeToRule(&c.round.Checks[len(c.round.Checks)-1])
	return true
}

// readStringFast reads a text of less than 256 bytes, and does not look at the bytes. It returns nil if
// something else comes.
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

// readLimitsFast reads up to 15 limits, or returns nil if something else comes. An application sends
// the same limits with many checks. So the call remembers the bytes of the last ones. A value in
// MessagePack says where it ends: if the body continues with these bytes, it continues with these
// limits.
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
	if err != nil || slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.Unit >= bucket.Places }) {
		return nil, nil // places need an id, and different values a value, which walk.go asks for
	}
	if n := len(b) - len(rest); n <= maxMemo {
		c.memo, c.memoLimits = append(c.memo[:0], b[:n]...), limits
	}
	return limits, rest
}
