package request

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stint-limiter/stint/transport/policy/internal/expr"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
	"go.yaml.in/yaml/v4"
)

type SourceKind uint8

const (
	FromHeader SourceKind = iota
	FromBearer
	FromQuery
	FromCookie
	FromPath
	FromJSON
	FromForm
	FromBasic
	FromDescriptor
	FromIP
	FromExpr
	FromTable
	// These are only in expressions.
	FromAttribute
	FromRequest // such as request.method
)

// SourceKinds has the word for each SourceKind.
var SourceKinds = []string{FromHeader: "header", FromBearer: "bearer", FromQuery: "query", FromCookie: "cookie", FromPath: "path", FromJSON: "json", FromForm: "form", FromBasic: "basic", FromDescriptor: "descriptor", FromIP: "ip", FromExpr: "expr", FromTable: "table"}

// A Source is a place in a request from which a value is read.
type Source struct {
	Kind          SourceKind
	Name          string
	Header        string // the canonical name of the header that has it, or ""
	Secret        bool   // always true for FromBearer, FromCookie and a scheme
	Lower         bool
	Shape         *expr.Shape      // for FromJSON in an expression: what is needed of the field
	Scheme        string           // for FromHeader: only what follows this scheme counts; "": the whole header
	PrefixLengths PrefixLengths    // for FromIP
	Expr          *expr.Expression // for FromExpr
	Of            []Source         // what the expression reads, in the order of its inputs
	// Attribute is the index of the one that FromAttribute reads, and by which FromTable finds the
	// caller's row.
	Attribute int
	Rows      map[string]string // of the table: the value for each caller
	Index     *RowIndex         // of the table
	// AlternateFormats are the sources of the attribute that read the body as another kind: forms for
	// FromJSON, and JSON for FromForm.
	AlternateFormats []Source
}

// FindHeader sets the header in which the source is. It reports whether that is the source's name.
func (s *Source) FindHeader() bool {
	switch s.Kind {
	case FromHeader, FromBearer, FromBasic:
		s.Name = pattern.CanonicalHeader(s.Name)
		s.Header = s.Name
		return true
	case FromCookie:
		s.Header = "Cookie"
	}
	return false
}

// A Reader reads the sources of one request, and keeps its memory for the next one. If a source has
// several values that differ, it has none. Otherwise a caller could invent a new value for each
// request, at the place that the application ignores.
type Reader struct {
	Request    *Request
	BodyFields *BodyFields
	Targets    []pattern.Target // the readings of the method and the path; the first one is the usual one
	Matched    *pattern.Target  // the reading of the path that the present pattern matched
	body       *body            // nil: no source has needed it yet
	host       [1]string        // the Host header, for header

	smallOnly bool // see DeferLargeBody
}

func (q *Reader) End() {
	q.Request, q.host[0] = nil, ""
	q.smallOnly = false
	if q.body != nil {
		q.body.release()
		q.body = nil
	}
	for i := range q.Targets {
		q.Targets[i].Reset()
	}
}

// Read appends the value of a source, and reports whether there is one. m is the pattern that
// matched, or nil.
func (q *Reader) Read(dst []byte, s *Source, m *pattern.Pattern) (out []byte, ok bool) {
	switch s.Kind {
	case FromQuery:
		return appendPair(dst, q.Targets[0].Query, s.Name)
	case FromPath:
		if m != nil {
			return m.AppendWildcard(dst, s.Name, q.Matched)
		}
	case FromDescriptor:
		given, ok := q.Request.Given(s.Name)
		return append(dst, given...), ok
	case FromForm, FromJSON:
		if q.readBody(s) {
			return q.body.append(dst, s)
		}
	default:
		return s.appendHeader(dst, q.header(s.Header))
	}
	return dst, false
}

func (q *Reader) readBody(s *Source) bool {
	if q.body == nil {
		q.body = openBody(q.Request, q.BodyFields, q.smallOnly)
	}
	return q.body.read(s)
}

// header returns the lines of a header. Servers keep Host apart from the others. How it is written
// makes no new caller.
func (q *Reader) header(name string) []string {
	switch {
	case name == "Host" && q.Targets[0].Host != "":
		q.host[0] = strings.ToLower(pattern.PlainHost(q.Targets[0].Host))
		return q.host[:]
	case name == "Host" || name == "" || q.Request.Header == nil:
		return nil
	}
	return q.Request.Header(name)
}

func (q *Reader) IsSent(s *Source) bool {
	switch s.Kind {
	case FromQuery:
		return hasPair(q.Targets[0].Query, s.Name, sameEscapedName)
	case FromForm, FromJSON:
		q.readBody(s)
		return q.body.has(s)
	}
	return slices.ContainsFunc(q.header(s.Header), s.isIn)
}

// IsNamedExactly reports whether a value that was found has exactly the name of its source, and not
// another one that some applications take for it, such as Max_Tokens for max_tokens.
func (q *Reader) IsNamedExactly(s *Source) bool {
	switch s.Kind {
	case FromQuery:
		return hasPair(q.Targets[0].Query, s.Name, exactly)
	case FromJSON:
		return q.body == nil || q.body.field(s).exact
	case FromForm:
		return q.body == nil || hasPair(string(q.body.form()), s.Name, exactly)
	}
	return true
}

// Each calls f with each value that was sent for a source, until f returns false. It returns false
// if they cannot be told apart.
func (q *Reader) Each(s *Source, f func(read func(dst []byte) ([]byte, bool)) bool) bool {
	text := q.Targets[0].Query
	switch s.Kind {
	case FromPath, FromDescriptor, FromJSON, FromIP, FromExpr, FromTable:
		return false
	case FromForm:
		if !q.readBody(s) || q.body.isObject() || q.body.isCompressed || q.body.pairs.invalid || len(s.AlternateFormats) > 0 {
			return false
		}
		text = string(q.body.form())
	case FromHeader, FromBearer, FromBasic, FromCookie:
		text = ""
		for _, line := range q.header(s.Header) {
			if s.isIn(line) && !f(func(dst []byte) ([]byte, bool) { return s.appendHeader(dst, []string{line}) }) {
				break
			}
		}
	}
	for p, ok := (pairs{rest: text}).next(); ok; p, ok = p.next() {
		if sameEscapedName(p.name, s.Name) && !f(func(dst []byte) ([]byte, bool) { return pattern.AppendUnescaped(dst, p.value, true) }) {
			break
		}
	}
	return true
}

func (s *Source) appendHeader(dst []byte, lines []string) ([]byte, bool) {
	if s.Kind == FromCookie {
		return appendCookie(dst, lines, s.Name)
	}
	wanted := s.WantedScheme()
	scheme, token, ok := credentials(lines, wanted == "" && !IsAuthorization(s.Header))
	switch {
	case !ok || (wanted != "" && (token == "" || !strings.EqualFold(scheme, wanted))):
		return dst, false
	case s.Kind == FromBasic:
		return appendUser(dst, token)
	case wanted == "" && scheme != "": // in one spelling: `Token abc` for `tOKEN   abc`
		dst = append(append(dst, canonicalScheme(scheme)...), ' ')
	}
	return append(dst, token...), true
}

// isIn reports whether a line of the source's header has a value that is not empty.
func (s *Source) isIn(line string) bool {
	switch {
	case s.Kind == FromCookie:
		return slices.ContainsFunc(strings.Split(line, ";"), func(pair string) bool {
			name, value, _ := strings.Cut(strings.Trim(pair, " \t"), "=")
			same, _ := sameCookieName(name, s.Name)
			return value != "" && same
		})
	case s.WantedScheme() == "":
		return strings.Trim(line, " \t") != ""
	}
	scheme, token := CutScheme(line)
	return token != "" && strings.EqualFold(scheme, s.WantedScheme())
}

// appendCookie appends the value of a cookie (RFC 6265, 4.2.1), unescaped. Express and PHP unescape
// cookies, so the same session can be written in many ways (sid=abc, sid=%61bc). Python also reads
// octal escapes within quotes, so a value with them counts as absent. So does one if the name is
// there in another case, with another value: for ASP.NET that is the same cookie.
func appendCookie(dst []byte, lines []string, name string) ([]byte, bool) {
	value := ""
	found := false
	exact := false
	for _, line := range lines {
		for pair := range strings.SplitSeq(line, ";") {
			k, v, ok := strings.Cut(strings.Trim(pair, " \t"), "=")
			same, sameCase := sameCookieName(k, name)
			if !ok || !same {
				continue
			}
			escaped := false
			if len(v) >= 2 && v[0] == '"' && v[len(v)-1] == '"' {
				v = v[1 : len(v)-1]
				escaped = strings.IndexByte(v, '\\') >= 0
			}
			if escaped || (found && v != value) {
				return dst, false
			}
			value = v
			found = true
			exact = exact || sameCase
		}
	}
	if exact {
		dst, _ = pattern.AppendUnescaped(dst, value, false)
	}
	return dst, exact
}

type ValueState uint8

const (
	Unread ValueState = iota
	Absent
	Present
)

func CheckHeaderName(d *yamlfile.Decoder, n *yaml.Node) bool {
	what := "header name " + yamlfile.Quote(n.Value) + ": "
	if n.Value == "" {
		return d.Errorf(n, "", "%smust not be empty", what)
	}
	i := strings.IndexFunc(n.Value, func(r rune) bool { return r <= ' ' || r >= 0x7f || strings.ContainsRune("\"(),/:;<=>?@[\\]{}", r) })
	if i < 0 {
		return true
	}
	r, size := utf8.DecodeRuneInString(n.Value[i:])
	mark := yamlfile.Quote(string(r))
	if r == ' ' {
		mark = "a space"
	}
	return d.Fault(n, what, yamlfile.Fault{At: i, N: size, Msg: mark + " is not allowed in a header name"})
}

// MaxKeptText limits the memory that a lookup keeps for the next request. A field of a body may
// have needed more.
const MaxKeptText = 64 << 10
