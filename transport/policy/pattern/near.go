package pattern

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds the requests that a pattern was probably written for, but does not match. It does not allocate.

// maxPrefix is how many segments a route may have in front of a pattern.
const maxPrefix = 3

// isUsualPrefix reports whether applications are commonly mounted under a segment.
func isUsualPrefix(segment string) bool {
	switch segment {
	case "app", "backend", "public", "auth", "oauth", "account", "accounts", script:
		return true
	}
	return isPrefixOfAPI(segment)
}

func isPrefixOfAPI(segment string) bool {
	return segment == "api" || segment == "apis" || segment == "rest" || isVersion(segment)
}

func isVersion(segment string) bool {
	number, ok := strings.CutPrefix(segment, "v")
	return ok && 0 < len(number) && len(number) <= 2 && strings.Trim(number, "0123456789") == ""
}

// CoversAPI reports whether the pattern matches all paths of some or all methods below a prefix such as
// /api/v1/, or below the root. It is false for /api/{rest...}, which says so on purpose.
func (p *Pattern) CoversAPI() bool {
	return p.End == endSubtree && !slices.ContainsFunc(p.Segments, func(s segment) bool { return s.Wild || !isPrefixOfAPI(s.Text) })
}

// usualSegments returns how many leading segments of the pattern are a usual prefix.
func (p *Pattern) usualSegments() (n int) {
	for n < len(p.Segments) && !p.Segments[n].Wild && isUsualPrefix(p.Segments[n].Text) {
		n++
	}
	return n
}

// NamesRoute reports whether the pattern is for one route, and not for a prefix or for any path of some length.
func (p *Pattern) NamesRoute() bool { return !p.IsPrefix() && (len(p.Segments) == 0 || p.hasLiteral()) }

func (p *Pattern) hasLiteral() bool { return p.wildcards() < len(p.Segments) }

// NamesHostOf reports whether the pattern has a host, and a request is for it.
func (p *Pattern) NamesHostOf(t *Target) bool { return p.Host != "" && sameHost(t.Host, p.Host) }

// Root returns the first segment with its slash, or "".
func (p *Pattern) Root() string {
	if len(p.Segments) == 0 {
		return ""
	}
	return "/" + p.Segments[0].Text
}

// Leaf returns the last word of the path: login for /index.php/login, /login.{format} and /login/{step}. It may be "".
func (p *Pattern) Leaf() string {
	for _, s := range slices.Backward(p.Segments) {
		word := s.Text
		if s.Wild {
			word = s.Before
		}
		if name, _, _ := strings.Cut(word, "."); name != "" {
			return name
		}
	}
	return ""
}

// A Neighborhood finds the routes that are near one pattern.
type Neighborhood struct {
	*Pattern
	ignoreCase yamlfile.Switch
	usual      int // Pattern.usualSegments
}

// Neighborhood prepares the search.
func (p *Pattern) Neighborhood(ignoreCase yamlfile.Switch) Neighborhood {
	return Neighborhood{p, ignoreCase, p.usualSegments()}
}

// NamesPartOfAPI reports whether the pattern has a word after its usual prefix, as /api/admin/ has.
func (n *Neighborhood) NamesPartOfAPI() bool {
	return n.usual < len(n.Segments) && !n.Segments[n.usual].Wild
}

// An alignment pairs the segments of a pattern, after the dropped ones, with those of a path, after the skipped ones.
type alignment struct{ dropped, skipped int }

// AppendNear appends the route of a request that the pattern misses in only one respect: its method, its host or its
// path. kind is "" if the request is not that near.
func (n *Neighborhood) AppendNear(dst []byte, t *Target, words Words) (route []byte, kind evidence.Kind) {
	isTooShort := t.depth < len(n.Segments)-n.usual
	if !t.hasPath || t.depth > len(t.segs) || isTooShort {
		return dst, ""
	}
	var at alignment
	host := ""
	switch hasMethod, hasHost := n.matchMethod(t.Method), n.Host == "" || n.NamesHostOf(t); {
	case hasMethod && hasHost:
		at, kind = n.nearPath(t)
	case n.fitPath(t, n.ignoreCase) == Unmatched:
	case hasHost && n.NamesRoute() && n.mayMeanMethod(t.Method):
		kind = evidence.NearRoutes
	case hasMethod:
		host = PlainHost(t.Host)
		kind = n.nearHost(host)
	}
	hasSecretPrefix := at.skipped > 0 && !t.shows(at.skipped-1, words)
	if kind == "" || hasSecretPrefix {
		return dst, ""
	}
	return n.appendRoute(append(appendMethod(dst, t.Method), host...), t, at, words), kind
}

// mayMeanMethod reports whether the pattern's method may be a mistake for another. Most paths that can be written can
// also be read, and are read far more often. So a GET shows nothing, and neither does anything for a DELETE.
func (n *Neighborhood) mayMeanMethod(method string) bool {
	return (method == "POST" || method == "PUT" || method == "PATCH") && !slices.Contains(n.Methods, "DELETE") && !slices.Contains(n.Methods, "OPTIONS")
}

func (n *Neighborhood) nearHost(host string) evidence.Kind {
	switch {
	case !IsHost(host):
	case evidence.IsSpelledAlike(n.Host, host):
		return evidence.NearRoutes
	case n.hasLiteral():
		return evidence.OtherHosts
	}
	return ""
}

func (n *Neighborhood) nearPath(t *Target) (alignment, evidence.Kind) {
	if !n.hasLiteral() {
		return alignment{}, ""
	}
	if n.isMisspelled(t) || n.isMeantAsPrefix(t) {
		return alignment{}, evidence.NearRoutes
	}
	for dropped := 0; dropped <= n.usual && dropped < len(n.Segments) && !n.Segments[dropped].Wild; dropped++ {
		if dropped > 0 && n.usual == len(n.Segments) { // /v1/ says nothing about /v2/
			break
		}
		for skipped := range maxPrefix + 1 {
			if at := (alignment{dropped, skipped}); n.fits(t, at) {
				return at, n.kindOfPrefix(t, at)
			}
		}
	}
	return alignment{}, ""
}

// fits reports whether the path matches, apart from a final slash, once both have lost their prefixes.
func (n *Neighborhood) fits(t *Target, at alignment) bool {
	deeper := (t.depth - at.skipped) - (len(n.Segments) - at.dropped)
	if deeper < 0 || (deeper > 0 && !n.IsPrefix()) {
		return false
	}
	rest := Pattern{Segments: n.Segments[at.dropped:], End: endExact}
	if n.IsPrefix() {
		rest.End = endRest
	}
	return rest.fitPath(&Target{Method: t.Method, segs: t.segs[at.skipped:], depth: t.depth - at.skipped}, n.ignoreCase) != Unmatched
}

func (n *Neighborhood) kindOfPrefix(t *Target, at alignment) evidence.Kind {
	prefix := t.segs[:at.skipped]
	switch {
	case slices.ContainsFunc(prefix, func(s string) bool { return !isFixed(s) }): // as in /projects/7/exports
		return ""
	case n.isOfOtherVersion(prefix, at.dropped):
		return ""
	case slices.ContainsFunc(prefix, func(s string) bool { return !isUsualPrefix(s) }):
		if at.dropped > 0 || len(prefix) > 1 && !isUsualPrefix(prefix[len(prefix)-1]) { // as in /api/users/search
			return ""
		}
		return evidence.LongerRoutes
	case at.dropped > 0 && t.segs[0] != n.Segments[0].Text:
		return evidence.ShorterRoutes
	}
	return evidence.NearRoutes
}

// isOfOtherVersion reports whether the prefix of a path has another version than the dropped segments of the pattern.
// An API serves /v1/projects beside /v2/projects, and one of them is quiet.
func (n *Neighborhood) isOfOtherVersion(prefix []string, dropped int) bool {
	isOther := func(own segment) bool { return isVersion(own.Text) && !slices.Contains(prefix, own.Text) }
	return slices.ContainsFunc(prefix, isVersion) && slices.ContainsFunc(n.Segments[:dropped], isOther)
}

// isMisspelled reports whether the path differs in the spelling of just one segment.
func (n *Neighborhood) isMisspelled(t *Target) bool {
	if t.depth < len(n.Segments) || (t.depth > len(n.Segments) && !n.IsPrefix()) {
		return false
	}
	slips := 0
	for i := range n.Segments {
		own, seen := &n.Segments[i], t.segs[i]
		if own.Wild || own.Text == seen || (n.ignoreCase != yamlfile.Off && strings.EqualFold(own.Text, seen)) {
			continue
		}
		if !evidence.IsSpelledAlike(own.Text, seen) {
			return false
		}
		slips++
	}
	return slips == 1
}

// isMeantAsPrefix reports whether the path is below a pattern such as /api. GET /items is a route of its own beside
// GET /items/recent, and /items is one beside /items/7.
func (n *Neighborhood) isMeantAsPrefix(t *Target) bool {
	if n.End != endExact || t.depth <= len(n.Segments) {
		return false
	}
	above := Target{Method: t.Method, segs: t.segs[:len(n.Segments)], depth: len(n.Segments)}
	if n.fitPath(&above, n.ignoreCase) == Unmatched {
		return false
	}
	return n.usual == len(n.Segments) || (len(n.Methods) == 0 && isFixed(t.segs[len(n.Segments)]))
}

// appendRoute appends the path with the pattern's wildcards in place of their values, which may be secret. Of what
// follows the pattern, it appends only the segment that an exact pattern has missed.
func (n *Neighborhood) appendRoute(dst []byte, t *Target, at alignment, words Words) []byte {
	for i, segment := range t.segs {
		dst = append(dst, '/')
		switch own := i - at.skipped + at.dropped; {
		case i < at.skipped:
			dst = append(dst, segment...)
		case own < len(n.Segments) && n.Segments[own].Wild:
			dst = append(append(append(dst, '{'), n.Segments[own].Text...), '}')
		case own < len(n.Segments):
			dst = append(dst, segment...)
		case own == len(n.Segments) && !n.IsPrefix():
			dst = t.appendGuessed(dst, i, words)
		default:
			return append(dst, "…"...)
		}
	}
	if t.trailingSlash {
		dst = append(dst, '/')
	}
	return dst
}

// A Vocabulary has the words of some patterns, as a Bloom filter.
type Vocabulary [4]uint64

// Add adds the literal segments of a pattern.
func (v *Vocabulary) Add(p *Pattern) {
	for i := range p.Segments {
		if s := &p.Segments[i]; !s.Wild {
			h := hashOfWord(s.Text)
			v[h/64] |= 1 << (h % 64)
		}
	}
}

// Classify returns a number that is the same for the requests of one route, and mostly differs between routes that have
// different words of the vocabulary. It ignores other segments, because they may be IDs.
func (v *Vocabulary) Classify(t *Target) uint32 {
	class := uint32(hashOfWord(t.Method))
	for _, segment := range t.segs[:min(len(t.segs), 8)] {
		class = class*31 + 1
		if h := hashOfWord(segment); v[h/64]&(1<<(h%64)) != 0 {
			class += uint32(h)
		}
	}
	return class * 0x9e3779b1 >> 16
}

// hashOfWord reads only the ends of a word, because every request pays for it.
func hashOfWord(word string) uint8 {
	if word == "" {
		return 0
	}
	return (word[0]|0x20)*7 + (word[len(word)-1]|0x20)*29 + uint8(len(word))*83
}
