package pattern

import (
	"slices"
	"strings"
)

// Frameworks serve a route under other spellings than the one that a pattern names. For /login these are:
//
//	/Login            Express and ASP.NET ignore case
//	/login.json       Rails and Django REST framework accept a format suffix
//	/index.php/login  Laravel and Symfony accept the name of their script
//
// Express, Rails and Laravel also serve /signup for the route /signup/.
//
// Only the application knows whether such a path is the same route. So it gets the limits of the pattern, and
// keeps all that it has as it was sent. A bill marks those hits as assumed, and the response can take them back.

// A Fit says how well a pattern matches a request. A greater one is better.
type Fit uint8

const (
	// Unmatched means that the request is for another route.
	Unmatched Fit = iota
	// Respelled means that some applications take the request for the pattern's route. That adds limits. It never
	// exempts the request, lowers its cost or keeps `otherwise` from applying.
	Respelled
	// Exact means that the request is for the pattern's route.
	Exact
)

// hasFormat reports whether the last segment of a request has a format suffix after its first n bytes. Rails accepts
// any suffix. Static files are only read, so POST /login.js is a login.
func (t *Target) hasFormat(segment string, n int) bool {
	if len(segment) <= n+1 || segment[n] != '.' || isInNumber(segment, n) {
		return false
	}
	isRead := strings.EqualFold(t.Method, "GET") || strings.EqualFold(t.Method, "HEAD")
	return !isRead || t.assetsFit || assetSuffixOf(segment) == ""
}

// isInNumber reports whether a dot stands between two digits. gpt-4.1 is another version, and no format of gpt-4.
func isInNumber(segment string, dot int) bool {
	isDigit := func(c byte) bool { return '0' <= c && c <= '9' }
	return dot > 0 && isDigit(segment[dot-1]) && isDigit(segment[dot+1])
}

// script is the front controller of a PHP application. It need not be the first segment, because the application may
// be in a directory. No slash need follow it either: Symfony and Laravel serve /index.phplogin as /login.
const script = "index.php"

func beginsWithScript(segment string) bool {
	return len(segment) >= len(script) && segment[len("index")] == '.' && strings.EqualFold(segment[:len(script)], script)
}

// HasScript reports whether the path names the script of a PHP application.
func (t *Target) HasScript() bool { return slices.ContainsFunc(t.segs, beginsWithScript) }

// CopyWithoutScript makes t the target that such an application routes. from must have a script.
func (t *Target) CopyWithoutScript(from *Target) {
	t.CopyAs(from, from.Method)
	t.alias, t.lacksScript = nil, true
	at := slices.IndexFunc(t.segs, beginsWithScript)
	if rest := t.segs[at][len(script):]; rest != "" {
		t.segs[at] = rest
		return
	}
	t.segs = slices.Delete(t.segs, at, at+1)
	t.depth--
	t.trailingSlash = t.trailingSlash || at == t.depth // /index.php is /
}

// CopyAs makes t a respelling of another target, with a method of its own. It reuses the buffer of t.
func (t *Target) CopyAs(from *Target, method string) {
	segs := append(t.segs[:0], from.segs...)
	*t = *from
	t.segs, t.Method, t.IsRespelled = segs, method, true
}

// AsSent calls f while the target is respelled only if its path is. The method in a form is no spelling of a route.
func (t *Target) AsSent(f func()) {
	isRespelled := t.IsRespelled
	t.IsRespelled = t.lacksScript
	f()
	t.IsRespelled = isRespelled
}

// LeavesChoice reports whether a caller has chosen a part of the path that the pattern has matched, such as a token.
func (p *Pattern) LeavesChoice(t *Target) bool {
	return p.wildcards() > 0 || (p.IsPrefix() && p.bestSpellingOf(t).depth > len(p.Segments))
}
