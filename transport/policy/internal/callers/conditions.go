package callers

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
	"github.com/stint-limiter/stint/transport/policy/internal/request"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
)

type Matcher struct {
	text    string
	Pattern caller.Pattern // of the text, which may have no star
	net     netip.Prefix   // of a network: every address in it matches, too
}

// matcher returns the matcher for a value. The value is in lower case or hashed already, as its
// attribute needs.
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

// A certainty says what holds if an attribute has several values, or one that cannot be read. The
// application may use any of them.
type certainty bool

const (
	Possibly  certainty = false // for what limits: one value is enough, and one that cannot be read may be any
	Certainly certainty = true  // for what frees from a limit: every value must do, and all must be readable
)

func (l *Lookup) Holds(c *Condition, m *pattern.Pattern, sure certainty) bool {
	if a := &l.Attributes[c.Attribute]; l.IsClaim(a) && a.IsExpression() {
		return l.holdsBothWays(c, m, sure)
	}
	if without := c.Absent != c.Not; without != bool(sure) && l.IsClaim(&l.Attributes[c.Attribute]) {
		return without
	}
	return l.HoldsAsSent(c, m, sure)
}

// HoldsAsSent is Holds for a caller whose headers are believed.
func (l *Lookup) HoldsAsSent(c *Condition, m *pattern.Pattern, sure certainty) bool {
	text, _, ok := l.Value(c.Attribute, m)
	switch {
	case ok:
		return (l.hasValue(c, text) || l.hasAsSent(c)) != c.Not
	case !l.IsUnclear(c.Attribute):
		return c.Absent != c.Not
	}
	some, all := false, true
	readable := l.eachSentValue(&l.Attributes[c.Attribute], func(text []byte) {
		holds := l.hasValue(c, text) != c.Not
		some, all = some || holds, all && holds
	})
	if sure == Certainly {
		return readable && all
	}
	return !readable || some
}

func (l *Lookup) hasValue(c *Condition, text []byte) bool {
	return !yamlfile.Every(c.Matchers, func(want *Matcher) bool { return !want.Pattern.Fits(text) && !want.net.Contains(l.address) })
}

func (l *Lookup) AllHold(when []Condition, m *pattern.Pattern, sure certainty) bool {
	return yamlfile.Every(when, func(c *Condition) bool { return l.Holds(c, m, sure) })
}

// Applies reports whether patterns and conditions hold for the present reading of the path, and
// which of the patterns does. Without any, conditions decide.
func (l *Lookup) Applies(patterns []pattern.Pattern, when []Condition, sure certainty) (*pattern.Pattern, bool) {
	if len(patterns) == 0 {
		return nil, l.AllHold(when, nil, sure)
	}
	for i := range patterns {
		if m := &patterns[i]; m.Match(l.Matched, l.IgnoreCase) && l.AllHold(when, m, sure) {
			return m, true
		}
	}
	return nil, false
}

// MaxSent is how many values of one attribute are compared. If a request has more, they count as
// unreadable. Otherwise a body full of them would take as long as thousands of requests.
const MaxSent = 16

// eachSentValue calls f with each value that was sent for an attribute, in the form in which conditions
// have it. It returns false if a value cannot be read. It is for attributes that are unclear:
// mostly a parameter or a header is there twice.
func (l *Lookup) eachSentValue(a *Attribute, f func(text []byte)) bool {
	readable := true
	some := false
	sent := 0
	for i := range a.Sources {
		s := &a.Sources[i]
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
				f(l.Text[v.From:])
			}
			l.Text = l.Text[:end]
			return true
		})
		// if there is no other source, this one was sent
		readable = readable && (apart || (len(a.Sources) > 1 && !l.IsSent(s)))
	}
	return readable && some
}

// A Condition holds if the attribute has one of the values, and with not if it has none of them.
type Condition struct {
	Attribute int
	Values    []string // a star stands for any text
	Matchers  []Matcher
	Absent    bool // ~ is one of the values: the attribute is absent
	Not       bool
}

// hasAsSent reports whether a condition has a whole Authorization header in the spelling of this
// client. A file may have the hash of `token abc`, because a client sends that.
func (l *Lookup) hasAsSent(c *Condition) bool {
	if l.Request.Header == nil {
		return false
	}
	s := &l.Attributes[c.Attribute].Sources[l.Values[c.Attribute].source]
	return s.Kind == request.FromHeader && s.Scheme == "" && request.IsAuthorization(s.Header) && slices.ContainsFunc(l.Request.Header(s.Header), func(line string) bool {
		v := AttributeValue{From: len(l.Text)}
		defer func(end int) { l.Text = l.Text[:end] }(len(l.Text))
		l.Text = append(l.Text, strings.Trim(line, " \t")...)
		l.finish(&v, s.Lower, s.Secret)
		return l.hasValue(c, l.Text[v.From:])
	})
}

// Within reports whether c holds only where other does. If it is not sure, it returns false.
func (c *Condition) Within(other *Condition) bool {
	if c.Attribute != other.Attribute || c.Not || other.Not || (c.Absent && !other.Absent) {
		return false
	}
	return yamlfile.Every(c.Matchers, func(own *Matcher) bool {
		return slices.ContainsFunc(other.Matchers, func(m Matcher) bool {
			return m.Pattern.Fits([]byte(own.text)) || (own.net.IsValid() && m.net.Bits() <= own.net.Bits() && m.net.Contains(own.net.Addr()))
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

// AllValues returns the values in words.
func (c *Condition) AllValues() []string {
	if c.Absent {
		return append(slices.Clone(c.Values), "absent")
	}
	return c.Values
}

// At the edge, callers can invent a header that only a gateway may set, such as X-Plan. It is a
// claim if no trusted proxy has sent it. The law: a request with a claim never gets more than it
// would get without that header. So the request counts in both ways:
//
//   - A condition that limits holds if it holds with the claim or without it. One that frees must
//     hold both ways (Holds).
//   - `match: otherwise` also applies if the other rules match only because of a claim, or of a
//     value that cannot be read (Policy.Plan).
//   - The cost is the larger one of both (cost.HitsOf).
//   - A rule that counts by a claim also counts by its next key without one (Plan.apply).
//
// A file without trusted_proxies does not say who stands in front, so its keys and overrides still
// believe the header. Otherwise all customers behind a gateway would share one limit.

func (l *Lookup) IsClaim(a *Attribute) bool {
	return l.Request.Edge && a.SetByGateway && !l.ClientIP.Trusts(caller.PlainAddr(l.Request.Peer), 1)
}

func (l *Lookup) KeyHasClaim(parts ...int) bool {
	return l.Request.Edge && l.ClientIP.Configured && !yamlfile.Every(parts, func(a *int) bool { return !l.IsClaim(&l.Attributes[*a]) })
}

// A caller can send a value that the limiter cannot read, but that the application may read: an
// e-mail address twice in one body, or in a body over MaxBody. The attribute then counts as absent.
// If a rule has no other key, it would be skipped, and its limit would be no limit: a login could
// be tried without end. So all such requests count together under a key with a question mark, such
// as email=?.
//
// What was not sent at all is absent and not unclear, and the rule is skipped.

// unclearValue is the value of an attribute that cannot be read. A question mark that a caller
// sends has quotes in a key.
var unclearValue = []byte("?")

// IsUnclear reports whether a request has something for an attribute that has no value. It looks
// once: many rules may ask.
func (l *Lookup) IsUnclear(attribute int) bool {
	v, a := &l.Values[attribute], &l.Attributes[attribute]
	if v.sent == request.Unread {
		v.sent = request.Absent
		_, empty := l.Request.Given(a.Name)
		if !empty && slices.ContainsFunc(a.Sources, func(s request.Source) bool { return l.isOutOfScope(&s) || l.IsSent(&s) }) {
			v.sent = request.Present
		}
	}
	return v.sent == request.Present
}
