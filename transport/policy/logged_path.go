package policy

import (
	"net/url"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// This file keeps the secrets in a path out of access logs and traces. A hash stands for each, so that a replay of the
// log can still tell callers apart.

// PathForLog returns an escaped path, with a hash in place of each secret that the policy finds in it, and of each
// segment that looks like a token.
func (p *Policy) PathForLog(path string) string {
	return pattern.ReplaceTokens(p.hashWildcards(path), func(token string) string {
		value, err := url.PathUnescape(token)
		if err != nil {
			value = token
		}
		if strings.Contains(value, caller.HashPrefix) || p.needsForReplay(path, value) {
			return token
		}
		return p.identity.Hash.Of([]byte(value))
	})
}

// hashWildcards hashes the wildcards that a secret attribute reads, and those with a name such as {token}.
func (p *Policy) hashWildcards(path string) string {
	id := &p.identity
	if !p.hasTokenWildcard && !id.HasPathSecrets() {
		return path
	}
	if id.HasSecretOfWholePath() {
		return "/" + id.Hash.Of([]byte(path))
	}
	var target pattern.Target
	for _, as := range [...]pattern.Interpretation{pattern.Standard, pattern.Lenient, pattern.Unresolved} {
		target.Parse(path, "", as)
		for _, m := range p.patterns {
			if redacted, ok := m.Redact(&target, id.IgnoreCase, id.HashWildcard); ok {
				path = redacted
				target.Parse(path, "", as)
			}
		}
	}
	return path
}

// needsForReplay reports whether a pattern writes a segment of the path out, or an attribute reads it. Neither would
// find the hash.
func (p *Policy) needsForReplay(path, segment string) (isNeeded bool) {
	var target pattern.Target
	target.Parse(path, "", pattern.Standard)
	visit := func(name, value string) (string, bool) {
		isNeeded = isNeeded || (strings.HasPrefix(value, segment) && p.identity.ReadsWildcard(name))
		return "", false
	}
	for _, m := range p.patterns {
		m.Redact(&target, p.identity.IgnoreCase, visit)
		isNeeded = isNeeded || m.HasLiteral(segment)
	}
	return isNeeded
}

// compileLoggedPaths collects the patterns of rules and exemptions.
func (p *Policy) compileLoggedPaths() {
	add := func(patterns []pattern.Pattern) {
		for i := range patterns {
			p.patterns = append(p.patterns, &patterns[i])
		}
	}
	exemptions := slices.Clone(p.exempt)
	for _, r := range p.rules {
		add(r.Patterns)
		exemptions = append(exemptions, r.Exempt...)
	}
	for _, e := range exemptions {
		add(e.Patterns)
	}
	p.hasTokenWildcard = slices.ContainsFunc(p.patterns, func(m *pattern.Pattern) bool { return m.HasWildcardNamed(caller.IsNamedAsCredential) })
}
