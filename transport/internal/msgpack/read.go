package msgpack

import (
	"errors"
	"fmt"
)

// A Reader reads values from the front of B. The first error stays in Err, and from then on every
// method returns a zero value.
//
// It accepts any width of a number or a length, and bin instead of str, because some libraries
// write byte strings. It accepts a length or a count only if enough bytes follow, so a caller may
// allocate by it. It allocates nothing but errors.
type Reader struct {
	B   []byte // the bytes that are not read yet
	Err error
}

// Errors of a Reader, beside those that name a value of another kind.
var (
	ErrEnds  = errors.New("the body ends too early; it may be truncated")
	ErrRange = errors.New("integer does not fit in 64 bits")
)

// maxSkip is how deep a value may nest that Skip ignores.
const maxSkip = 8

// Fail sets Err, unless there was an error before.
func (r *Reader) Fail(err error) {
	if r.Err == nil {
		r.Err, r.B = err, nil
	}
}

// Map begins a map, and returns the number of its fields. Each has at least two bytes.
func (r *Reader) Map() int { return r.begin("a map", " of %d fields", 0x80, 0xde, 2) }

// Array begins an array, and returns the number of its values.
func (r *Reader) Array() int { return r.begin("an array", " of %d", 0x90, 0xdc, 1) }

// begin begins a map or an array. The byte short has the number of its members, or the byte long
// comes before it. Each member has at least so many bytes.
func (r *Reader) begin(kind, size string, short, long byte, each uint64) int {
	var n uint64
	if len(r.B) > 0 && r.B[0]&0xf0 == short {
		n = uint64(r.take(1)[0] & 0x0f)
	} else {
		var ok bool
		n, ok = r.length(long, 2)
		if !ok {
			r.wrong(kind)
			return 0
		}
	}
	if n*each > uint64(len(r.B)) {
		r.Fail(fmt.Errorf(kind+size+" with %d bytes left", n, len(r.B)))
		return 0
	}
	return int(n)
}

// Text returns the bytes of a text, which need not be UTF-8. They are part of B.
func (r *Reader) Text() []byte {
	var n uint64
	if len(r.B) > 0 && r.B[0]&0xe0 == 0xa0 {
		n = uint64(r.take(1)[0] & 0x1f)
	} else {
		ok := false
		n, ok = r.length(0xd9, 1)
		if !ok {
			n, ok = r.length(0xc4, 1)
			if !ok {
				r.wrong("a string")
				return nil
			}
		}
	}
	if n > uint64(len(r.B)) {
		r.Fail(ErrEnds)
		return nil
	}
	return r.take(int(n))
}

// length reads a length behind the type byte first, or behind one of the next types, whose lengths
// have twice the bytes each. It returns false if another value comes next.
func (r *Reader) length(first byte, size int) (n uint64, ok bool) {
	if len(r.B) == 0 || r.B[0] < first {
		return 0, false
	}
	size <<= r.B[0] - first
	if size == 0 || size > 4 || len(r.B) <= size {
		return 0, false
	}
	return bigEndian(r.take(1 + size)[1:]), true
}

// take returns the next n bytes, which must be there.
func (r *Reader) take(n int) []byte {
	b := r.B[:n:n]
	r.B = r.B[n:]
	return b
}

func bigEndian(b []byte) (n uint64) {
	for _, c := range b {
		n = n<<8 | uint64(c)
	}
	return n
}

// Int returns a whole number.
func (r *Reader) Int() int64 {
	n, negative := r.number()
	if !negative && int64(n) < 0 {
		r.Fail(ErrRange)
		return 0
	}
	return int64(n)
}

// Uint returns a whole number that must not be negative.
func (r *Reader) Uint() uint64 {
	n, negative := r.number()
	if negative {
		r.Fail(errors.New("a negative number"))
		return 0
	}
	return n
}

// number returns a whole number as its 64 bits.
func (r *Reader) number() (n uint64, negative bool) {
	if len(r.B) == 0 {
		r.Fail(ErrEnds)
		return 0, false
	}
	t := r.B[0]
	if t < 0x80 || t >= 0xe0 {
		r.B = r.B[1:]
		return uint64(int64(int8(t))), t >= 0xe0
	}
	// There are eight types: unsigned numbers of 1, 2, 4 and 8 bytes, and then the signed ones.
	size := 1 << ((t - 0xcc) & 3)
	if t < 0xcc || t > 0xd3 || len(r.B) <= size {
		r.wrong("an integer")
		return 0, false
	}
	n = bigEndian(r.take(1 + size)[1:])
	if t >= 0xd0 {
		shift := 64 - 8*size
		signed := int64(n<<shift) >> shift
		return uint64(signed), signed < 0
	}
	return n, false
}

// IsBool reports whether true or false comes next.
func (r *Reader) IsBool() bool { return len(r.B) > 0 && r.B[0]&0xfe == 0xc2 }

// Bool returns true or false.
func (r *Reader) Bool() bool {
	if !r.IsBool() {
		r.wrong("true or false")
		return false
	}
	return r.take(1)[0] == 0xc3
}

// Nil reads a nil if that comes next, and reports whether it did.
func (r *Reader) Nil() bool {
	is := len(r.B) > 0 && r.B[0] == 0xc0
	if is {
		r.B = r.B[1:]
	}
	return is
}

// Skip ignores the next value, whatever it is.
func (r *Reader) Skip() { r.skip(0) }

func (r *Reader) skip(depth int) {
	switch kind, size := r.next(); {
	case kind == "a map" && depth < maxSkip:
		for i := 2 * r.Map(); i > 0 && r.Err == nil; i-- {
			r.skip(depth + 1)
		}
	case kind == "an array" && depth < maxSkip:
		for i := r.Array(); i > 0 && r.Err == nil; i-- {
			r.skip(depth + 1)
		}
	case kind == "a string":
		r.Text()
	case size > 0 && len(r.B) >= size:
		r.take(size)
	default:
		r.Fail(ErrEnds)
	}
}

// next returns the kind of the next value, and its size if it has a fixed one.
func (r *Reader) next() (kind string, size int) {
	if len(r.B) == 0 {
		return "", 0
	}
	switch t := r.B[0]; {
	case t < 0x80, t >= 0xe0:
		return "a number", 1
	case t >= 0xcc && t <= 0xd3:
		return "a number", 1 + 1<<((t-0xcc)&3)
	case t&0xf0 == 0x80, t == 0xde, t == 0xdf:
		return "a map", 0
	case t&0xf0 == 0x90, t == 0xdc, t == 0xdd:
		return "an array", 0
	case t&0xe0 == 0xa0, t >= 0xd9 && t <= 0xdb, t >= 0xc4 && t <= 0xc6:
		return "a string", 0
	case t == 0xc0:
		return "nil", 1
	case t == 0xc2, t == 0xc3:
		return "true or false", 1
	case t == 0xca:
		return "a float", 5
	case t == 0xcb:
		return "a float", 9
	case t >= 0xd4 && t <= 0xd8: // of 1, 2, 4, 8 or 16 bytes, and a byte with its type
		return "an extension", 2 + 1<<(t-0xd4)
	case t == 0xc1:
		return "an invalid msgpack byte", 0
	}
	return "an extension", 0
}

// wrong fails for a value of another kind than due, or for one that is cut off.
func (r *Reader) wrong(due string) {
	is, _ := r.next()
	if is == "" || is == due || (is == "a number" && due == "an integer") {
		r.Fail(ErrEnds)
		return
	}
	r.Fail(fmt.Errorf("expected %s, got %s", due, is))
}
