package pattern

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Target is a request's URI, split for matching without allocation. A caller must not be able to
// bypass a limit with a path that the backend's router accepts, so paths are parsed as leniently as
// any router does:
//
//   - The path is split at slashes before it is unescaped, so %2F stays inside its segment. `//`,
//     `.` and `..` are resolved, even if written as %2e.
//   - Some routers decode %2F first, accept other separators, or resolve nothing. Such a path gets
//     further interpretations (Lenient, Unresolved). A rule applies if it matches any of them.
//   - Parsing follows url.ParseRequestURI, never url.Parse: `//verify/` is a path, not a host. In
//     the absolute form `http://host/path`, the host replaces the Host header.
//   - An invalid escape (`%zz`) is kept. Strict routers respond with 400, so nothing is lost.
//     Lenient ones keep it too, and their wildcards match it.
//   - A client can send a fragment (`#`), although HTTP forbids it. Node's url.parse drops it, so
//     the query ends there.
//   - If there is no path (`*`, `host:443`, or nothing), no pattern matches. Rules without patterns
//     and `otherwise` still apply.
type Target struct {
	Method string
	// IsRespelled means that no pattern fits the target better than Respelled.
	IsRespelled bool
	// IsMethodUnclear means that a POST names some method that cannot be read, which may be this one.
	IsMethodUnclear bool

	lacksScript   bool     // see CopyWithoutScript
	assetsFit     bool     // see FitAssets
	segs          []string // unescaped; at most keptSegments
	depth         int      // the number of all segments
	trailingSlash bool
	hasPath       bool
	HasDotDot     bool   // a `..` was resolved
	Host          string // from an absolute URI, or else from the Host header
	Query         string
	alias         *Target  // see ParseAlias; usually nil
	spelling      Spelling // see SetSpelling
}

// keptSegments is the number of segments that a target keeps: as many as a pattern can have, and
// one more. Further ones are only counted, and then {rest...} has no value.
const keptSegments = maxSegments + 1

// An Interpretation is one way in which routers parse a path.
type Interpretation uint8

const (
	// Standard is what net/http does.
	Standard Interpretation = iota
	// Lenient is how other routers parse a URI for which IsAmbiguous is true:
	//
	//   - /a%2Fb is /a/b if the router unescapes the path before it cuts it (WSGI and ASGI: Django,
	//     Flask, FastAPI; nginx's locations). On IIS, /a\b and /a%5Cb are /a/b, too.
	//   - /a;x=1 is /a, and /b/..;/a too, if a semicolon begins the parameters of a segment
	//     (servlets: Tomcat, Jetty, Spring).
	//   - /a#x is /a if the router drops a fragment (Node: Express).
	//   - /a%0A is /a if a regular expression ends in $, which also matches before a final newline
	//     (nginx's rewrite, and older releases of FastAPI).
	Lenient
	// Unresolved is how routers that do not resolve `..` parse a URI (Express, Fastify, Flask,
	// FastAPI): for them, /hooks/../status is below /hooks/. Otherwise it is like Lenient.
	Unresolved
)

// separators are read as a slash by some routers.
var separators = strings.NewReplacer(`\`, "/", "%2F", "/", "%2f", "/", "%5C", "/", "%5c", "/")

const newline = "%0A"

// withoutFinalNewlines removes all of them, because each rewrite on the way can drop one.
func withoutFinalNewlines(path string) string {
	for len(path) >= len(newline) && strings.EqualFold(path[len(path)-len(newline):], newline) {
		path = path[:len(path)-len(newline)]
	}
	return path
}

// IsAmbiguous reports whether the path of a URI has a character on which routers disagree.
func IsAmbiguous(uri string) bool {
	for i, c := range []byte(uri) {
		switch c {
		case '?':
			return false
		case ';', '#', '\\':
			return true
		case '%':
			escape, _, _ := strings.Cut(uri[i:min(i+3, len(uri))], "?")
			if separators.Replace(escape) != escape || strings.EqualFold(escape, newline) {
				return true
			}
		}
	}
	return false
}

// IsAmbiguousHost reports whether a Host header has user information or a malformed port. HTTP allows
// neither, but Envoy and HAProxy pass them on.
func IsAmbiguousHost(host string) bool {
	_, port, _ := strings.Cut(host[ipv6Length(host):], ":")
	return strings.IndexByte(host, '@') >= 0 || strings.ContainsAny(port, ":]")
}

// ipv6Length returns the length of the address in brackets with which a host begins, or 0.
func ipv6Length(host string) int {
	if !strings.HasPrefix(host, "[") {
		return 0
	}
	return strings.IndexByte(host, ']') + 1
}

// hostAs returns an interpretation of an ambiguous Host header. Express ends the name at the first
// colon (Lenient). A URL parser begins it after the last @ (Unresolved).
func hostAs(host string, as Interpretation) string {
	if as == Standard || !IsAmbiguousHost(host) {
		return host
	}
	if as == Unresolved {
		host = host[strings.LastIndexByte(host, '@')+1:]
	}
	afterAddress := ipv6Length(host)
	if colon := strings.IndexByte(host[afterAddress:], ':'); colon >= 0 {
		host = host[:afterAddress+colon]
	}
	return host[strings.LastIndexByte(host, '@')+1:]
}

// Parse reads a URI. host is the Host header.
func (t *Target) Parse(uri, host string, as Interpretation) {
	t.segs = t.segs[:0]
	t.depth = 0
	t.trailingSlash = false
	t.hasPath = false
	t.HasDotDot = false
	t.IsRespelled, t.IsMethodUnclear = false, false
	t.lacksScript, t.assetsFit = false, false
	host = hostAs(host, as)
	t.Host = host
	t.Query = ""
	t.alias = nil
	if uri == "" {
		return
	}
	if i := strings.IndexByte(uri, '?'); i >= 0 {
		uri, t.Query = uri[:i], uri[i+1:]
		t.Query, _, _ = strings.Cut(t.Query, "#")
	}
	if as != Standard {
		uri, _, _ = strings.Cut(uri, "#")
	}
	if uri == "" || uri[0] != '/' { // http://host/path, or http:/path, which Go's server accepts, too
		scheme, rest, _ := strings.Cut(uri, ":")
		if len(scheme) == len(uri) || !yamlfile.IsAlnumOr(scheme, "+-.") || scheme[0]|0x20-'a' >= 26 {
			return
		}
		if behind, found := strings.CutPrefix(rest, "//"); found {
			authority, _, _ := strings.Cut(behind, "/")
			t.Host = cmp.Or(authority[strings.LastIndexByte(authority, '@')+1:], host)
			rest = behind[len(authority):]
		}
		uri = rest
		if uri != "" && uri[0] != '/' {
			return
		}
	}
	t.hasPath = true
	if as != Standard {
		uri = separators.Replace(withoutFinalNewlines(uri))
	}
	escaped := strings.IndexByte(uri, '%') >= 0
	uri = strings.TrimPrefix(uri, "/")
	for seg, more := "", true; more; {
		seg, uri, more = strings.Cut(uri, "/")
		if as != Standard {
			seg, _, _ = strings.Cut(seg, ";")
		}
		if escaped {
			seg = Unescaped(seg, false)
		}
		switch {
		case seg == "" || seg == ".":
			t.trailingSlash = true
		case as != Unresolved && seg == "..":
			t.trailingSlash, t.HasDotDot = true, true
			if t.depth > 0 {
				t.depth--
				t.segs = t.segs[:min(t.depth, len(t.segs))]
			}
		default:
			if t.depth < keptSegments { // then all earlier ones were kept
				t.segs = append(t.segs, seg)
			}
			t.depth++
			t.trailingSlash = false
		}
	}
}

// Path returns the path, unescaped. whole is false if it has more segments than are kept.
func (t *Target) Path() (path string, whole bool) {
	for _, seg := range t.segs {
		path += "/" + seg
	}
	if t.hasPath && t.trailingSlash {
		path += "/"
	}
	return path, t.depth == len(t.segs)
}

// Reset drops the references to the request, and keeps the buffer.
func (t *Target) Reset() {
	clear(t.segs[:cap(t.segs)])
	t.Host, t.Query = "", ""
	t.alias = nil
}

// AppendUnescaped appends s, percent-decoded. With plus, + decodes to a space. An invalid escape is
// kept, and ok is false.
func AppendUnescaped(dst []byte, s string, plus bool) (out []byte, ok bool) {
	ok = true
	for ; s != ""; s = s[1:] {
		c := s[0]
		if c == '+' && plus {
			c = ' '
		} else if c == '%' {
			n, err := strconv.ParseUint(s[1:min(3, len(s))], 16, 8)
			if err == nil && len(s) > 2 {
				c, s = byte(n), s[2:]
			} else {
				ok = false
			}
		}
		dst = append(dst, c)
	}
	return dst, ok
}

// Unescaped is like AppendUnescaped, but returns a string.
func Unescaped(s string, plus bool) string {
	if strings.IndexByte(s, '%') < 0 && (!plus || strings.IndexByte(s, '+') < 0) {
		return s
	}
	b, _ := AppendUnescaped(nil, s, plus)
	return string(b)
}
