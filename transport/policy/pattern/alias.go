package pattern

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// Under the root path /api, an application has one route that is called both /api/login and /login. A policy may use
// either spelling. These are not interpretations, of which only one is true: an exemption or a claim against
// `otherwise` needs just one of them.

// ParseAlias adds the other spelling of the URI that Parse has read.
func (t *Target) ParseAlias(uri string, as Interpretation) {
	t.spelling = 0
	t.alias = &Target{Method: t.Method}
	t.alias.Parse(uri, t.Host, as)
}

// spellings returns the target with the root path and without it. It must have an alias.
func (t *Target) spellings() (long, short *Target) {
	if t.alias.depth > t.depth {
		return t.alias, t
	}
	return t, t.alias
}

// A Spelling is the set of ways in which some patterns write paths.
type Spelling uint8

const (
	withRoot Spelling = 1 << iota
	withoutRoot
)

// SpellingIn returns how patterns write the paths of the target's application. Only a literal first segment tells.
func (t *Target) SpellingIn(patterns []Pattern) (s Spelling) {
	root, ok := t.rootSegment()
	for i := 0; ok && i < len(patterns); i++ {
		switch segments := patterns[i].Segments; {
		case len(segments) == 0 || segments[0].Wild:
		case strings.EqualFold(segments[0].Text, root):
			s |= withRoot
		default:
			s |= withoutRoot
		}
	}
	return s
}

// OnlyWithRoot drops the evidence that paths lack the root path.
func (s Spelling) OnlyWithRoot() Spelling { return s & withRoot }

// SetSpelling says how all patterns of the policy write paths.
func (t *Target) SetSpelling(s Spelling) { t.spelling = s }

// rootSegment returns the first segment of the root path. ok is false unless just one spelling begins with it.
func (t *Target) rootSegment() (root string, ok bool) {
	if t.alias == nil || t.alias.depth == t.depth {
		return "", false
	}
	long, short := t.spellings()
	root = long.segs[0]
	return root, short.depth == 0 || short.segs[0] != root
}

// usualSpelling returns the spelling of all the policy's patterns. If they have none in common, it returns t.
func (t *Target) usualSpelling() *Target {
	long, short := t.spellings()
	switch t.spelling {
	case withRoot:
		return long
	case withoutRoot:
		return short
	}
	return t
}

// spellingOf returns the spelling of a target that the pattern was written for. It looks for one that fits at least so well.
func (p *Pattern) spellingOf(t *Target, ignoreCase yamlfile.Switch, least Fit) *Target {
	long, short := t.spellings()
	fits := func(spelling *Target) bool { return p.fitPath(spelling, ignoreCase) >= least }
	firstLiteral := slices.IndexFunc(p.Segments, func(s segment) bool { return !s.Wild || s.Before+s.After != "" })
	switch {
	case firstLiteral < 0: // /{org}/{repo} does not tell
		return t.usualSpelling()
	case firstLiteral == 0 && fits(long):
		return long
	case fits(t.usualSpelling()): // /{a}/x/ may match both
		return t.usualSpelling()
	case fits(short):
		return short
	}
	return long // /{version}/login
}

// bestSpellingOf returns the spelling of a target that the pattern has matched, whatever the policy's ignore_case.
func (p *Pattern) bestSpellingOf(t *Target) *Target {
	if t.alias == nil {
		return t
	}
	for _, ignoreCase := range [...]yamlfile.Switch{yamlfile.Off, yamlfile.On} {
		if s := p.spellingOf(t, ignoreCase, Exact); p.fitPath(s, ignoreCase) == Exact {
			return s
		}
	}
	return p.spellingOf(t, yamlfile.On, Respelled)
}

// SpellingFor returns the spelling that an expression was written for. It has the root path if the expression names
// that, and lacks it if the expression names only other paths. Otherwise it is that of the policy's patterns.
func (t *Target) SpellingFor(expression string) *Target {
	root, ok := t.rootSegment()
	if !ok {
		return t
	}
	long, short := t.spellings()
	named := firstSegmentsIn(expression)
	switch {
	case slices.Contains(named, root):
		return long
	case len(named) > 0:
		return short
	}
	return t.usualSpelling()
}

// firstSegmentsIn returns the first segment of each path that an expression quotes, such as api for "/api/login"
// or for the regular expression "^/api/.*".
func firstSegmentsIn(expression string) (segments []string) {
	for i := 1; i < len(expression); i++ {
		if expression[i] != '/' || strings.IndexByte(`"'^(|`, expression[i-1]) < 0 {
			continue
		}
		if call := expression[:i-1]; strings.HasSuffix(call, "endsWith(") || strings.HasSuffix(call, "contains(") {
			continue // not the start of a path
		}
		end := i + 1
		for end < len(expression) && yamlfile.IsAlnumOr(expression[end:end+1], "-_.~") {
			end++
		}
		if name := strings.TrimRight(expression[i+1:end], "."); name != "" {
			segments = append(segments, name)
		}
	}
	return segments
}
