package command

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy"
)

// A subject is the caller, or the group of callers, that an operator names. All handlers get it
// from resolve.
type subject struct {
	text string // as the operator has written it
	policy.Named
	reached  []usage.Entry // these callers' usage in the last minute, busiest first
	programs []adminapi.Program
	// sent are the limits that the checks of any key have carried. hasAllSent is false if a member
	// has not reported its own.
	sent       []transport.Limit
	hasAllSent bool
	// hasDirectChecks reports that any key has recently had a direct check.
	hasDirectChecks bool
	// ofPolicy reports that Keys are attributes of a policy, and not inline keys of checks.
	ofPolicy bool
	// readings are the callers that the text stands for, of which the subject is the union. A reading has none.
	readings []subject
	// place is where a reading's keys occur.
	place place
	// mayBeSecret says that the text is a bare value that must not be stored or logged.
	mayBeSecret bool
	// similar is a known caller whose key differs only in case, or "".
	similar string
	// spared are the attributes that could have a bare value, but that a change leaves out.
	spared []string
}

// records returns a record of a kind for each of the subject's keys.
func (s *subject) records(kind string) (list []overrides.Record) {
	for _, key := range s.Keys {
		// An IPv6 caller is a network, and a check may name one address in it.
		list = append(list, overrides.Record{
			Kind:  kind,
			Key:   key,
			Group: s.Group || (strings.HasPrefix(key, "ip=") && strings.Contains(key, "/")),
		})
	}
	return list
}

// typedKey returns the operator's text with its attribute. With a secret in plain text, a table finds its row
// however it lists it.
func (s *subject) typedKey() string {
	if s.Attribute != "" {
		return s.Attribute + "=" + s.text
	}
	return s.text
}

// callers returns the callers of the last minute. Doors and programs may name one caller in several
// ways.
func (s *subject) callers() (keys []string) {
	for i := range s.reached {
		key := s.reached[i].Key
		if at, ok := caller.Address([]byte(key)); ok {
			at, _ = at.Addr().Prefix(min(at.Bits(), 64)) // one caller has a whole /64
			key = "ip=" + at.String()
			if at.Addr().Is4() {
				key = "ip=" + at.Addr().String()
			}
		} else if !s.Group {
			key = s.Keys[0]
		}
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

func severalAttributes(text string, list []subject) error {
	may := firstDistinct(list, func(s subject) string {
		if s.Attribute == "" {
			return ""
		}
		return s.Keys[0]
	})
	message := fmt.Sprintf("%q is ambiguous: specify %s", text, strings.Join(may, " or "))
	if list[0].hasLimitsInCode() {
		message += "; for limits in code, specify " + readingInCode(text).Keys[0]
	}
	if list[0].hasDirectChecks {
		message += "; for direct checks, add --direct"
	}
	return ambiguous(message)
}

// ambiguous is the error of a value that several attributes can have.
type ambiguous string

func (a ambiguous) Error() string { return string(a) }

func isQuoted(text string) bool {
	_, _, quoted := caller.Unquote(text[strings.IndexByte(text, '=')+1:])
	return quoted
}

// spellings returns records that match the subject's keys in a usage report.
func (s *subject) spellings() []overrides.Record {
	records := s.records(overrides.Block)
	for _, key := range s.PlainKeys {
		records = append(records, overrides.Record{Kind: overrides.Block, Key: key, Group: s.Group})
	}
	return records
}

// validateSubject returns an error if no caller can match the subject. known means that a policy
// has parsed its attributes.
func (st *State) validateSubject(s *subject, u *adminapi.Usage, known bool) error {
	if len(s.reached) > 0 {
		return nil
	}
	if meant := st.withCommas(s.text); known && meant != s.text {
		return fmt.Errorf("%s: separate attributes with commas; use %s", s.text, meant)
	}
	if known && !s.Group {
		value, ofAddress := strings.CutPrefix(s.Keys[0], "ip=")
		if _, is := caller.Address([]byte(s.Keys[0])); ofAddress && !is {
			return invalidAddress(s.Keys[0], value)
		}
		if strings.Contains(s.text, "*") && !isQuoted(s.text) {
			return fmt.Errorf("%s: wildcards cannot match a secret attribute, because only its hash is compared: "+
				"specify the full value", s.text)
		}
	}
	if len(s.Own) > 0 || st.ruleCount() == 0 || s.hasReading(inCode) {
		return nil
	}
	if !known {
		if meant := policy.Misspelt(st.Policies, s.text); meant != "" && !st.hasKeysLike(s.text) {
			return fmt.Errorf("%s; did you mean %s?", s.noRule("", ""), meant)
		}
	}
	if !hasInlineKeys(u) {
		return uncounted(s.noRule("", ""))
	}
	return nil
}

// uncounted is the error of a subject by which no rule counts.
type uncounted string

func (u uncounted) Error() string { return string(u) }

// notComma matches what people write instead of the comma between two attributes.
var notComma = regexp.MustCompile(`(?i)(?:\s+and\s+|[\s;&+|]+)([\w.-]+=)`)

// withCommas returns a text such as `user=42 ip=203.0.113.9` with commas between its attributes. In
// quotes, all of it is a value.
func (st *State) withCommas(text string) string {
	if isQuoted(text) {
		return text
	}
	return notComma.ReplaceAllStringFunc(text, func(part string) string {
		name := notComma.FindStringSubmatch(part)[1]
		if len(st.Callers(name+"1")) == 0 {
			return part // no attribute has this name
		}
		return "," + name
	})
}

// invalidAddress returns the error for an invalid IP address, with a correction if there is one.
func invalidAddress(text, value string) error {
	if plain, _, quoted := caller.Unquote(value); quoted {
		value = plain
	}
	repair := ""
	if network, _ := caller.NearNetwork(value); network != "" {
		repair = "; use ip=" + network
		if strings.Contains(value, "-") && strings.Contains(network, "/") {
			repair += ", which covers the whole range"
		}
	} else if m := caller.FindForeignSyntax(value); m != nil && len(m.Values) > 1 {
		repair = "; specify each address separately: ip=" + strings.Join(m.Values, ", ip=")
	}
	return fmt.Errorf("%s is not a valid IP address or network%s", text, repair)
}

// mergeSubjects combines subjects into one.
func mergeSubjects(list []subject) (s subject) {
	s = list[0]
	s.readings = list
	for _, other := range list[1:] {
		s.Keys = slices.Concat(s.Keys, other.Keys)
		s.Own, s.Possible = slices.Concat(s.Own, other.Own), slices.Concat(s.Possible, other.Possible)
		s.Others = slices.Concat(s.Others, withoutChecks(other.Others, s.Others)) // each reading has everyone
		s.Derived, s.Terms = slices.Concat(s.Derived, other.Derived), slices.Concat(s.Terms, other.Terms)
		s.PlainKeys = slices.Concat(s.PlainKeys, other.PlainKeys)
		s.reached, s.Group = slices.Concat(s.reached, other.reached), s.Group || other.Group
		s.BlockedBy = cmp.Or(s.BlockedBy, other.BlockedBy)
	}
	return s
}

// withoutChecks returns the peeks whose counters are not among those of known.
func withoutChecks(peeks, known []transport.Check) []transport.Check {
	return slices.DeleteFunc(slices.Clone(peeks), func(c transport.Check) bool {
		return slices.ContainsFunc(known, func(k transport.Check) bool { return isSameCounter(&c, &k) })
	})
}

// hasInlineKeys reports whether checks have come with their own keys and limits.
func hasInlineKeys(u *adminapi.Usage) bool {
	return slices.ContainsFunc(u.SentLimits, func(l transport.Limit) bool { return overrides.IsDirect(&l) }) ||
		slices.ContainsFunc(u.Rules, func(r usage.RuleTotal) bool { return r.Policy == "" })
}

// hasKeysLike reports whether checks of the last minute had keys with the same attribute.
func (st *State) hasKeysLike(text string) bool {
	name, _, _ := strings.Cut(text, "=")
	return len(st.Usage([]overrides.Record{{Key: strings.TrimSpace(name) + "=*", Group: true}}).Entries) > 0
}

// keepBusiest reduces a group to its busiest callers.
func (s *subject) keepBusiest(callers int) {
	kept := map[string]bool{}
	s.reached = slices.DeleteFunc(s.reached, func(e usage.Entry) bool {
		if len(kept) < callers {
			kept[e.Key] = true
		}
		return !kept[e.Key]
	})
}

// isUncounted reports whether the subject is an attribute by which no rule counts. A block of it
// denies requests that are counted by something else, so the affected callers are unknown.
func (s *subject) isUncounted() bool {
	hasValue := !strings.HasSuffix(s.Keys[0], "=")
	return hasValue && (s.ofPolicy || strings.HasPrefix(s.Keys[0], "ip=")) && len(s.Own) == 0 && len(s.reached) == 0
}
