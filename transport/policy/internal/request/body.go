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

	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
)

// This file finds out how an application reads a request's body. It may inflate the body, skip a
// byte-order mark, and take it as JSON, as a urlencoded form or as multipart/form-data. The body
// passes by in pieces, and only the fields that the policy names are kept.
//
// Applications differ. Some believe Content-Type, and some look at the body. So a caller could send
// a body that is one thing for the limiter and another for the application. Where two readings are
// possible and both have a value, and where none is possible, the attribute is unclear (package
// callers).

type body struct {
	state        ValueState // absent: there is none, or it is closed
	unreadable   bool       // an application may read it, but the limiter cannot
	declaresJSON bool       // Content-Type says so, and no application takes it for a form
	latin        bool       // only ASCII is the same as in UTF-8
	isCompressed bool       // it is compressed
	untyped      bool       // Content-Type is missing

	in    *bufio.Reader // the text, without compression and byte-order mark
	ended bool          // all of it was read
	size  int64         // how much was read
	limit int64         // how much may be read
	watch WatchedStream // nil: nobody looks at the rest

	smallOnly bool        // a body over SmallBody is not read
	deferred  bool        // it is such a body
	first     smallReader // the first reader, which saves an allocation

	fields []fieldValue // of JSON, by index in Names.json
	values []byte       // their values
	json   JSONReader
	plain  plainReader
	forms
	outer forms // what an application finds in a compressed body that does not inflate it
}

var bodies = sync.Pool{New: func() any { return &body{in: bufio.NewReaderSize(nil, 16<<10)} }}

func openBody(r *Request, names *BodyFields, smallOnly bool) *body {
	b := bodies.Get().(*body)
	*b = body{state: Absent, in: b.in, limit: cmp.Or(r.BodyLimit, DefaultMaxBody), fields: slices.Grow(b.fields[:0], len(names.json))[:len(names.json)], values: b.values[:0],
		json:  JSONReader{Fields: names.json, Sink: b, open: b.json.open[:0], cursors: b.json.cursors[:0], members: b.json.members[:0], text: b.json.text[:0], name: b.json.name[:0]},
		forms: forms{pairs: pairReader{names: names.form, kept: b.pairs.kept[:0], pair: b.pairs.pair[:0]}}}
	clear(b.fields)
	if smallOnly && b.limit > SmallBody {
		b.smallOnly, b.limit = true, SmallBody
	}
	b.outer.pairs.names = names.form
	b.watch, _ = r.Stream.(WatchedStream)
	if r.Header != nil && slices.ContainsFunc(r.Header("Content-Type"), func(kind string) bool { return strings.HasPrefix(strings.ToLower(kind), "application/grpc") }) {
		b.unreadable = true // a client of gRPC may wait for an answer to the beginning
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

// release ends the use of a body. If a plan relies on the beginning alone, the door goes on with
// the rest.
func (b *body) release() {
	if slices.ContainsFunc(b.fields, func(f fieldValue) bool { return f.relied }) && b.state == Present && !b.ended {
		b.in = nil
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

// ErrContradiction says that the rest of a body has another value for a field than its beginning,
// or is no JSON.
var ErrContradiction = errors.New("the rest of the request body contradicts the field that selected its rate limit")

func (b remainderWatcher) Write(piece []byte) (int, error) {
	b.json.Write(piece)
	if b.json.state == invalidJSON || slices.ContainsFunc(b.fields, func(f fieldValue) bool { return f.relied && f.state != Present }) {
		return 0, ErrContradiction
	}
	return len(piece), nil
}

// open returns false if an application may read something else than the limiter.
func (b *body) open(r *Request) bool {
	kind := ""
	encoding := ""
	ok := true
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
	}
	return true
}

// minBodyRead is how much of a body is always read, if there is so much. Beyond it, reading stops where
// the fields are known that a rule needs.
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

// knows reports whether the rest of the body can change nothing for a source, or the door watches
// the rest.
func (b *body) knows(s *Source) bool {
	switch {
	case s.Kind != FromJSON:
		return false
	case b.isMultipart || (b.json.first != 0 && !b.json.isObject() && !b.isList(s)):
		return len(s.AlternateFormats) == 0 // an upload that is no JSON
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

// append appends what a source of the kind json or form finds. ok is false if there is nothing, and
// if it is not clear.
func (b *body) append(dst []byte, s *Source) (out []byte, ok bool) {
	for i := range s.AlternateFormats {
		if b.finds(&s.AlternateFormats[i]) {
			return dst, false // the application may take the body for the other kind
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
		return dst, false // an application that does not inflate it finds another value
	default:
		dst, ok = appendPair(dst, string(b.form()), s.Name)
	}
	if b.latin && !yamlfile.IsASCII(string(dst[from:])) {
		return dst[:from], false
	}
	return dst, ok
}

// finds reports whether the body has something that is not empty, if it is read as a source of the
// kind json or form reads it.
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

// has reports whether an application may find something for a source of the kind json or form, if
// no source has a value.
func (b *body) has(s *Source) bool {
	switch {
	case b.unreadable:
		return true
	case b.state != Present:
		return false
	case b.finds(s):
		return true
	}
	// Without a source for forms, the application expects JSON, and this is none that the limiter
	// can read.
	return s.Kind == FromJSON && !b.isObject() && (b.isMultipart || b.json.first != 0) && (len(s.AlternateFormats) == 0 || (b.declaresJSON && !b.json.isComplete()))
}
