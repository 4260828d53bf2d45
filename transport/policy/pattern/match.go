package pattern

import (
	"net/textproto"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// Match says how the pattern fits a request's method, host and path. ignoreCase is the policy's ignore_case: another
// case is Exact if that is On, Unmatched if it is Off, and otherwise Respelled.
func (p *Pattern) Match(t *Target, ignoreCase yamlfile.Switch) Fit {
	if !p.matchMethod(t.Method) {
		return Unmatched
	}
	return p.MatchURL(t, ignoreCase)
}

// MatchURL is Match for any method.
func (p *Pattern) MatchURL(t *Target, ignoreCase yamlfile.Switch) Fit {
	switch {
	case !t.hasPath || (p.Host != "" && !sameHost(t.Host, p.Host)):
		return Unmatched
	case t.alias == nil:
		return p.fitPath(t, ignoreCase)
	case !t.IsRespelled && p.fitPath(p.spellingOf(t, ignoreCase, Exact), ignoreCase) == Exact:
		return Exact
	}
	return min(p.fitPath(p.spellingOf(t, ignoreCase, Respelled), ignoreCase), Respelled)
}

// NeedsOverride reports whether a POST matches the pattern only by naming another method.
func (p *Pattern) NeedsOverride() bool { return !p.matchMethod("POST") }

// matchMethod ignores the case of the method, because some frameworks do. GET includes HEAD.
func (p *Pattern) matchMethod(method string) bool {
	for _, want := range p.Methods {
		if method == want || equalFold(method, want) || (want == "GET" && equalFold(method, "HEAD")) {
			return true
		}
	}
	return len(p.Methods) == 0
}

// equalFold is strings.EqualFold. It spares the call for most words, which differ in their first letter.
func equalFold(a, b string) bool {
	differs := a != "" && b != "" && a[0]|b[0] < utf8.RuneSelf && a[0]|0x20 != b[0]|0x20
	return !differs && strings.EqualFold(a, b)
}

func (p *Pattern) fitPath(t *Target, ignoreCase yamlfile.Switch) Fit {
	deeper := t.depth - len(p.Segments)
	tooDeep := deeper > 0 && (p.End == endExact || p.End == endSlash)
	if deeper < 0 || tooDeep {
		return Unmatched
	}
	fit := Exact
	for i := range p.Segments {
		s, text := &p.Segments[i], t.segs[i]
		if !s.Wild && i == t.depth-1 && t.hasFormat(text, len(s.Text)) {
			text, fit = text[:len(s.Text)], Respelled
		}
		switch {
		case (s.Wild && s.surrounds(text, false)) || (!s.Wild && text == s.Text):
		case ignoreCase == yamlfile.Off || (s.Wild && !s.surrounds(text, true)) || (!s.Wild && !equalFold(text, s.Text)):
			return Unmatched
		case ignoreCase == yamlfile.Unset:
			fit = Respelled
		}
	}
	lacksSlash := deeper == 0 && !t.trailingSlash && (p.End == endSlash || p.End == endSubtree)
	if lacksSlash || t.IsRespelled {
		return Respelled
	}
	return fit
}

// AppendWildcard appends the value of {name} in a request that the pattern matched.
func (p *Pattern) AppendWildcard(dst []byte, name string, t *Target) ([]byte, bool) {
	t = p.bestSpellingOf(t)
	for i := range p.Segments {
		if s := &p.Segments[i]; s.Wild && s.Text == name {
			return append(dst, t.segs[i][len(s.Before):len(t.segs[i])-len(s.After)]...), true
		}
	}
	if p.End != endRest || p.Rest != name || t.depth > len(t.segs) {
		return dst, false
	}
	return append(dst, strings.Join(t.segs[len(p.Segments):], "/")...), true
}

// surrounds reports whether text has the wildcard's prefix and suffix, with at least one byte
// between them.
func (s *segment) surrounds(text string, ignoreCase bool) bool {
	if len(text) <= len(s.Before)+len(s.After) {
		return false
	}
	before, after := text[:len(s.Before)], text[len(text)-len(s.After):]
	return (before == s.Before && after == s.After) || (ignoreCase && strings.EqualFold(before, s.Before) && strings.EqualFold(after, s.After))
}

// covers reports whether s matches everything that o matches.
func (s *segment) covers(o *segment) bool {
	if !s.Wild || !o.Wild {
		return !o.Wild && ((s.Wild && s.surrounds(o.Text, false)) || (!s.Wild && s.Text == o.Text))
	}
	return strings.HasPrefix(o.Before, s.Before) && strings.HasSuffix(o.After, s.After)
}

// sameHost compares a Host header with the host of a pattern. It ignores the port, a trailing dot
// and case. `*.example.com` matches subdomains at any depth, but not example.com.
func sameHost(host, want string) bool {
	host = PlainHost(host)
	if want[0] == '*' && len(host) >= len(want) {
		host, want = host[len(host)-len(want)+1:], want[1:]
	}
	return strings.EqualFold(host, want)
}

// PlainHost returns a Host header without its port and trailing dot.
func PlainHost(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 && strings.IndexByte(host[i:], ']') < 0 {
		host = host[:i]
	}
	return strings.TrimSuffix(host, ".")
}

func CanonicalHeader(name string) string { return textproto.CanonicalMIMEHeaderKey(name) }

// knownMethods are the HTTP methods in common use. A pattern with another one gets a warning.
var knownMethods = []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS", "CONNECT", "TRACE", "QUERY",
	"PROPFIND", "PROPPATCH", "MKCOL", "COPY", "MOVE", "LOCK", "UNLOCK", "REPORT", "SEARCH", "PURGE"}

func knownMethod(method string) bool { return slices.Contains(knownMethods, method) }

// cutMethods parses the leading methods of a pattern, separated by commas or pipes, and returns the
// offset of the rest.
func cutMethods(text string) (methods []string, rest int) {
	m := beforePath.FindStringSubmatchIndex(text)
	if m == nil {
		return nil, 0 // no whitespace follows, so this is a host or a path
	}
	return betweenMethods.Split(text[:m[3]], -1), m[1]
}

var (
	beforePath     = regexp.MustCompile(`^([^ \t,|]*(?:[ \t]*[,|][ \t]*[^ \t,|]*)*)[ \t]+`)
	betweenMethods = regexp.MustCompile(`[ \t]*[,|][ \t]*`)
)

// readMethods reads the methods before the path. ANY, ALL and * stand for any method.
func (p *Pattern) readMethods(methods []string, bad func(at, n int, hint, format string, args ...any)) {
	any := false
	for _, m := range methods {
		at := strings.Index(p.Text, m)
		switch up := strings.ToUpper(m); {
		case up == "ANY" || up == "ALL" || m == "*":
			any = true
		case !IsToken(m):
			hint := "GET,POST /items"
			if s := methodFirst(p.Text); s != "" {
				hint = s
			} else if p.Text[0] == '/' {
				hint = strings.ReplaceAll(p.Text, " ", "%20")
			}
			bad(at, len(m), hint, "%q is not a valid HTTP method", m)
		case up != m:
			bad(at, len(m), repairPattern(p.Text), "method %q must be uppercase", m)
		default:
			p.Methods = yamlfile.AppendUnique(p.Methods, m)
		}
	}
	if any {
		p.Methods = nil
	}
}

// Read reads a pattern such as `GET /items/{id}`.
func Read(d *yamlfile.Decoder, n *yaml.Node, what string) (Pattern, bool) {
	s, ok := d.Text(n, what)
	if !ok {
		return Pattern{}, false
	}
	p, faults := Parse(s)
	for _, f := range faults {
		d.Fault(n, what+" "+yamlfile.Quote(s)+": ", f)
	}
	if len(faults) > 0 {
		return p, false
	}
	report := func(of, msg, hint string) {
		d.Fault(n, "", yamlfile.Fault{
			Severity: yamlfile.Warning,
			At:       strings.Index(s, of),
			N:        len(of),
			Msg:      yamlfile.Quote(of) + msg,
			Hint:     hint,
		})
	}
	if i := slices.IndexFunc(p.Methods, func(m string) bool { return !knownMethod(m) }); i >= 0 {
		report(p.Methods[i], " is not a known HTTP method", yamlfile.DidYouMean(p.Methods[i], knownMethods))
	}
	if i := strings.IndexFunc(s, func(r rune) bool { return yamlfile.ASCIIPunctuation.Replace(string(r)) != string(r) }); i >= 0 {
		r, _ := utf8.DecodeRuneInString(s[i:])
		typed := yamlfile.Quote(yamlfile.ASCIIPunctuation.Replace(string(r)))
		report(string(r), " is a typographic form of "+typed+", which request paths rarely contain", yamlfile.ASCIIPunctuation.Replace(s))
	}
	if parent, ok := strings.CutSuffix(s, "/..."); ok {
		report("/...", " is matched literally", yamlfile.Quote(parent+"/")+" matches every path below it")
	}
	if m := listSeparator.FindStringSubmatch(s); m != nil {
		report(m[1], " is matched literally, including the "+yamlfile.Quote(m[2]), "remove it, or write a list: [/a, /b]")
	}
	return p, true
}

// listSeparator finds a path segment that ends like an item of a list, as in `/login,/signup`. It leaves out
// numbers, because real paths have such segments, as in the image size of /full/200,/0/default.jpg.
var listSeparator = regexp.MustCompile(`(/(?:[^/]*[^/0-9][^/]*)?([,;]))(?:/|$)`)

// Public formats the pattern for published documentation, with `/assets/*` for a subtree.
func (m *Pattern) Public() string {
	s := m.Host
	if len(m.Methods) > 0 {
		s = strings.Join(m.Methods, ", ") + " " + s
	}
	for _, part := range m.Segments {
		if part.Wild {
			part.Text = part.Before + "{" + part.Text + "}" + part.After
		}
		s += "/" + part.Text
	}
	switch {
	case m.End == endSubtree || m.End == endRest:
		s += "/*"
	case m.End == endSlash || len(m.Segments) == 0:
		s += "/"
	}
	return s
}

// Covers reports whether p matches every request that q matches. Only warnings use it, so it
// returns false if it is not sure.
func (p *Pattern) Covers(q *Pattern) bool {
	if (len(q.Methods) == 0 && len(p.Methods) > 0) || slices.ContainsFunc(q.Methods, func(m string) bool { return !p.matchMethod(m) }) {
		return false
	}
	if (p.Host != "" && p.Host != q.Host && !sameHost(q.Host, p.Host)) || len(q.Segments) < len(p.Segments) {
		return false
	}
	for i := range p.Segments {
		if !p.Segments[i].covers(&q.Segments[i]) {
			return false
		}
	}
	same, root := len(q.Segments) == len(p.Segments), len(p.Segments) == 0
	switch p.End {
	case endSubtree:
		return !same || q.End == endSubtree || q.End == endSlash || root
	case endSlash:
		return same && (q.End == endSlash || (root && q.End == endExact))
	}
	return p.End == endRest || (same && (q.End == endExact || q.End == endSlash))
}
