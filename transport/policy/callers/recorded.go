package callers

import (
	"fmt"
	"hash/crc32"
	"slices"
	"unicode/utf8"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file records the attributes of a request for an access log, and reads them back in a replay.

// maxRecordedValue is the longest value that is recorded in full because a condition compares it,
// such as a User-Agent. Other values are hashed beyond caller.MaxPart, as in keys.
const maxRecordedValue = 1024

// Record returns the attributes of the request that the Lookup has just planned. It also evaluates
// those that no rule needed, for a replay with other rules, but it never reads the body. See
// IsRecorded for isCounted.
func (l *Lookup) Record(r *request.Request, isCounted func(attribute int) bool) (out request.Recorded) {
	l.Request = r
	l.ReadTargets(r, 0)
	defer l.End()
	for i := range l.Attributes {
		a, v := &l.Attributes[i], &l.Values[i]
		if !l.IsRecorded(i, isCounted) {
			continue
		}
		if v.State == request.Unread {
			if a.Computed || a.DependsOnPath || l.ReadsBody(a.Sources) {
				continue
			}
			l.Value(i, nil)
		}
		if v.State != request.Present && l.wasUnclear(i) {
			out.Unreadable = append(out.Unreadable, a.recordedName())
		} else if v.State == request.Present || a.isDerived() {
			if out.Attributes == nil {
				out.Attributes = map[string]string{}
			}
			out.Attributes[a.recordedName()] = l.recordedValue(a, v)
		}
		if items := l.recordedItems(i); items != nil {
			if out.Lists == nil {
				out.Lists = map[string][]string{}
			}
			out.Lists[a.Name] = items
		}
	}
	if result := l.token.Result; result != jwt.None {
		out.Token = result.String()
	}
	return out
}

// IsRecorded reports whether an access log has an attribute. isCounted reports whether a rule
// counts by it.
func (p *Config) IsRecorded(attribute int, isCounted func(attribute int) bool) bool {
	a := &p.Attributes[attribute]
	if a.IsNetwork() || a.isPathWildcard() { // the log has the address and the path
		return false
	}
	// A mere input of an expression may be anything, such as a password. A replay needs only the
	// result.
	return !a.UsedAsInput || a.Compared || a.Secret || isCounted(attribute)
}

// wasUnclear is like IsUnclear, but does not read the body again.
func (l *Lookup) wasUnclear(attribute int) bool {
	if l.ReadsBody(l.Attributes[attribute].Sources) {
		return l.Values[attribute].IsUnclear()
	}
	return l.IsUnclear(attribute)
}

func (l *Lookup) recordedValue(a *Attribute, v *AttributeValue) string {
	if v.State != request.Present {
		return ""
	}
	text := l.Text[v.From:v.to]
	longest := caller.MaxPart
	if a.Compared {
		longest = maxRecordedValue
	}
	// JSON cannot hold invalid UTF-8, and replacing it would merge different keys.
	if !v.asIs && (len(text) > longest || !utf8.Valid(text)) {
		return l.Hash.Of(text)
	}
	return string(text)
}

// recordedItems returns the items of an attribute as conditions compare them, or nil unless it is a
// claim with a list.
func (l *Lookup) recordedItems(attribute int) (recorded []string) {
	v := &l.Values[attribute]
	if v.State != request.Present {
		return nil
	}
	s := &l.Attributes[attribute].Sources[v.source]
	for _, item := range l.listItems(attribute) {
		l.withValue(item, s.Lower, s.Secret, func(item AttributeValue) {
			if text := l.Text[item.From:item.to]; len(text) > maxRecordedValue || !utf8.Valid(text) {
				recorded = append(recorded, l.Hash.Of(text))
			} else {
				recorded = append(recorded, string(text))
			}
		})
	}
	return recorded
}

// readRecorded sets v to the recorded value of a. It returns false if there is none.
func (l *Lookup) readRecorded(v *AttributeValue, a *Attribute) bool {
	name := a.recordedName()
	if slices.Contains(l.Request.Recorded.Unreadable, name) {
		v.sent = request.Present
		return true
	}
	value, ok := l.Request.Recorded.Attributes[name]
	if !ok {
		return false
	}
	v.From = len(l.Text)
	l.Text = append(l.Text, value...)
	l.finish(v, a.Lower, a.isAlwaysSecret())
	return true
}

// recordedName returns the attribute's name. That of a `when` expression is its text, which may
// contain a secret, so a checksum replaces it.
func (a *Attribute) recordedName() string {
	if a.Computed {
		return fmt.Sprintf("when:%08x", crc32.ChecksumIEEE([]byte(a.Name)))
	}
	return a.Name
}

func (a *Attribute) isPathWildcard() bool {
	return !slices.ContainsFunc(a.Sources, func(s request.Source) bool { return s.Kind != request.FromPath })
}

// isDerived reports whether a replay could compute a value for a although the request had none.
func (a *Attribute) isDerived() bool {
	return slices.ContainsFunc(a.Sources, func(s request.Source) bool {
		return s.Kind == request.FromExpr || s.Kind == request.FromTable
	})
}

// HasPathSecrets reports whether a secret attribute is read from the path.
func (p *Config) HasPathSecrets() bool {
	return slices.ContainsFunc(p.Attributes, func(a Attribute) bool { return a.Secret && a.DependsOnPath })
}

// HasSecretOfWholePath reports whether an expression computes a secret from the path, so that no
// part of the path is known to be safe.
func (p *Config) HasSecretOfWholePath() bool {
	readsPath := func(s request.Source) bool {
		return s.Kind == request.FromRequest && (s.Name == "request.path" || s.Name == expr.URI)
	}
	return slices.ContainsFunc(p.Attributes, func(a Attribute) bool {
		return a.Secret && slices.ContainsFunc(a.LeafSources, readsPath)
	})
}

// HashWildcard returns the hash of a path wildcard's value if a secret attribute reads it, or if its name is that of a
// credential and no attribute reads it.
func (p *Config) HashWildcard(name, value string) (hash string, isSecret bool) {
	for i := range p.Attributes {
		a := &p.Attributes[i]
		for _, s := range a.LeafSources {
			if !a.Secret || s.Kind != request.FromPath || s.Name != name {
				continue
			}
			if caller.IsHashed(value) { // another pattern has matched too
				return value, true
			}
			if s.Lower {
				return p.Hash.Of(request.NormalizeLower([]byte(value))), true
			}
			return p.Hash.Of([]byte(value)), true
		}
	}
	if !caller.IsHashed(value) && !p.ReadsWildcard(name) && caller.IsNamedAsCredential(name) {
		return p.Hash.Of([]byte(value)), true
	}
	return "", false
}

// ReadsWildcard reports whether an attribute reads the path wildcard with a name.
func (p *Config) ReadsWildcard(name string) bool {
	isWildcard := func(s request.Source) bool { return s.Kind == request.FromPath && s.Name == name }
	return slices.ContainsFunc(p.Attributes, func(a Attribute) bool { return slices.ContainsFunc(a.LeafSources, isWildcard) })
}
