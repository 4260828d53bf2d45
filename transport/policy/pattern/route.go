package pattern

import (
	"math"
	"regexp"
	"slices"
	"strings"
)

// This file names routes for people. A name has no IDs or secrets, and its length is bounded.

// Path returns the pattern without its methods and its host.
func (p *Pattern) Path() string {
	return strings.TrimSuffix(p.Text[max(strings.IndexByte(p.Text, '/'), 0):], "{$}")
}

// IsPrefix reports whether the pattern matches everything below a path.
func (p *Pattern) IsPrefix() bool { return p.End == endSubtree || p.End == endRest }

// IsWholeRoute reports whether the pattern is no prefix, and ends in a literal segment.
func (p *Pattern) IsWholeRoute() bool {
	return !p.IsPrefix() && len(p.Segments) > 0 && !p.Segments[len(p.Segments)-1].Wild
}

// IsParentOf reports whether the other pattern has the same path with a final slash, as /items/{id}/ has for /items/{n}.
func (p *Pattern) IsParentOf(other *Pattern) bool {
	isAlike := func(a, b segment) bool { return a.covers(&b) && b.covers(&a) }
	endsInSlash := other.End == endSubtree || other.End == endSlash
	return p.End == endExact && endsInSlash && slices.EqualFunc(p.Segments, other.Segments, isAlike)
}

// HasFewerWildcards reports whether p is more specific than another pattern for the same path.
func (p *Pattern) HasFewerWildcards(other *Pattern) bool { return p.wildcards() < other.wildcards() }

func (p *Pattern) wildcards() (n int) {
	for i := range p.Segments {
		if p.Segments[i].Wild {
			n++
		}
	}
	return n
}

// guessedSegments is how many segments a guessed route has at most.
const guessedSegments = 4

// fixedSegment matches a segment that is probably the same for all callers: a version, or a few short
// words such as wp-login.php or GetUser.
var fixedSegment = regexp.MustCompile(`^(v\d{1,2}|\.?[A-Za-z][a-z]{0,14}([._-][A-Za-z][a-z]{0,14}|\.v\d{1,2}|[A-Z][a-z]{2,14}){0,3})$`)

// isFixed is fixedSegment, which it spares the two most common cases: a short word in lower case, and a number.
func isFixed(segment string) bool {
	switch {
	case segment == "" || ('0' <= segment[0] && segment[0] <= '9'):
		return false
	case len(segment) <= 15 && !strings.ContainsFunc(segment, func(r rune) bool { return r < 'a' || r > 'z' }):
		return true
	}
	return fixedSegment.MatchString(segment)
}

// Guess returns the route of a path for which no pattern is known. A segment that may be a value
// becomes *, and further segments become /….
func Guess(path string) string {
	var t Target
	t.Parse(path, "", Standard)
	return string(t.appendGuess(nil, AllWords))
}

// Words is how many segments a route may show after a usual prefix such as /api/v1. The others may be secret, even if
// they look like words.
type Words int

// With FirstWord, /api/share/abc is /api/share/*.
const (
	NoWord    Words = 0
	FirstWord Words = 1
	AllWords  Words = math.MaxInt16
)

// shows reports whether a route may show the segment with an index.
func (t *Target) shows(index int, words Words) bool {
	usual := 0
	for usual <= index && isUsualPrefix(t.segs[usual]) {
		usual++
	}
	return index < usual+int(words)
}

// LeadingWildcard returns the name of the wildcard that directly follows the pattern's usual prefix, or "".
func (p *Pattern) LeadingWildcard() string {
	switch at := p.usualSegments(); {
	case at == len(p.Segments):
		return p.Rest
	case p.Segments[at].Wild:
		return p.Segments[at].Text
	}
	return ""
}

// AppendRoute appends the method, and the path as [Guess] has it.
func (t *Target) AppendRoute(dst []byte, words Words) []byte {
	return t.appendGuess(appendMethod(dst, t.Method), words)
}

// AppendRoot appends the first segment of the path as [Guess] has it, such as /api.
func (t *Target) AppendRoot(dst []byte, words Words) []byte {
	if dst = append(dst, '/'); len(t.segs) == 0 {
		return dst
	}
	return t.appendGuessed(dst, 0, words)
}

// HasPath reports whether the request has a path.
func (t *Target) HasPath() bool { return t.hasPath }

func (t *Target) appendGuess(dst []byte, words Words) []byte {
	for i := range min(len(t.segs), guessedSegments) {
		dst = t.appendGuessed(append(dst, '/'), i, words)
	}
	switch {
	case t.depth > guessedSegments:
		return append(dst, "/…"...)
	case t.depth == 0:
		return append(dst, '/')
	}
	return dst
}

func (t *Target) appendGuessed(dst []byte, index int, words Words) []byte {
	if !isFixed(t.segs[index]) || !t.shows(index, words) {
		return append(dst, '*')
	}
	return append(dst, t.segs[index]...)
}

// appendMethod appends a method and a space. A client may send any word as its method.
func appendMethod(dst []byte, method string) []byte {
	if !knownMethod(method) {
		method = "OTHER"
	}
	return append(append(dst, method...), ' ')
}
