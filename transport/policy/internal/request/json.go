package request

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/internal/expr"
)

// This file finds fields in JSON while it passes by in parts of any size. It keeps only names and
// the values of the fields that it looks for, so the JSON may have any length. It accepts what
// encoding/json accepts.
//
// A path such as meta.key leads to a field of an object. It also finds a field that is itself
// called "meta.key". The case of a name does not matter, as in Go's decoder. Example: a body has
// {"email":"new","EMAIL":"real"}. The application may use either of the two.

const (
	maxFieldText = 64 << 10 // bytes of a name, a number or a value that is looked for
	maxDepth     = 10000    // objects and lists within each other, as in encoding/json
)

// A fieldSink gets the fields that a JSONReader finds.
type fieldSink interface {
	// Field is called for each value of a path, in the order of the text. value is the JSON of a
	// text, a number, true, false or null. It is `[` for an object, for a list also where the path
	// leads on, and for a value that is too long. It is null if the path leads on, and there is no
	// such field. exact: the names are written as in the path.
	Field(path int, value []byte, exact bool)
}

// A WantedField is a field that is looked for.
type WantedField struct {
	Path  string
	Shape *expr.Shape // what an expression needs of it; nil: texts, numbers and words only
}

type JSONReader struct {
	Fields []WantedField
	Sink   fieldSink
	Many   bool // there may be many texts, each an object, with anything between them

	state    jsonState
	first    byte         // of the text; 0: there are only blanks yet
	open     []byte       // `{` or `[` for each that is open
	cursors  []pathCursor // from open objects, the innermost ones at the end
	captures []capture    // of the values that have begun, and that an expression needs
	members  []pathCursor // from the present field of the innermost object; depth is not set
	text     []byte       // the present name, text, number or word, if it is needed
	name     []byte       // the present name without escapes
	keeps    bool         // text is needed
	long     bool         // it was longer than maxFieldText
	isName   bool
	length   stringLength // of the present text, if it is needed
	escape   int          // 0: none; behindBackslash; or how many hexadecimal digits must follow
}

type jsonState uint8

const (
	beforeValue jsonState = iota
	beforeName
	afterBracket // before the first value or name, or the end
	afterName
	afterValue
	inString    // a name, or a value
	inLiteral   // a number, true, false or null
	invalidJSON // this is no JSON
)

const afterBackslash = 5 // more than the digits of any escape

func (r *JSONReader) isObject() bool { return r.first == '{' && r.state != invalidJSON }

// isComplete reports whether what has come is one JSON text. A number may still go on.
func (r *JSONReader) isComplete() bool {
	return len(r.open) == 0 && (r.state == afterValue || (r.state == inLiteral && json.Valid(r.text)))
}

// Unclosed returns what a JSON text has begun and not ended: an object, a list or a string. "":
// nothing, or it is no JSON before its end.
func Unclosed(text string) string {
	var r JSONReader
	r.Write([]byte(text))
	if r.state == inString {
		return "string"
	} else if r.state == invalidJSON || len(r.open) == 0 {
		return ""
	}
	return map[byte]string{'[': "list", '{': "object"}[r.open[len(r.open)-1]]
}

func (r *JSONReader) Write(part []byte) {
	for i := 0; i < len(part); {
		c := part[i]
		switch {
		case r.state == inString:
			i += r.readString(part[i:])
			continue
		case r.state == inLiteral && strings.IndexByte(" \t\r\n,]}", c) < 0:
			r.keep(part[i : i+1])
		case r.state == inLiteral:
			r.state = invalidJSON
			if !r.long && (isDigits(r.text) || json.Valid(r.text)) {
				r.emitScalar()
			}
			continue // c follows the word
		case c != ' ' && c != '\t' && c != '\n' && c != '\r':
			r.readStructural(c)
		}
		i++
		if r.state == invalidJSON {
			if !r.Many {
				return
			}
			r.state = beforeValue
			r.open = r.open[:0]
			r.cursors = r.cursors[:0]
			r.captures = r.captures[:0]
		}
	}
}

// readStructural takes a character outside of texts and words.
func (r *JSONReader) readStructural(c byte) {
	if r.first == 0 {
		r.first = c
	}
	in := byte(0) // the innermost bracket
	if depth := len(r.open); depth > 0 {
		in = r.open[depth-1]
	} else if r.Many {
		r.state = beforeValue
		if c != '{' {
			return
		}
	}
	at := r.state
	r.state = invalidJSON
	switch {
	case at == invalidJSON: // by the word in front
	case at == afterName:
		if c == ':' {
			r.state = beforeValue
		}
	case in > 0 && c == in+2 && (at == afterValue || at == afterBracket): // `}` and `]`
		r.close()
	case at == afterValue:
		if c == ',' && in == '{' {
			r.state = beforeName
		} else if c == ',' && in == '[' {
			r.state = beforeValue
		}
	case at == beforeName || (at == afterBracket && in == '{'):
		if c == '"' {
			// the innermost object may have a field that is looked for
			leadsOn := len(r.cursors) > 0 && r.cursors[len(r.cursors)-1].depth == len(r.open)
			r.begin(inString, leadsOn || len(r.captures) > 0)
			r.isName = true
		}
	default:
		r.beginValue(c)
	}
}

func (r *JSONReader) begin(at jsonState, keeps bool) {
	r.state = at
	r.keeps = keeps
	r.long = false
	r.isName = false
	r.text = r.text[:0]
	if at == inString {
		r.length.reset()
		r.keep([]byte{'"'})
	}
}

func (r *JSONReader) keep(text []byte) {
	switch {
	case !r.keeps || r.long:
	case len(r.text)+len(text) > maxFieldText:
		r.long = true
	default:
		r.text = append(r.text, text...)
	}
}

func (r *JSONReader) beginValue(c byte) {
	if len(r.open) == 0 {
		for i := range r.Fields {
			r.members = append(r.members, pathCursor{path: i, exact: true})
		}
	}
	switch {
	case c == '"':
		r.begin(inString, len(r.members) > 0 || slices.ContainsFunc(r.captures, func(k capture) bool { return k.next != nil }))
	case c == '{' || c == '[':
		if len(r.open) == maxDepth {
			return
		}
		r.open = append(r.open, c)
		r.enter(c)
		r.state = afterBracket
	default:
		r.begin(inLiteral, true)
		r.keep([]byte{c})
	}
}

func (r *JSONReader) close() {
	depth := len(r.open)
	for i := len(r.captures) - 1; i >= 0; i-- {
		if k := &r.captures[i]; k.end(r.open[depth-1] + 2) {
			if k.invalid {
				k.text = nonScalar
			}
			r.emit(k.field, k.text)
			r.captures = slices.Delete(r.captures, i, i+1)
		}
	}
	for i := len(r.cursors); i > 0 && r.cursors[i-1].depth == depth; i-- {
		w := r.cursors[i-1]
		r.cursors = r.cursors[:i-1]
		if depth > 1 && !w.found {
			r.emit(w, null)
		}
	}
	r.open = r.open[:depth-1]
	r.members = r.members[:0]
	r.state = afterValue
}

// null and opens are values for fieldSink.
var null, nonScalar = []byte("null"), []byte("[")

// readString reads a part of a text, and returns how many bytes that were.
func (r *JSONReader) readString(part []byte) int {
	i := 0
	if r.escape == 0 {
		for i < len(part) && part[i] != '"' && part[i] != '\\' && part[i] >= ' ' {
			i++
		}
		r.keep(part[:i])
		if r.keeps {
			r.length.addText(part[:i])
		}
		if i == len(part) {
			return i
		}
	}
	c := part[i]
	r.keep(part[i : i+1])
	switch {
	case r.escape > 0 && r.escape < afterBackslash && strings.IndexByte("0123456789abcdefABCDEF", c) >= 0:
		r.escape--
		if r.keeps {
			r.length.addHexDigit(c)
		}
	case r.escape == afterBackslash && c == 'u':
		r.escape = 4
	case r.escape == afterBackslash && strings.IndexByte(`"\/bfnrt`, c) >= 0:
		r.escape = 0
		r.length.addOne()
	case r.escape == 0 && c == '\\':
		r.escape = afterBackslash
	case r.escape == 0 && c == '"':
		r.endString()
	default:
		r.state, r.escape = invalidJSON, 0
	}
	return i + 1
}

func (r *JSONReader) endString() {
	if !r.isName {
		r.emitScalar()
		return
	}
	r.state = afterName
	if !r.keeps || r.long {
		return
	}
	name, _ := appendScalar(r.name[:0], r.text)
	r.name = name
	for i := range r.captures {
		r.captures[i].name(string(name))
	}
	for i := len(r.cursors) - 1; i >= 0 && r.cursors[i].depth == len(r.open); i-- {
		r.follow(r.cursors[i], name)
	}
}

func (r *JSONReader) emitScalar() {
	for i := range r.captures {
		k := &r.captures[i]
		value, fits := r.scalar(k.next)
		k.invalid = k.invalid || (!fits && k.next != nil)
		k.value(value)
		k.expectItem()
	}
	for _, m := range r.members {
		value := null
		if f := &r.Fields[m.path]; m.from == len(f.Path) {
			value, _ = r.scalar(f.Shape)
		}
		r.emit(m, value)
	}
	r.members, r.state = r.members[:0], afterValue
}

// scalar returns the value that has just ended, pruned to a shape, which may be nil.
func (r *JSONReader) scalar(shape *expr.Shape) (value []byte, fits bool) {
	switch {
	case r.state == inString && shape != nil && !shape.All:
		return r.length.json(), true
	case r.long:
		return nonScalar, false
	}
	return r.text, true
}
