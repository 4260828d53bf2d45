package request

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A pathCursor tracks how much of a wanted path has matched.
type pathCursor struct {
	depth int  // the nesting depth of the object; 1 is the top level
	path  int  // index in JSONReader.Fields
	from  int  // offset of the unmatched rest; the path's length once it has fully matched
	exact bool // all names so far match the path's case
	found bool // the object has the field
}

func (r *JSONReader) enter(c byte) {
	depth := len(r.open)
	for i := range r.captures {
		r.captures[i].begin(c)
	}
	for _, m := range r.members {
		switch f := &r.Fields[m.path]; {
		case c == '{' && m.from < len(f.Path):
			m.depth = depth
			r.cursors = append(r.cursors, m)
		case m.from == len(f.Path) && f.Shape != nil:
			k := capture{field: m, next: f.Shape}
			k.begin(c)
			r.captures = append(r.captures, k)
		default:
			r.emit(m, nonScalar)
		}
	}
	r.members = r.members[:0]
}

func (r *JSONReader) emit(w pathCursor, value []byte) {
	for i := range r.cursors {
		r.cursors[i].found = r.cursors[i].found || r.cursors[i].path == w.path
	}
	r.Sink.Field(w.path, value, w.exact && w.from == len(r.Fields[w.path].Path))
}

// follow advances a cursor past the current field name, if that is next on its path.
func (r *JSONReader) follow(w pathCursor, name []byte) {
	w.found = false
	path := r.Fields[w.path].Path
	for i := w.from; i <= len(path); i++ {
		if i < len(path) && (path[i] != '.' || i+1 == len(path)) {
			continue
		}
		if part := path[w.from:i]; strings.EqualFold(string(name), part) {
			w.from, w.exact = min(i+1, len(path)), w.exact && string(name) == part
			r.members = append(r.members, w)
			return
		}
	}
}

// isDigits reports whether text is an unsigned integer. It is a fast path for the most common
// numbers; json.Valid takes twice as long.
func isDigits(text []byte) bool {
	for _, c := range text {
		if c-'0' > 9 {
			return false
		}
	}
	return text[0] != '0'
}

// appendScalar appends a string, number or boolean as plain text. ok is false for null, objects and
// arrays.
func appendScalar(dst, value []byte) (out []byte, ok bool) {
	switch value[0] {
	case '"':
		if bytes.IndexByte(value, '\\') < 0 {
			return append(dst, value[1:len(value)-1]...), true
		}
		var s string
		if json.Unmarshal(value, &s) != nil {
			return dst, false
		}
		return append(dst, s...), true
	case 't', 'f':
		return append(dst, value...), true
	case 'n', '{', '[':
		return dst, false
	}
	// Numbers are canonicalized: 42, 42.0 and 4.2e1 are equal for an application, so they must
	// yield the same key.
	if string(value) == "-0" {
		return append(dst, '0'), true
	} else if !bytes.ContainsAny(value, ".eE") {
		return append(dst, value...), true
	}
	f, err := strconv.ParseFloat(string(value), 64)
	if err != nil {
		return dst, false
	}
	return expr.AppendNumber(dst, f), true
}

// A capture keeps the parts of a streamed JSON value that an expression needs.
type capture struct {
	field   pathCursor
	text    []byte
	open    []captured  // the stack of open objects and arrays
	next    *expr.Shape // the shape of the next value; nil if it is not needed
	invalid bool        // a name is duplicated, or the value is too large
}

type captured struct {
	*expr.Shape
	list  bool
	names map[string]bool
}

// value consumes a scalar, or the start of an object or array. An array element that is not needed
// is kept as null, so that it is still counted.
func (k *capture) value(json []byte) {
	at := len(k.open) - 1
	counts := at >= 0 && k.open[at].list && k.open[at].Shape != nil
	if k.next == nil && !counts {
		return
	} else if k.next == nil {
		json = null
	}
	if counts && k.text[len(k.text)-1] != '[' {
		k.text = append(k.text, ',')
	}
	k.invalid = k.invalid || len(k.text)+len(json) > maxFieldText
	if !k.invalid {
		k.text = append(k.text, json...)
	}
}

func (k *capture) begin(c byte) {
	k.value([]byte{c})
	k.open = append(k.open, captured{Shape: k.next, list: c == '['})
	k.expectItem()
}

// expectItem sets the shape of the next value if it is an item of a list.
func (k *capture) expectItem() {
	k.next = nil
	if in := k.open[len(k.open)-1]; in.list && in.Shape != nil {
		k.next = in.Item
		if in.All {
			k.next = in.Shape
		}
	}
}

func (k *capture) name(name string) {
	in := &k.open[len(k.open)-1]
	if in.Shape == nil {
		return
	}
	k.next, name = in.Of(name)
	if k.next == nil {
		return
	}
	if in.names == nil {
		in.names = map[string]bool{}
	} else {
		k.text = append(k.text, ',')
	}
	k.invalid = k.invalid || in.names[name]
	in.names[name] = true
	k.text = append(strconv.AppendQuote(k.text, name), ':')
}

// end ends an object or a list. It reports whether that was the whole value.
func (k *capture) end(c byte) bool {
	if k.open[len(k.open)-1].Shape != nil {
		k.text = append(k.text, c)
	}
	k.open = k.open[:len(k.open)-1]
	if len(k.open) == 0 {
		return true
	}
	k.expectItem()
	return false
}

// BodyFields lists the body fields that the sources of a policy read.
type BodyFields struct {
	json []WantedField
	form []string
	size bool
}

func (n *BodyFields) Add(sources []Source) {
	for i := range sources {
		switch s := &sources[i]; {
		case s.Kind == FromJSON:
			n.json = yamlfile.AppendUnique(n.json, WantedField{s.Name, s.Shape})
		case s.Kind == FromForm:
			n.form = yamlfile.AppendUnique(n.form, s.Name)
		case s.Kind == FromSize:
			n.size = true
		}
	}
}

// MayNeedBodyOf reports whether any source could read the body of a request with a ContentLength.
func (n *BodyFields) MayNeedBodyOf(r *Request) bool {
	isMeasured := n.size && (r.ContentLength < 0 || len(r.contentCodings()) > 0)
	return isMeasured || len(n.json) > 0 || len(n.form) > 0
}

// Field records a field that was found. It implements fieldSink.
func (b *body) Field(path int, value []byte, exact bool) {
	v := &b.fields[path]
	v.exact = v.exact || exact
	v.sent = v.sent || (value[0] != 'n' && len(bytes.Trim(value, "\" \t")) > 0)
	from, ok := len(b.values), false
	if b.json.Fields[path].Shape != nil {
		// A null is a value only where the field itself is null, and not where it is missing.
		ok = !bytes.Equal(value, nonScalar) && (exact || !bytes.Equal(value, null))
		b.values = append(b.values, value...)
	} else {
		b.values, ok = appendScalar(b.values, value)
	}
	switch {
	case v.state == Unread && ok:
		v.state = Present
		v.from = from
		v.to = len(b.values)
		return
	case !ok || v.state == Absent || !bytes.Equal(b.values[v.from:v.to], b.values[from:]):
		v.state = Absent
	}
	b.values = b.values[:from]
}

type fieldValue struct {
	state    ValueState // Present: body.values[from:to] is the value; Absent: none, or conflicting ones
	from, to int
	sent     bool // it is neither null nor empty
	exact    bool // its name matches the policy's case
	relied   bool // a plan used it before the body was fully read
}
