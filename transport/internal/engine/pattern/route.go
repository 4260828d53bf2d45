package pattern

import (
	"regexp"
	"strings"
)

// This file names routes for people. A name has no IDs or secrets, and its length is bounded.

// Path returns the pattern without its methods and its host.
func (p *Pattern) Path() string {
	return strings.TrimSuffix(p.Text[max(strings.IndexByte(p.Text, '/'), 0):], "{$}")
}

// IsPrefix reports whether the pattern matches everything below a path.
func (p *Pattern) IsPrefix() bool { return p.End == endSubtree || p.End == endRest }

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

// Guess returns the route of a path for which no pattern is known. A segment that may be a value
// becomes *, and further segments become /….
func Guess(path string) string {
	var t Target
	t.Parse(path, "", Standard)
	route := ""
	for _, segment := range t.segs[:min(len(t.segs), guessedSegments)] {
		if !fixedSegment.MatchString(segment) {
			segment = "*"
		}
		route += "/" + segment
	}
	switch {
	case t.depth > guessedSegments:
		return route + "/…"
	case route == "":
		return "/"
	}
	return route
}
