package callers

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Matcher matches one value of a condition.
type Matcher struct {
	text    string
	Pattern caller.Pattern // compiled from text, with or without wildcards
	net     netip.Prefix   // for a network: also matches every address in it
}

// matcher returns the matcher for a value, which must already be lowercased or hashed like its
// attribute.
func (p *Config) matcher(attribute int, v string) Matcher {
	if pattern := caller.ReadPattern(v); pattern != nil {
		return Matcher{text: v, Pattern: pattern}
	}
	m := Matcher{text: v, Pattern: caller.Pattern{[]byte(v)}}
	if a := &p.Attributes[attribute]; a.IsNetwork() {
		n, _ := caller.ParseNetwork(v)
		m.net, _ = n.Addr().Prefix(min(n.Bits(), a.Sizes.Of(n.Addr())))
	}
	return m
}

// A certainty selects how a condition treats an attribute with several values or an unreadable one.
// The application may use any of the values, so the limiter assumes the stricter outcome.
type certainty bool

const (
	Possibly  certainty = false // for limits: one match is enough, and an unreadable value matches
	Certainly certainty = true  // for exemptions: every value must be readable and match
)

// Holds reports whether a condition is true for the request. See IsUntrusted for untrusted headers.
func (l *Lookup) Holds(c *Condition, m *pattern.Pattern, sure certainty) bool {
	if a := &l.Attributes[c.Attribute]; l.IsUntrusted(a) && a.IsExpression() {
		return l.holdsBothWays(c, m, sure)
	}
	if without := c.Absent != c.Not; without != bool(sure) && l.IsUntrusted(&l.Attributes[c.Attribute]) {
		return without
	}
	return l.HoldsAsSent(c, m, sure)
}

// HoldsAsSent is like Holds, but trusts all headers.
func (l *Lookup) HoldsAsSent(c *Condition, m *pattern.Pattern, sure certainty) bool {
	_, _, ok := l.Value(c.Attribute, m)
	switch {
	case ok:
		if items := l.listItems(c.Attribute); items != nil {
			return l.hasItem(c, items) != c.Not
		}
		return (l.hasValue(c, &l.Values[c.Attribute]) || l.hasAsSent(c)) != c.Not
	case !l.IsUnclear(c.Attribute):
		return c.Absent != c.Not
	}
	some, all := false, true
	readable := l.eachSentValue(&l.Attributes[c.Attribute], func(v AttributeValue) {
		holds := l.hasValue(c, &v) != c.Not
		some, all = some || holds, all && holds
	})
	if sure == Certainly {
		return readable && all
	}
	return !readable || some
}

// HoldsOnlyIfUnclear reports whether a condition that holds Possibly does so by a value that the API may read otherwise.
func (l *Lookup) HoldsOnlyIfUnclear(c *Condition, m *pattern.Pattern) bool {
	isRead := l.Values[c.Attribute].State == request.Present
	return !isRead && !l.HoldsAsSent(c, m, Certainly) && l.IsUnclear(c.Attribute)
}

func (l *Lookup) hasValue(c *Condition, v *AttributeValue) bool {
	text, isSecretByDefault := l.Text[v.From:v.to], l.Attributes[c.Attribute].SecretByDefault
	for i := range c.Matchers {
		want := &c.Matchers[i]
		var matches bool
		switch isPlain := isSecretByDefault && !strings.HasPrefix(want.text, caller.HashPrefix); {
		case isPlain && v.raw < v.From:
			matches = want.Pattern.Matches(l.Text[v.raw:v.From])
		case isPlain && v.asIs && len(want.Pattern) == 1: // an operator or a log has only the hash
			matches = l.Hash.Of([]byte(want.text)) == string(text)
		default:
			matches = want.Pattern.Matches(text) || want.net.Contains(l.address)
		}
		if matches {
			return true
		}
	}
	return false
}

func (l *Lookup) AllHold(when []Condition, m *pattern.Pattern, sure certainty) bool {
	return yamlfile.Every(when, func(c *Condition) bool { return l.Holds(c, m, sure) })
}

// Applies returns a pattern that matches the current interpretation of the path and for which the
// conditions hold. If there are no patterns, the conditions alone decide. A respelled path matches Possibly.
func (l *Lookup) Applies(patterns []pattern.Pattern, when []Condition, sure certainty) (*pattern.Pattern, bool) {
	m, fit := l.BestFit(patterns, when, sure)
	if fit == pattern.Respelled && sure == Certainly {
		return nil, false
	}
	return m, fit != pattern.Unmatched
}

// BestFit is like Applies, and returns the first of the patterns that fit best. sure concerns only the conditions.
func (l *Lookup) BestFit(patterns []pattern.Pattern, when []Condition, sure certainty) (best *pattern.Pattern, fit pattern.Fit) {
	if len(patterns) == 0 && l.AllHold(when, nil, sure) {
		if l.Matched.IsRespelled {
			return nil, pattern.Respelled
		}
		return nil, pattern.Exact
	}
	for i := 0; i < len(patterns) && fit != pattern.Exact; i++ {
		m := &patterns[i]
		if own := m.Match(l.Matched, l.IgnoreCase); own > fit && l.AllHold(when, m, sure) {
			best, fit = m, own
		}
	}
	return best, fit
}

// MaxSent is the maximum number of values compared for one attribute. With more, the attribute
// counts as unreadable. Otherwise one body full of values could cost as much CPU as thousands of
// requests.
const MaxSent = 16

// eachSentValue calls f with each normalized value that was sent for an unclear attribute,
// typically a repeated parameter or header. It returns false if a value cannot be read.
func (l *Lookup) eachSentValue(a *Attribute, f func(AttributeValue)) bool {
	readable := true
	some := false
	sent := 0
	for i := range a.Sources {
		s := &a.Sources[i]
		if l.isWithheld(a, s) {
			continue
		}
		apart := l.Each(s, func(read func(dst []byte) ([]byte, bool)) bool {
			sent++
			if sent > MaxSent {
				readable = false
				return false
			}
			v := AttributeValue{From: len(l.Text)}
			end := len(l.Text)
			ok := false
			l.Text, ok = read(l.Text)
			if !ok {
				readable = false
			} else if l.finish(&v, s.Lower, s.Secret); v.State == request.Present {
				some = true
				f(v)
			}
			l.Text = l.Text[:end]
			return true
		})
		// An unclear attribute with a single source implies that this source was sent.
		readable = readable && (apart || (len(a.Sources) > 1 && !l.IsSent(s)))
	}
	return readable && some
}

// A Condition holds if the attribute has one of the values or, with Not, none of them.
type Condition struct {
	Attribute int
	Values    []string // * is a wildcard
	Matchers  []Matcher
	Absent    bool // ~ is one of the values: the attribute is absent
	Not       bool
}

// hasAsSent reports whether a condition matches the Authorization header before its scheme is
// canonicalized. A policy may contain the hash of `token abc`, because that is what a client sends.
func (l *Lookup) hasAsSent(c *Condition) bool {
	if l.Request.Header == nil {
		return false
	}
	s := &l.Attributes[c.Attribute].Sources[l.Values[c.Attribute].source]
	if s.Kind != request.FromHeader || s.Scheme != "" || !request.IsAuthorization(s.Header) {
		return false
	}
	return slices.ContainsFunc(l.Request.Header(s.Header), func(line string) bool {
		v := AttributeValue{From: len(l.Text)}
		defer func(end int) { l.Text = l.Text[:end] }(len(l.Text))
		l.Text = append(l.Text, strings.Trim(line, " \t")...)
		l.finish(&v, s.Lower, s.Secret)
		return l.hasValue(c, &v)
	})
}

// Within reports whether c implies other. It returns false if in doubt.
func (c *Condition) Within(other *Condition) bool {
	if c.Attribute != other.Attribute || c.Not || other.Not || (c.Absent && !other.Absent) {
		return false
	}
	return yamlfile.Every(c.Matchers, func(own *Matcher) bool {
		return slices.ContainsFunc(other.Matchers, func(m Matcher) bool {
			return m.Pattern.Matches([]byte(own.text)) || (own.net.IsValid() && m.net.Bits() <= own.net.Bits() && m.net.Contains(own.net.Addr()))
		})
	})
}

// ExemptionText returns a text such as `GET /healthz`, or `when ip is 203.0.113.0/24`.
func (p *Config) ExemptionText(e *Exemption) string {
	if len(e.Patterns) > 0 {
		return yamlfile.Printable(pattern.Texts(e.Patterns))
	}
	return "when " + p.ConditionsText(e.When)
}

func (p *Config) ConditionsText(list []Condition) string {
	return yamlfile.Join(list, " and ", p.ConditionText)
}

// ConditionText returns a text such as `plan is free or absent`, or `plan is not pro, nor team`.
func (p *Config) ConditionText(c *Condition) string {
	switch a := &p.Attributes[c.Attribute]; {
	case a.Computed:
		return yamlfile.Printable(a.Name)
	case c.Not:
		return a.Name + " is not " + yamlfile.Printable(strings.Join(c.AllValues(), ", nor "))
	default:
		return a.Name + " is " + yamlfile.Printable(strings.Join(c.AllValues(), " or "))
	}
}

// AllValues returns the values for display, including "absent".
func (c *Condition) AllValues() []string {
	if c.Absent {
		return append(slices.Clone(c.Values), "absent")
	}
	return c.Values
}

// A caller can send a value that the application can read but the limiter cannot, such as an email
// address that appears twice in a body, or in a body over MaxBody. The attribute then counts as
// absent. A rule without another key would be skipped, which would allow unlimited login attempts.
// So all such requests share one key with a question mark, such as email=?.
//
// A value that was not sent at all is absent rather than unclear, and the rule is skipped.

// unclearValue stands for an unreadable attribute in a key. It cannot collide with a question mark
// sent by a caller, which is quoted.
var unclearValue = []byte("?")

// IsUnclear reports whether the request sent something for an attribute that has no value. The
// result is cached, because many rules may need it.
func (l *Lookup) IsUnclear(attribute int) bool {
	v, a := &l.Values[attribute], &l.Attributes[attribute]
	if v.sent == request.Unread {
		v.sent = request.Absent
		_, empty := l.Request.Given(a.Name)
		for i := 0; i < len(a.Sources) && !empty && v.sent == request.Absent; i++ {
			if s := &a.Sources[i]; !l.isWithheld(a, s) && (l.isOutOfScope(s) || l.IsSent(s)) {
				v.sent = request.Present
			}
		}
	}
	return v.sent == request.Present
}

// HoldsIfAbsent reports whether the condition holds for a request that lacks its attribute.
func (c *Condition) HoldsIfAbsent() bool { return c.Absent != c.Not }
