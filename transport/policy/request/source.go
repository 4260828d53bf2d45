package request

import (
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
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
	FromCertificate
	FromClaim
	FromApplication // it reads nothing: the value is in Request.Attributes, or absent
	FromPassword    // of Basic authentication
	// These are only in expressions.
	FromAttribute
	FromRequest // such as request.method
	FromSize    // request.size
)

// SourceKinds holds the policy keyword of each SourceKind.
var SourceKinds = []string{
	FromHeader:      "header",
	FromBearer:      "bearer",
	FromQuery:       "query",
	FromCookie:      "cookie",
	FromPath:        "path",
	FromJSON:        "json",
	FromForm:        "form",
	FromBasic:       "basic",
	FromDescriptor:  "descriptor",
	FromIP:          "ip",
	FromExpr:        "expr",
	FromTable:       "table",
	FromCertificate: "certificate",
	FromClaim:       "claim",
	FromApplication: "application",
	FromPassword:    "basic_password",
}

// A Source is the part of a request from which a value is read.
type Source struct {
	Kind          SourceKind
	Name          string
	Header        string // the canonical name of the header that has it, or ""
	Secret        bool   // always true for FromBearer, FromPassword, FromCookie and a scheme
	Lower         bool
	Shape         *expr.Shape      // for FromJSON in an expression: what is needed of the field
	Scheme        string           // for FromHeader: only what follows this scheme counts; "": the whole header
	PrefixLengths PrefixLengths    // for FromIP
	Expr          *expr.Expression // for FromExpr
	Of            []Source         // what the expression reads, in the order of its inputs; for FromTable, the parts of the key
	Attribute     int              // for FromAttribute: its index
	Table, Column int              // for FromTable: its index among the policy's tables, and that of the source among the table's
	Claim         int              // for FromClaim: its index among the claims that the policy reads
	// SecretByDefault means that it is Secret only because it reads a known credential.
	SecretByDefault bool
	// WasShown means that release 0.12.0 did not take it for a secret.
	WasShown           bool
	IsCredentialHeader bool // see caller.IsCredentialHeader and caller.IsNamedAsCredential
	AsSent             bool // for FromAttribute: the expression gets the text of a secret, and not its hash
	// AlternateFormats are the attribute's sources that parse the body in the other format: forms
	// for FromJSON, and JSON for FromForm.
	AlternateFormats []Source
}

// FindHeader sets s.Header to the header that carries the source. It reports whether s.Name is a
// header name.
func (s *Source) FindHeader() bool {
	switch s.Kind {
	case FromHeader, FromBearer, FromBasic, FromPassword:
		s.Name = pattern.CanonicalHeader(s.Name)
		s.Header, s.IsCredentialHeader = s.Name, caller.IsCredentialHeader(s.Name) || caller.IsNamedAsCredential(s.Name)
		return true
	case FromCookie:
		s.Header, s.IsCredentialHeader = "Cookie", true
	}
	return false
}

// A Reader reads the sources of one request, and reuses its buffers for the next. A source with
// conflicting values has no value. Otherwise a caller could get a new key for each request by
// varying the value that the application ignores.
type Reader struct {
	Request    *Request
	BodyFields *BodyFields
	Targets    []pattern.Target // the interpretations of the method and path; the standard one is first
	Initials   pattern.Initials // of all Targets
	Matched    *pattern.Target  // the target that the current pattern matched
	LackedSize bool             // the size was needed and not reported; End leaves it set
	body       *body            // nil: no source has needed it yet
	host       [1]string        // storage for the Host header, which saves an allocation
	listed     []byte           // the body or the token whose names are being listed

	size     Size // the zero Size until a source needs it
	reopened bool // measuring it has opened the body

	smallOnly    bool // see DeferLargeBody
	sizeDeferred bool // smallOnly kept the body from being measured
}

func (q *Reader) End() {
	if q.body != nil {
		q.body.release(q.reopened)
		q.body = nil
	}
	q.Request, q.host[0] = nil, ""
	q.size, q.reopened = Size{}, false
	q.smallOnly, q.sizeDeferred = false, false
	for i := range q.Targets {
		q.Targets[i].Reset()
	}
}

// Read appends the value of a source, and reports whether there is one. m is the pattern that
// matched, or nil.
func (q *Reader) Read(dst []byte, s *Source, m *pattern.Pattern) (out []byte, ok bool) {
	switch s.Kind {
	case FromApplication:
	case FromQuery:
		return appendPair(dst, q.Targets[0].Query, s.Name)
	case FromPath:
		if m != nil {
			return m.AppendWildcard(dst, s.Name, q.Matched)
		}
	case FromDescriptor:
		given, ok := q.Request.Given(s.Name)
		return append(dst, given...), ok
	case FromCertificate:
		return q.Request.appendCertificateField(dst, s.Name)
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
	if isRead := q.Request.readsWholeBody; isRead != nil && IsWholeBody(*s) {
		*isRead = true
	}
	if q.body == nil {
		q.body = openBody(q.Request, q.BodyFields, q.smallOnly)
	}
	return q.body.read(s)
}

// header returns the values of a header. Servers store Host separately; it is normalized, so that
// varying its spelling does not yield a new key.
func (q *Reader) header(name string) []string {
	switch {
	case name == "Host" && q.Targets[0].Host != "":
		q.host[0] = strings.ToLower(pattern.PlainHost(q.Targets[0].Host))
		hosts := q.host[:]
		for i := 1; i < len(q.Targets); i++ {
			if other := q.Targets[i].Host; other != q.Targets[0].Host { // the host is ambiguous
				hosts = append(hosts, strings.ToLower(pattern.PlainHost(other)))
			}
		}
		return hosts
	case name == "Host" || name == "" || q.Request.Header == nil:
		return nil
	}
	return q.Request.Header(name)
}

// IsSent reports whether the request has anything for a source, even if Read finds no usable value.
func (q *Reader) IsSent(s *Source) bool {
	switch s.Kind {
	case FromQuery:
		return hasPair(q.Targets[0].Query, s.Name, sameEscapedName)
	case FromForm, FromJSON:
		q.readBody(s)
		return q.body.mayHave(s)
	}
	return slices.ContainsFunc(q.header(s.Header), s.isIn)
}

// IsNamedExactly reports whether a value was found under the source's exact name, rather than a
// variant that only some applications accept, such as Max_Tokens for max_tokens.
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

// Each calls f for each value that was sent for a source, until f returns false. It returns false
// if the values cannot be enumerated.
func (q *Reader) Each(s *Source, f func(read func(dst []byte) ([]byte, bool)) bool) bool {
	text := q.Targets[0].Query
	switch s.Kind {
	case FromPath, FromDescriptor, FromJSON, FromIP, FromExpr, FromTable, FromCertificate, FromClaim, FromApplication:
		return false
	case FromForm:
		if !q.readBody(s) || q.body.isObject() || q.body.isCompressed || q.body.pairs.invalid || len(s.AlternateFormats) > 0 {
			return false
		}
		text = string(q.body.form())
	case FromHeader, FromBearer, FromBasic, FromPassword, FromCookie:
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
	case s.Kind == FromBasic || s.Kind == FromPassword:
		return appendBasic(dst, token, s.Kind)
	case wanted == "" && scheme != "": // canonicalize `tOKEN   abc` to `Token abc`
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

// appendCookie appends the unescaped value of a cookie (RFC 6265, 4.2.1). Express and PHP unescape
// cookies, so one session has many spellings (sid=abc, sid=%61bc). Python also decodes octal
// escapes within quotes, so such a value counts as absent. So does a cookie that is repeated in
// another case with another value, because ASP.NET treats both as the same cookie.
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

// A ValueState says whether a value has been read yet, and whether it exists.
type ValueState uint8

const (
	Unread ValueState = iota
	Absent
	Present
)

// CheckHeaderName reports an error and returns false unless n is a valid header name.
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

// MaxKeptText is the largest buffer that a lookup keeps for the next request. A large body field
// may have grown it beyond that.
const MaxKeptText = 64 << 10

// IsTable reports whether a source looks its value up in a table.
func IsTable(s Source) bool { return s.Kind == FromTable }

// IsOfBody reports whether a source reads the body, or its size.
func IsOfBody(s Source) bool { return s.Kind == FromJSON || s.Kind == FromForm || s.Kind == FromSize }

// IsField reports whether a source reads JSON or a form.
func IsField(s Source) bool { return s.Kind == FromJSON || s.Kind == FromForm }

// ReadsNestedValues reports whether a source is an expression's JSON field whose inner values matter, and not just their
// names and number.
func ReadsNestedValues(s Source) bool {
	return s.Shape != nil && (s.Shape.All || s.Shape.Item != nil || len(s.Shape.Fields) > 0)
}

// IsWholeBody reports whether a source is an expression's request.json as a whole.
func IsWholeBody(s Source) bool { return s.Kind == FromJSON && s.Name == "" }
