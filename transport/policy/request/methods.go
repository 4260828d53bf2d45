package request

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"sync"
	"unsafe"

	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// A POST can stand for another method. Only the application knows which of those that a request names it honors, so
// the request also counts as a POST. Otherwise an ignored header could bypass a limit on logins.

// MethodOverrideHeaders name a method, as in X-HTTP-Method-Override: DELETE. Rails, Laravel, Symfony, Express and
// ASP.NET can honor them.
var MethodOverrideHeaders = []string{"X-Http-Method-Override", "X-Http-Method", "X-Method-Override"}

// methodOverrideParameter does the same in the query or in a form, as in POST /items/7?_method=DELETE.
const methodOverrideParameter = "_method"

// overridableMethods are always read, so that invented methods in front cannot hide one. maxOtherMethods bounds those.
var overridableMethods = []string{http.MethodGet, http.MethodPut, http.MethodPatch, http.MethodDelete}

const maxOtherMethods = 3

// newMethod returns the method that a value names. ok is false if it is invalid, has a target already, or is one too many.
func (l *Reader) newMethod(value string) (method string, ok bool) {
	value = strings.TrimSpace(value)
	others := 0
	for i := range l.Targets {
		known := l.Targets[i].Method
		if strings.EqualFold(known, value) {
			return "", false
		}
		if i > 0 && known != l.Targets[i-1].Method && !slices.Contains(overridableMethods, known) {
			others++
		}
	}
	for _, usual := range overridableMethods {
		if strings.EqualFold(value, usual) {
			return usual, true
		}
	}
	if others == maxOtherMethods || !pattern.IsToken(value) {
		return "", false
	}
	return strings.ToUpper(strings.Clone(value)), true // the buffer of a form is reused
}

// readOverrides adds the methods in the headers and the query of a POST.
func (l *Reader) readOverrides(r *Request) {
	l.eachOverride(r, func(value string, isUnclear bool) {
		if method, ok := l.newMethod(value); ok {
			from := len(l.Targets)
			l.readPaths(r, method)
			l.markUnclear(from, isUnclear)
		}
	})
}

// markUnclear says whether the method of the targets from an index on is unclear.
func (l *Reader) markUnclear(from int, isUnclear bool) {
	for i := from; i < len(l.Targets); i++ {
		l.Targets[i].IsMethodUnclear = isUnclear
	}
}

// eachMethodOf calls f with the methods that a value may name.
//
// A gateway makes the list "DELETE, DELETE" of a repeated header. Express takes its first item, and others take none.
// An item that is no method at all could be read as any.
func eachMethodOf(value string, f func(method string, isUnclear bool)) {
	isList := strings.Contains(value, ",")
	for item := range strings.SplitSeq(value, ",") {
		switch item = strings.TrimSpace(item); {
		case item == "":
		case pattern.IsToken(item):
			f(item, isList)
		default:
			eachUsualMethod(f)
		}
	}
}

func eachUsualMethod(f func(method string, isUnclear bool)) {
	for _, method := range overridableMethods {
		f(method, true)
	}
}

// HasOverride reports whether a POST names another method in a header, in its query, or in a form that was read.
func (l *Reader) HasOverride() bool {
	has := l.Targets[len(l.Targets)-1].Method != l.Request.Method
	l.eachOverride(l.Request, func(value string, _ bool) { // ReadTargets may not have looked for them
		_, isNew := l.newMethod(value)
		has = has || isNew
	})
	return has
}

func (l *Reader) eachOverride(r *Request, f func(method string, isUnclear bool)) {
	for i := 0; i < len(MethodOverrideHeaders) && r.Header != nil; i++ {
		for _, value := range r.Header(MethodOverrideHeaders[i]) {
			eachMethodOf(value, f)
		}
	}
	eachMethodIn(l.Targets[0].Query, f)
}

func eachMethodIn(query string, f func(method string, isUnclear bool)) {
	for p, ok := (pairs{rest: query}).next(); ok; p, ok = p.next() {
		if isMethodParameter(p.name) {
			eachMethodOf(pattern.Unescaped(p.value, true), f)
		}
	}
}

// isMethodParameter rules out most names without allocating, even escaped ones such as user%5Bname%5D.
func isMethodParameter(escaped string) bool {
	var buf [128]byte
	name, _ := pattern.AppendUnescaped(buf[:0], escaped, true)
	for i, c := range name {
		name[i] = c | 0x20
	}
	return bytes.Contains(name, []byte("method")) && sameEscapedName(escaped, methodOverrideParameter)
}

// HasSmallForm reports whether the body may be a form of up to SmallBody bytes. It does not read the body.
//
// Rails also takes a body without a type for a form. Without a length, such a body is more likely a stream that waits
// for a response, and a multipart body is more likely an upload. Neither must be held up.
func (r *Request) HasSmallForm() bool {
	length := int64(len(r.Body))
	if sized, ok := r.Stream.(sizedStream); ok {
		length = sized.Length()
	} else if r.Stream != nil || (r.Body == nil && r.ReadBody != nil) {
		length = -1
	}
	return IsSmallForm(r.firstContentType(), length)
}

// IsSmallForm is HasSmallForm for a Content-Type and a length, which is -1 if it is not declared.
func IsSmallForm(media string, length int64) bool {
	if length == 0 || length > SmallBody {
		return false
	}
	return hasPrefixFold(media, "application/x-www-form-urlencoded") || (length > 0 && (media == "" || isMultipart(media)))
}

func (r *Request) firstContentType() string {
	if r.Header == nil {
		return ""
	}
	if lines := r.Header("Content-Type"); len(lines) > 0 {
		return strings.TrimSpace(lines[0])
	}
	return ""
}

func isMultipart(contentType string) bool { return hasPrefixFold(contentType, "multipart/") }

func hasPrefixFold(s, prefix string) bool {
	return len(s) >= len(prefix) && strings.EqualFold(s[:len(prefix)], prefix)
}

// formBuffers have room for a small form, and for the byte that shows a longer one.
var formBuffers = sync.Pool{New: func() any { return new([SmallBody + 1]byte) }}

// SetFormMethods gives a request the values of _method that middleware has found in its form. The form may have a
// password, so it is then searched only if it has been sent for another reason.
func SetFormMethods(r *Request, values []string) { r.formMethods, r.hasFormMethods = values, true }

// ReadFormMethods adds the methods in the form of a POST that [Request.HasSmallForm]. A form is not always read, so
// their targets are respellings: they add limits, and change nothing else.
//
// Unlike an attribute, a method is also taken from a form that is irregular, such as one in an unknown charset.
func (l *Reader) ReadFormMethods() {
	for _, value := range l.Request.formMethods {
		eachMethodOf(value, l.addRespelledMethod)
	}
	if _, isSent := l.Request.Stream.(WholeBody); isSent || l.Request.Stream == nil || !l.Request.hasFormMethods {
		l.readMethodsInBody()
	}
	l.Matched = &l.Targets[0]
}

func (l *Reader) readMethodsInBody() {
	raw := l.Request.openBody()
	if raw == nil {
		return
	}
	buf := formBuffers.Get().(*[SmallBody + 1]byte)
	defer formBuffers.Put(buf)
	size, err := io.ReadFull(raw, buf[:])
	if err != io.ErrUnexpectedEOF { // it is empty or longer, or the integration does not have it
		return
	}
	l.readMethodsIn(buf[:size])
	if codings := l.Request.contentCodings(); len(codings) > 0 && size > 0 {
		if text, ok := inflateForm(buf[:size], codings); ok {
			l.readMethodsIn(text)
		} else {
			eachUsualMethod(l.addRespelledMethod)
		}
	}
}

// inflateForm decompresses a small form. ok is false if an application may find more in it than text.
func inflateForm(form []byte, codings []string) (text []byte, ok bool) {
	var in io.Reader
	var err error
	switch {
	case len(codings) > 1 || slices.Contains(unsupportedEncodings, codings[0]):
		return nil, false
	case isGzip(form):
		in, err = gzip.NewReader(bytes.NewReader(form))
	case codings[0] == "deflate":
		in, err = zlib.NewReader(bytes.NewReader(form))
	default: // an application rejects it, or has already decompressed it
		return nil, true
	}
	if err != nil {
		return nil, false
	}
	text, err = io.ReadAll(io.LimitReader(in, SmallBody+1))
	return text, err == nil && len(text) <= SmallBody
}

func (l *Reader) readMethodsIn(form []byte) {
	if contentType := l.Request.firstContentType(); isMultipart(contentType) {
		_, params, _ := mime.ParseMediaType(contentType)
		parts := newPartReader([]string{methodOverrideParameter}, params["boundary"])
		parts.write(form)
		form = parts.kept
	}
	eachMethodIn(unsafe.String(unsafe.SliceData(form), len(form)), l.addRespelledMethod)
}

// addRespelledMethod copies the targets of the request's own method.
func (l *Reader) addRespelledMethod(value string, isUnclear bool) {
	method, ok := l.newMethod(value)
	for i := 0; ok && l.Targets[i].Method == l.Request.Method; i++ {
		t := l.addTarget()
		t.CopyAs(&l.Targets[i], method)
		t.IsMethodUnclear = isUnclear
	}
}
