package native

import (
	"errors"

	"github.com/stint-limiter/stint/transport/internal/msgpack"
)

// A source reads the values of a body one after another, in one format. So there is only one walk
// over a request for both formats (walk.go), and both refuse the same things. It costs an indirect
// call per value, about two nanoseconds.
//
// The texts that it returns are part of the body. It allocates only errors, whatever the body says:
// it accepts a count only if enough bytes follow. It cannot skip a value, because unknown fields
// are refused. So the walk decides how deep a body nests, and not the body.
type source interface {
	// object begins an object.
	object() error
	// field returns the name of the next field. It returns false after the last one, and has then
	// left the object.
	field() (name []byte, more bool, err error)
	// array begins an array. n is its length if the format says so, or else -1.
	array() (n int, err error)
	// element reports whether the array has another element. If not, it has left the array.
	element() (more bool, err error)
	// text reads a text that is valid UTF-8.
	text() ([]byte, error)
	// value reads a text whose bytes need not be UTF-8: it is what a caller has sent.
	value() ([]byte, error)
	// integer reads a whole number that fits into an int64.
	integer() (int64, error)
	boolean() (bool, error)
	// null reads a null if that comes next, and reports whether it did.
	null() bool
	// isBoolean reports whether a boolean comes next.
	isBoolean() bool
	// end reports whether the body has ended.
	end() error
}

// Both formats have these errors.
var (
	errTruncated = msgpack.ErrEnds
	errTrailing  = errors.New("unexpected data after the request; send one request per body")
	errUTF8      = errors.New("string is not UTF-8")
	errRange     = msgpack.ErrRange
)
