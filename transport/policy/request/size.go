package request

import (
	"cmp"
	"compress/flate"
	"compress/gzip"
	"compress/zlib"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/expr"
)

// This file measures a request's body. It reads the body only if the declared length does not
// give its size: if it is chunked, or has a Content-Encoding.

// A Size is what is known about the size of a request's body.
type Size struct {
	Bytes     int64
	Certainty Certainty
}

// A Certainty says what the bytes of a Size mean.
type Certainty uint8

const (
	unmeasured Certainty = iota
	// Exact means that the body has that size.
	Exact
	// AtLeast means that the body goes on. Its size is the number of bytes that the API receives.
	AtLeast
	// NotReported means that the integration has said nothing about the body.
	NotReported
	// Unmeasurable means that there may be a body of any size.
	Unmeasurable
)

// Size returns the size of the body. For a compressed body, that is the larger of its sizes before
// and after decompression, because the API may use either form.
func (q *Reader) Size() Size {
	if q.size.Certainty == unmeasured {
		q.size = q.measure()
		q.LackedSize = q.size.Certainty == NotReported
	}
	return q.size
}

// MayArriveShort reports whether the size is the declared length of a large body that has yet to arrive.
// A small one is not worth a reservation, which would double the work for every request.
func (q *Reader) MayArriveShort() bool {
	r := q.Request
	_, hasArrived := r.Stream.(WholeBody)
	_, isGiven := r.Given(expr.Size)
	return r.Stream != nil && !hasArrived && !isGiven && r.ContentLength > SmallBody && len(r.contentCodings()) == 0
}

func (q *Reader) measure() Size {
	r := q.Request
	length, isReported := r.declaredLength()
	codings := r.contentCodings()
	switch {
	case !isReported:
		return Size{Certainty: NotReported}
	case length < undeclared:
		return Size{Certainty: Unmeasurable}
	case length == 0 || (length > 0 && len(codings) == 0):
		return Size{length, Exact}
	case len(codings) == 0 && (!r.hasBody() || r.isGRPCStream()): // a gRPC client may wait for a response before it sends the rest
		return Size{0, AtLeast}
	case len(codings) > 1 || r.isGRPCStream() || (len(codings) == 1 && slices.Contains(unsupportedEncodings, codings[0])):
		return Size{Certainty: Unmeasurable}
	}
	m := meter{request: r, limit: cmp.Or(r.BodyLimit, DefaultMaxBody)}
	smallOnly := q.smallOnly && m.limit > SmallBody
	if smallOnly {
		m.limit = SmallBody
	}
	size := Size{Certainty: Unmeasurable}
	if length <= m.limit {
		q.reopened = true
		size = m.measure(codings)
	}
	// A body that is cut off, or that middleware has not sent yet, may still be small.
	q.sizeDeferred = smallOnly && (length > m.limit || m.isExceeded)
	return size
}

// These stand in place of a length.
const (
	undeclared = -1 // as in net/http
	notALength = -2
)

// declaredLength returns the length of the body as it is sent.
func (r *Request) declaredLength() (length int64, isReported bool) {
	if given, ok := r.Given(expr.Size); ok {
		length, err := strconv.ParseInt(strings.TrimSpace(given), 10, 64)
		if err != nil {
			return notALength, given != ""
		}
		return length, true
	}
	if sized, ok := r.Stream.(sizedStream); ok && !r.HasContentLength {
		return sized.Length(), true
	}
	if r.HasContentLength {
		return r.ContentLength, true
	}
	if r.Stream != nil {
		return undeclared, true
	}
	if r.Body == nil && r.ReadBody != nil {
		r.Body = r.ReadBody()
	}
	if len(r.Body) > MaxBody {
		return notALength, true
	}
	return int64(len(r.Body)), r.Body != nil
}

// contentCodings returns the compressions that Content-Encoding names. A size that a check supplies
// by name is already that of the decompressed body.
func (r *Request) contentCodings() (codings []string) {
	if given, ok := r.Given(expr.Size); r.Header == nil || (ok && given != "-1") {
		return nil
	}
	for _, line := range r.Header("Content-Encoding") {
		for word := range strings.SplitSeq(line, ",") {
			word = strings.ToLower(strings.Trim(word, " \t"))
			if word == "gzip" || word == "x-gzip" || word == "deflate" || slices.Contains(unsupportedEncodings, word) {
				codings = append(codings, word)
			}
		}
	}
	return codings
}

func (r *Request) hasBody() bool { return r.Stream != nil || r.Body != nil || r.ReadBody != nil }

// IsBodyUnseen reports whether the request may have a body that a gateway has not forwarded.
func (q *Reader) IsBodyUnseen() bool {
	r := q.Request
	switch {
	case r.hasBody():
		return false
	case r.Header == nil && len(r.Descriptor) == 0: // an application's own check names the fields that it has
		return false
	case r.HasContentLength:
		return r.ContentLength != 0
	}
	return !ignoresBody(r.Method)
}

// MayHaveBody reports whether the request may have a body. It does not read one.
func (q *Reader) MayHaveBody() bool {
	r := q.Request
	if r.HasContentLength {
		return r.ContentLength != 0
	}
	return r.Stream != nil || len(r.Body) > 0 || !ignoresBody(r.Method)
}

// ignoresBody reports whether APIs ignore the body of a request with this method.
func ignoresBody(method string) bool {
	return method == "GET" || method == "HEAD" || method == "OPTIONS" || method == "DELETE"
}

func (r *Request) isGRPC() bool {
	isGRPC := func(kind string) bool { return strings.HasPrefix(strings.ToLower(kind), "application/grpc") }
	return r.Header != nil && slices.ContainsFunc(r.Header("Content-Type"), isGRPC)
}

// isGRPCStream is stricter than isGRPC, because such a body passes before it is paid for.
func (r *Request) isGRPCStream() bool {
	stream, ok := r.Stream.(interface{ IsHTTP1() bool })
	if r.Method != "POST" || (ok && stream.IsHTTP1()) || !r.isGRPC() {
		return false
	}
	return len(r.Header("Transfer-Encoding")) == 0 // only HTTP/1 has it
}

// A meter counts the bytes of a body, up to a limit.
type meter struct {
	request    *Request
	limit      int64
	isExceeded bool // the body is over the limit, as it is sent or decompressed
}

func (m *meter) measure(codings []string) Size {
	raw := m.request.openBody()
	if raw == nil {
		return Size{Certainty: Unmeasurable}
	}
	sent := m.count(raw)
	if len(codings) == 0 {
		return sent
	}
	if sent.Certainty != Exact {
		return Size{Certainty: Unmeasurable}
	}
	text := m.decompressed(codings[0])
	if text.Certainty != Exact {
		return Size{Certainty: Unmeasurable}
	}
	return Size{max(sent.Bytes, text.Bytes), Exact}
}

func (m *meter) count(r io.Reader) Size {
	n, err := io.Copy(io.Discard, io.LimitReader(r, m.limit+1))
	switch {
	case n > m.limit:
		m.isExceeded = true
		return Size{n, AtLeast}
	case err != nil:
		return Size{Certainty: Unmeasurable}
	}
	return Size{n, Exact}
}

// decompressed returns the size after decompression. It is 0 if a body that claims to be gzip is
// not, because an application then rejects the body or uses it as it is.
func (m *meter) decompressed(coding string) Size {
	if text, err := gzip.NewReader(m.request.openBody()); err == nil {
		return m.count(text)
	}
	if coding != "deflate" {
		return Size{0, Exact}
	}
	if text, err := zlib.NewReader(m.request.openBody()); err == nil {
		return m.count(text)
	}
	return m.count(flate.NewReader(m.request.openBody())) // some clients omit the zlib header
}
