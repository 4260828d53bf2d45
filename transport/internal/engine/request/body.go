package request

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
	"mime"
	"slices"
	"strings"
	"sync"

	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// This file reads a request body the way an application would: it decompresses it, skips a byte
// order mark, and parses it as JSON, a urlencoded form or multipart/form-data. The body is
// streamed, and only the fields that the policy names are kept.
//
// Some applications trust Content-Type and others sniff the body, so a caller could send a body
// that the limiter and the application parse differently. If two formats both yield a value, or no
// format applies, the attribute is unclear (package callers).

// A body is the parsing state of one request body. It is pooled.
type body struct {
	state        ValueState // Absent if there is no body or it is unreadable
	unreadable   bool       // an application may read it, but the limiter cannot
	declaresJSON bool       // by Content-Type, so no application parses it as a form
	latin        bool       // a Latin charset, which agrees with UTF-8 only in ASCII
	isCompressed bool
	untyped      bool // Content-Type is missing

	in    *bufio.Reader // the text, without compression and byte-order mark
	ended bool          // all of it was read
	size  int64         // bytes read so far
	limit int64         // the maximum of size
	watch WatchedStream // nil if the door cannot watch the remainder

	skipped int64 // the length of the byte-order mark

	smallOnly bool        // a body over SmallBody is not read
	deferred  bool        // the body turned out to be over SmallBody
	first     smallReader // the first reader, which saves an allocation

	fields []fieldValue // JSON fields, by index in BodyFields.json
	values []byte       // their values
	json   JSONReader
	plain  plainReader
	forms
	outer forms // what an application that does not decompress finds in a compressed body
}

var bodies = sync.Pool{New: func() any { return &body{in: bufio.NewReaderSize(nil, 16<<10)} }}

func openBody(r *Request, names *BodyFields, smallOnly bool) *body {
	b := bodies.Get().(*body)
	*b = body{
		state:  Absent,
		in:     b.in,
		limit:  cmp.Or(r.BodyLimit, DefaultMaxBody),
		fields: slices.Grow(b.fields[:0], len(names.json))[:len(names.json)],
		values: b.values[:0],
		json: JSONReader{
			Fields:  names.json,
			Sink:    b,
			open:    b.json.open[:0],
			cursors: b.json.cursors[:0],
			members: b.json.members[:0],
			text:    b.json.text[:0],
			name:    b.json.name[:0],
		},
		forms: forms{pairs: pairReader{names: names.form, kept: b.pairs.kept[:0], pair: b.pairs.pair[:0]}},
	}
	clear(b.fields)
	if smallOnly && b.limit > SmallBody {
		b.smallOnly, b.limit = true, SmallBody
	}
	b.outer.pairs.names = names.form
	b.watch, _ = r.Stream.(WatchedStream)
	if r.isGRPC() {
		b.unreadable = true // a gRPC client may wait for a response before it sends the rest
		return b
	}
	text := b.openRaw(r)
	if text == nil {
		return b
	}
	b.in.Reset(text)
	switch _, err := b.in.Peek(1); {
	case err == io.EOF:
	case err != nil, !b.open(r):
		b.unreadable = true
	default:
		b.state = Present
	}
	return b
}

// release returns the body to the pool. If the plan relied on only the start of the body, the door
// takes it over instead, to verify the remainder. reopened says that something else has read the body.
func (b *body) release(reopened bool) {
	if slices.ContainsFunc(b.fields, func(f fieldValue) bool { return f.relied }) && b.state == Present && !b.ended {
		b.in = nil
		if reopened { // the remainder begins where the latest reader has stopped
			_, _ = io.CopyN(io.Discard, b.watch.Open(), b.skipped+b.size)
		}
		b.watch.Watch(remainderWatcher{b})
		return
	}
	if cap(b.values)+cap(b.pairs.pair) <= 2*MaxKeptText {
		b.in.Reset(nil)
		b.first = smallReader{}
		bodies.Put(b)
	}
}

type remainderWatcher struct{ *body }

// ErrContradiction means that the remainder of a body has a different value for a field than its
// start, or is not valid JSON.
var ErrContradiction = errors.New("the rest of the request body contradicts the field that selected its rate limit")

func (b remainderWatcher) Write(piece []byte) (int, error) {
	b.json.Write(piece)
	if b.json.state == invalidJSON || slices.ContainsFunc(b.fields, func(f fieldValue) bool { return f.relied && f.state != Present }) {
		return 0, ErrContradiction
	}
	return len(piece), nil
}

// open detects the body's format and encoding. It returns false if an application might parse the
// body differently from the limiter.
func (b *body) open(r *Request) bool {
	kind := ""
	encoding := ""
	var ok bool
	if r.Header != nil {
		lines := r.Header("Content-Type")
		_, kind, ok = credentials(lines, true)
		if !ok && len(lines) > 0 {
			return false
		}
		encoding = strings.Join(r.Header("Content-Encoding"), ",")
	}
	media, params := kind, map[string]string(nil)
	if strings.IndexByte(kind, ';') >= 0 {
		var err error
		media, params, err = mime.ParseMediaType(kind)
		if err != nil {
			return false
		}
	}
	media = strings.ToLower(strings.TrimSpace(media))
	b.latin, ok = readCharset(params["charset"])
	if !ok {
		return false
	}
	b.untyped = kind == "" // a proxy may have left the header out
	b.declaresJSON = media == "application/json" || media == "text/json" || strings.HasSuffix(media, "+json")
	b.isMultipart = strings.HasPrefix(media, "multipart/")
	b.outer.isMultipart = b.isMultipart
	if b.isMultipart {
		b.parts = newPartReader(b.pairs.names, params["boundary"])
		b.outer.parts = newPartReader(nil, params["boundary"])
	}
	ok = b.inflate(r, encoding)
	begin, _ := b.in.Peek(8)
	if !ok || isUTF16Or32(begin) || (b.isCompressed && isGzip(begin)) {
		return false
	}
	if bytes.HasPrefix(begin, []byte("\uFEFF")) {
		_, _ = b.in.Discard(len("\uFEFF"))
		b.skipped = int64(len("\uFEFF"))
	}
	return true
}

// minBodyRead is how much of a body is always read. Beyond it, reading stops as soon as the needed
// field is known.
const minBodyRead = 64 << 10

func (b *body) read(s *Source) bool {
	for b.state == Present && !b.ended && (b.size < minBodyRead || !b.knows(s)) {
		_, err := b.in.Peek(1)
		if err == nil {
			piece, _ := b.in.Peek(b.in.Buffered())
			b.size += int64(len(piece))
			if b.untyped {
				b.plain.write(piece)
			}
			if !b.isMultipart {
				b.json.Write(piece)
			}
			_, _ = b.forms.Write(piece)
			_, _ = b.in.Discard(len(piece))
		}
		invalid := err != nil || b.size > b.limit
		b.deferred = b.deferred || (b.smallOnly && b.size > b.limit)
		b.ended = err == io.EOF
		if b.ended {
			b.pairs.end('&')
			b.outer.pairs.end('&')
			invalid = (b.untyped && !b.plain.isComplete()) || (b.isMultipart && (!b.parts.isComplete() || b.outer.parts.parts > 0))
		}
		if invalid {
			b.state, b.unreadable = Absent, true
		}
	}
	return b.state == Present
}

// knows reports whether reading can stop for a source: the remainder cannot change its value, or
// the door will verify the remainder.
func (b *body) knows(s *Source) bool {
	switch {
	case s.Kind != FromJSON:
		return false
	case b.isMultipart || (b.json.first != 0 && !b.json.isObject() && !b.isList(s)):
		return len(s.AlternateFormats) == 0 // an upload that is not JSON
	case !b.declaresJSON || b.isCompressed || b.watch == nil:
		return false
	}
	f := b.field(s)
	f.relied = f.state == Present
	return f.state != Unread
}

func (b *body) isObject() bool { return b.json.isObject() && (!b.ended || b.json.isComplete()) }

// isList reports whether the body may be the list that an expression reads.
func (b *body) isList(s *Source) bool {
	return s.Shape != nil && s.Name == "" && b.json.first == '[' && b.json.state != invalidJSON
}

func (b *body) field(s *Source) *fieldValue {
	return &b.fields[slices.Index(b.json.Fields, WantedField{s.Name, s.Shape})]
}

// append appends the value of a JSON or form source. ok is false if it is absent or ambiguous.
func (b *body) append(dst []byte, s *Source) (out []byte, ok bool) {
	for i := range s.AlternateFormats {
		if b.finds(&s.AlternateFormats[i]) {
			return dst, false // the application may parse the body in the other format
		}
	}
	from := len(dst)
	switch {
	case s.Kind == FromJSON:
		f := b.field(s)
		ok = (b.isObject() || (b.isList(s) && b.json.isComplete())) && f.state == Present
		if ok {
			dst = append(dst, b.values[f.from:f.to]...)
		}
	case b.isObject() && b.declaresJSON:
		return dst, false
	case b.pairs.invalid || hasPair(string(b.outer.pairs.kept), s.Name, sameEscapedName):
		return dst, false // an application that does not decompress would find another value
	default:
		dst, ok = appendPair(dst, string(b.form()), s.Name)
	}
	if b.latin && !yamlfile.IsASCII(string(dst[from:])) {
		return dst[:from], false
	}
	return dst, ok
}

// finds reports whether the body has a non-empty value for a source, when parsed in that source's
// format.
func (b *body) finds(s *Source) bool {
	switch {
	case s.Kind == FromJSON && b.isObject():
		return b.field(s).sent
	case s.Kind == FromJSON:
		return b.json.first == '{' // some applications stop reading where the object ends
	case b.isObject() && b.declaresJSON:
		return false
	}
	return b.pairs.invalid || hasPair(string(b.form()), s.Name, sameEscapedName) || hasPair(string(b.outer.pairs.kept), s.Name, sameEscapedName)
}

// has reports whether an application might find a value for a JSON or form source for which the
// limiter found none.
func (b *body) has(s *Source) bool {
	switch {
	case b.unreadable:
		return true
	case b.state != Present:
		return false
	case b.finds(s):
		return true
	case s.Kind != FromJSON:
		return false
	}
	// Without a form source, the application expects JSON, and the limiter cannot parse this body
	// as JSON.
	unparsed := !b.isObject() && (b.isMultipart || b.json.first != 0)
	expectsJSON := len(s.AlternateFormats) == 0 || (b.declaresJSON && !b.json.isComplete())
	return unparsed && expectsJSON
}
