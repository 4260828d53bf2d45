package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// This file decides whom an operator's text can mean. That follows from the text and the policies alone.
// The recent traffic only orders the result, and lets a command refuse a likely mistake. See also candidates.go and
// unlisted.go.

// A place is where a key occurs.
type place int

const (
	// anywhere is for a text that is a whole key, such as user=42.
	anywhere place = iota
	// The bare value 42 is user=42 in a policy, 42 in direct checks, and key=42 in limits in code.
	inPolicy
	inDirectChecks
	inCode
)

func (s *subject) hasReading(p place) bool {
	return s.place == p || slices.ContainsFunc(s.readings, func(r subject) bool { return r.place == p })
}

// readingsOf returns the callers that a text stands for.
func (st *State) readingsOf(text string) (list []subject) {
	named := st.Callers(text)
	if listed := slices.DeleteFunc(slices.Clone(named), func(n policy.Named) bool { return !n.Listed }); len(listed) == 1 {
		named = listed
	}
	verbatim := subject{text: text, Named: policy.Named{Keys: []string{text}, Group: hasWildcard(text)}}
	switch {
	case len(named) == 1 && (named[0].Attribute == "" || named[0].Listed):
		return []subject{{text: text, Named: named[0], ofPolicy: true}}
	case strings.HasPrefix(text, codekey.Prefix) && policy.HasAttribute(text):
		verbatim.place = inDirectChecks
		return []subject{readingInCode(text), verbatim}
	case policy.HasAttribute(text), text == "everyone" && len(named) == 0:
		return []subject{verbatim}
	}
	isInTable := slices.ContainsFunc(named, func(n policy.Named) bool { return st.listedKey(n.Keys[0]) == n.Keys[0] })
	for _, n := range named {
		isRuledOut := (n.Unlisted && len(named) > 1) || (n.Secret && (verbatim.Group || isInTable))
		if !isRuledOut {
			list = append(list, subject{text: text, Named: n, ofPolicy: true, place: inPolicy})
		}
	}
	verbatim.place = inDirectChecks
	return append(list, verbatim, readingInCode(text))
}

func readingInCode(text string) subject {
	named := policy.Named{Keys: []string{codekey.Of(valueInCode(text))}, Group: hasWildcard(text)}
	if named.Group {
		named.Keys[0] = string(caller.AppendMember([]byte(codekey.Prefix), "", valueInCode(text)))
	}
	return subject{text: text, Named: named, place: inCode}
}

// valueInCode returns Ann Lee for that text, for key=Ann Lee and for key="Ann Lee".
func valueInCode(text string) string {
	value := strings.TrimPrefix(text, codekey.Prefix)
	if plain, rest, ok := caller.Unquote(value); ok && rest == "" {
		return plain
	}
	return value
}

func hasWildcard(text string) bool { return strings.Contains(text, "*") && !isQuoted(text) }

// listedKey returns a key as a table spells it, or "".
func (st *State) listedKey(key string) (listed string) {
	for _, p := range st.Policies {
		if listed != key {
			listed = cmp.Or(inspect.ListedKey(p, key, st.Now()), listed)
		}
	}
	return listed
}

// resolveSubject finds the callers that a text can name. An error says why it names nobody. A command uses resolve.
func (st *State) resolveSubject(text string) (subject, error) {
	text = withoutRule([]byte(strings.TrimSpace(text)))
	readings := st.readingsOf(text)
	u := st.addUsage(readings)
	slices.SortStableFunc(readings, func(a, b subject) int { return cmp.Compare(a.rank(), b.rank()) })
	s := mergeSubjects(readings)
	st.findPrefixedLimits(&s)
	isKnownInClear := len(s.reached) > 0 && !s.Secret
	s.mayBeSecret = !isKnownInClear && !strings.HasPrefix(text, "sha256:") &&
		slices.ContainsFunc(readings, func(r subject) bool { return r.place == inPolicy && r.Secret })
	s.mayBeSecret = s.mayBeSecret || slices.ContainsFunc(readings, isCountedByHash)

	attributes := s.attributes()
	isKnown := s.ofPolicy && s.place == anywhere
	network, isNearAddress := caller.NearNetwork(text)
	switch {
	case isKnown || !isNearAddress || len(s.reached) > 0:
	case len(attributes) > 0:
		return s, fmt.Errorf("%w. If this is a caller's name, use %s", invalidAddress(text, text), s.Keys[0])
	case network != "" || !s.hasDirectChecks:
		return s, invalidAddress(text, text)
	}
	return s, cmp.Or(st.checkCase(&s), st.validateSubject(&s, &u, isKnown))
}

// isCountedByHash reports whether a program has recently taken the value of a reading for a credential.
func isCountedByHash(r subject) bool {
	hashed := codekey.OfSecret(r.Keys[0])
	return r.place == inCode && hashed != r.Keys[0] && len(r.reached) > 0 &&
		!slices.ContainsFunc(r.reached, func(e usage.Entry) bool { return e.Key != hashed })
}

// rank orders readings for display. One with traffic comes first, and then one that hides a secret.
func (s *subject) rank() (rank int) {
	if len(s.reached) == 0 {
		rank += 2
	}
	if !s.Secret {
		rank++
	}
	return rank
}

// attributes returns the readings of a bare value under the policies.
func (s *subject) attributes() []subject {
	return slices.DeleteFunc(slices.Clone(s.readings), func(r subject) bool { return r.place != inPolicy })
}

func withTraffic(readings []subject) []subject {
	return slices.DeleteFunc(slices.Clone(readings), func(r subject) bool { return len(r.reached) == 0 })
}

// addUsage gives each reading its usage in the last minute.
func (st *State) addUsage(readings []subject) adminapi.Usage {
	var wanted []overrides.Record
	for i := range readings {
		r := &readings[i]
		wanted = append(wanted, r.usageKeys()...)
		if key := r.keyInStore(codekey.MinStoreBits); key != "" {
			wanted = append(wanted, overrides.Record{Key: key, Group: strings.HasPrefix(key, "ip=")})
		}
		if lower := strings.ToLower(r.Keys[0]); lower != r.Keys[0] {
			wanted = append(wanted, overrides.Record{Key: lower})
		}
	}
	u := st.Usage(wanted)
	isTaken := make([]bool, len(u.Entries)) // two readings can have the same key
	similar := ""
	for i := range readings {
		r := &readings[i]
		applies := overrides.Applies(r.usageKeys())
		for j, e := range u.Entries {
			switch {
			case isTaken[j]:
			case applies(e.Key), e.Policy == codekey.Policy && r.isCountedAs(e.Rule.Rule, e.Key):
				r.reached = append(r.reached, e)
				isTaken[j] = true
			case strings.EqualFold(e.Key, r.Keys[0]):
				similar = e.Key
			}
		}
	}
	programs := variantsFor(readings, u.Programs)
	for i := range readings {
		r := &readings[i]
		r.programs, r.sent, r.hasAllSent = programs, u.SentLimits, u.HasAllSentLimits
		r.hasDirectChecks = hasInlineKeys(&u)
		r.similar = similar
	}
	return u
}

// usageKeys adds the text to the spellings of a reading, because a program may send a secret in plain text.
func (s *subject) usageKeys() []overrides.Record {
	if s.place == inCode && !s.Group {
		return append(s.spellings(), overrides.Record{Key: codekey.OfSecret(s.Keys[0])})
	}
	if s.place != anywhere || s.text == s.Keys[0] {
		return s.spellings()
	}
	return append(s.spellings(), overrides.Record{Key: s.text})
}

// concealed returns a key with a hash in place of its value. Checks find a record under either.
func (st *State) concealed(key string) string {
	if strings.HasPrefix(key, codekey.Prefix) && len(st.Store.OfKey(caller.Conceal(key, st.Hash))) == 0 {
		return codekey.OfSecret(key)
	}
	if policy.HasAttribute(key) {
		return caller.Conceal(key, st.Hash)
	}
	return st.Hash(key)
}

// keyToStore returns the spelling of a key for records and the log. A caller that has records keeps their
// spelling, so that a change replaces them.
func (st *State) keyToStore(s *subject, key string) string {
	if s.Group || len(st.Store.OfKey(key)) > 0 {
		return key
	}
	if hidden := st.concealed(key); s.mayBeSecret || len(st.Store.OfKey(hidden)) > 0 {
		return hidden
	}
	return key
}
