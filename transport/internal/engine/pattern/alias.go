package pattern

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// Under the root path /api, an application has one route that is called both /api/login and /login. A policy may use
// either spelling. These are not interpretations, of which only one is true: an exemption or a claim against
// `otherwise` needs just one of them.

// ParseAlias adds the other spelling of the URI that Parse has read.
func (t *Target) ParseAlias(uri string, as Interpretation) {
	t.alias = new(Target)
	t.alias.Parse(uri, t.Host, as)
}

// spellings returns the target with the root path and without it. It must have an alias.
func (t *Target) spellings() (long, short *Target) {
	if t.alias.depth > t.depth {
		return t.alias, t
	}
	return t, t.alias
}

// spellingOf returns the spelling of a target that the pattern was written for.
func (p *Pattern) spellingOf(t *Target, ignoreCase bool) *Target {
	if t.alias == nil {
		return t
	}
	long, short := t.spellings()
	firstLiteral := slices.IndexFunc(p.Segments, func(s segment) bool { return !s.Wild || s.Before+s.After != "" })
	switch {
	case firstLiteral < 0: // /{org}/{repo} does not mean /api/login
		return short
	case firstLiteral == 0 && p.matchPath(long, ignoreCase):
		return long
	case p.matchPath(short, ignoreCase):
		return short
	}
	return long // /{version}/login
}

// SpellingFor returns the spelling that an expression was written for. It has the root path if the expression names
// that, and lacks it if the expression names only other paths.
func (t *Target) SpellingFor(expression string) *Target {
	if t.alias == nil {
		return t
	}
	long, short := t.spellings()
	if long.depth == short.depth {
		return t
	}
	root, named := long.segs[0], firstSegmentsIn(expression)
	repeatsRoot := short.depth > 0 && short.segs[0] == root // so both spellings begin with it
	switch {
	case len(named) == 0 || repeatsRoot:
		return t
	case slices.Contains(named, root):
		return long
	}
	return short
}

// firstSegmentsIn returns the first segment of each path that an expression quotes, such as api for "/api/login"
// or for the regular expression "^/api/.*".
func firstSegmentsIn(expression string) (segments []string) {
	for i := 1; i < len(expression); i++ {
		if expression[i] != '/' || strings.IndexByte(`"'^(|`, expression[i-1]) < 0 {
			continue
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
