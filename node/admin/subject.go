package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/private/caller"
)

// A subject is the caller, or the group of callers, that an operator names. All handlers get it
// from resolveSubject.
type subject struct {
	text string // as the operator has written it
	policy.Named
	reached  []usage.Entry // these callers' usage in the last minute, busiest first
	programs []Program
	// sent are the limits that the checks of any key have carried. hasAllSent is false if a member
	// has not reported its own.
	sent       []transport.Limit
	hasAllSent bool
	// hasDirectChecks reports that any key has had a direct check since the nodes started.
	hasDirectChecks bool
	// direct are the limits of this caller's direct checks. Only an override looks them up.
	direct []transport.Limit
	// ofPolicy reports that Keys are attributes of a policy, and not inline keys of checks.
	ofPolicy bool
	// unconfirmed is the one of Keys that is only the operator's text, and may be a secret.
	unconfirmed string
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

// recordsToStore is like records, but has a hash in place of a key that may be a secret.
func (a *api) recordsToStore(s *subject, kind string) []overrides.Record {
	records := s.records(kind)
	for i := range records {
		records[i].Key = a.keyToStore(s, records[i].Key)
	}
	return records
}

func (a *api) keyToStore(s *subject, key string) string {
	if key == s.unconfirmed {
		return a.Hash(key)
	}
	return key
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
		} else if (key == s.text || slices.Contains(s.PlainKeys, key)) && !s.Group {
			key = s.Keys[0]
		}
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

// resolveSubject finds the callers that a text names. An error says why it matches nobody, or that
// it is ambiguous. The subject then includes all candidates.
func (a *api) resolveSubject(ctx context.Context, text string) (s subject, err error) {
	text = withoutRule([]byte(strings.TrimSpace(text)))
	list := a.Callers(text)
	if listed := slices.DeleteFunc(slices.Clone(list), func(n policy.Named) bool { return !n.Listed }); len(listed) == 1 {
		list = listed
	}
	if len(list) == 1 && (list[0].Attribute == "" || list[0].Listed) {
		found, u := a.candidates(ctx, text, list)
		found[0].ofPolicy = true
		return found[0], a.validateSubject(ctx, &found[0], &u, true)
	}
	// It may be the value of an attribute, or an inline key.
	list = append(list, policy.Named{Keys: []string{text}, Group: strings.Contains(text, "*") && !isQuoted(text)})
	found, u := a.candidates(ctx, text, list)
	seen := slices.DeleteFunc(slices.Clone(found), func(f subject) bool { return len(f.reached) == 0 })
	if possible := slices.DeleteFunc(slices.Clone(found), func(f subject) bool { return f.Unlisted }); len(possible) > 1 {
		found = possible
	}
	literal := &found[len(found)-1]
	secrets := slices.DeleteFunc(slices.Clone(found), func(f subject) bool { return !f.Secret })
	if len(secrets) > 0 && !literal.Group {
		literal.unconfirmed = text
	}
	network, near := caller.NearNetwork(text)
	switch {
	case len(seen) > 1 && seen[1].Attribute != "":
		return mergeSubjects(seen), severalAttributes(text, seen)
	case len(seen) > 0:
		return mergeSubjects(seen), nil
	case near && len(found) > 1:
		return mergeSubjects(found), fmt.Errorf("%w. If this is a caller's name, use %s",
			invalidAddress(text, text), found[0].Keys[0])
	case near && (network != "" || !hasInlineKeys(&u)):
		return *literal, invalidAddress(text, text)
	case len(found) == 1:
		s = *literal
	case len(found) == 2 && hasInlineKeys(&u):
		s = mergeSubjects(found)
	case len(found) == 2:
		s = found[0]
	case hasInlineKeys(&u):
		s = mergeSubjects(append([]subject{*literal}, secrets...))
		for _, f := range found[:len(found)-1] {
			if !f.Secret {
				s.Others, s.Terms = append(s.Others, f.Own...), append(s.Terms, f.Terms...)
			}
		}
	default:
		return mergeSubjects(found), severalAttributes(text, found)
	}
	return s, a.validateSubject(ctx, &s, &u, false)
}

func severalAttributes(text string, list []subject) error {
	may := firstDistinct(list, func(s subject) string {
		if s.Attribute == "" {
			return ""
		}
		return s.Keys[0]
	})
	return ambiguous(fmt.Sprintf("%q is ambiguous: specify %s", text, strings.Join(may, " or ")))
}

// ambiguous is the error of a value that several attributes can have.
type ambiguous string

func (a ambiguous) Error() string { return string(a) }

func isQuoted(text string) bool {
	_, _, quoted := caller.Unquote(text[strings.IndexByte(text, '=')+1:])
	return quoted
}

// candidates returns the subjects that a text may name, with their usage in the last minute.
func (a *api) candidates(ctx context.Context, text string, list []policy.Named) (found []subject, u Usage) {
	var all []overrides.Record
	for _, n := range list {
		f := subject{text: text, Named: n, ofPolicy: n.Attribute != ""}
		found, all = append(found, f), append(all, f.spellings()...)
	}
	var asWritten []overrides.Record
	if len(list) == 1 && text != list[0].Keys[0] {
		asWritten = []overrides.Record{{Key: text}} // a program may send a secret in plain text
	}
	u = a.Usage(ctx, append(all, asWritten...))
	for i := range found {
		f := &found[i]
		f.programs = u.Programs
		f.sent = u.SentLimits
		f.hasAllSent = u.HasAllSentLimits
		f.hasDirectChecks = hasInlineKeys(&u)
		applies := overrides.Applies(append(f.spellings(), asWritten...))
		for _, e := range u.Entries {
			if applies(e.Key) {
				f.reached = append(f.reached, e)
			}
		}
	}
	return found, u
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
func (a *api) validateSubject(ctx context.Context, s *subject, u *Usage, known bool) error {
	if len(s.reached) > 0 {
		return nil
	}
	if meant := a.withCommas(s.text); known && meant != s.text {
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
	if len(s.Own) > 0 || len(a.Rules()) == 0 {
		return nil
	}
	if !known {
		if meant := a.Misspelt(s.text); meant != "" && !a.hasKeysLike(ctx, s.text) {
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
func (a *api) withCommas(text string) string {
	if isQuoted(text) {
		return text
	}
	return notComma.ReplaceAllStringFunc(text, func(part string) string {
		name := notComma.FindStringSubmatch(part)[1]
		if len(a.Callers(name+"1")) == 0 {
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
	for _, other := range list[1:] {
		s.Keys = slices.Concat(s.Keys, other.Keys)
		s.Own, s.Possible = slices.Concat(s.Own, other.Own), slices.Concat(s.Possible, other.Possible)
		s.Others = slices.Concat(s.Others, other.Others)
		s.Derived, s.Terms = slices.Concat(s.Derived, other.Derived), slices.Concat(s.Terms, other.Terms)
		s.PlainKeys = slices.Concat(s.PlainKeys, other.PlainKeys)
		s.reached, s.Group = slices.Concat(s.reached, other.reached), s.Group || other.Group
		s.BlockedBy = cmp.Or(s.BlockedBy, other.BlockedBy)
		s.unconfirmed = cmp.Or(s.unconfirmed, other.unconfirmed)
	}
	return s
}

// hasInlineKeys reports whether checks have come with their own keys and limits.
func hasInlineKeys(u *Usage) bool {
	return slices.ContainsFunc(u.Rules, func(r usage.RuleTotal) bool { return r.Policy == "" })
}

// hasKeysLike reports whether checks of the last minute had keys with the same attribute.
func (a *api) hasKeysLike(ctx context.Context, text string) bool {
	name, _, _ := strings.Cut(text, "=")
	return len(a.Usage(ctx, []overrides.Record{{Key: strings.TrimSpace(name) + "=*", Group: true}}).Entries) > 0
}

// patternHint returns a correction if the text looks like a pattern in another syntax. It returns
// "" if it does not, or if a caller has exactly this name.
func (s *subject) patternHint() string {
	text := s.text
	m := caller.FindForeignSyntax(text[strings.IndexByte(text, '=')+1:])
	if m == nil || len(s.reached) > 0 || strings.Contains(text, `="`) {
		return ""
	}
	name, _, named := strings.Cut(text, "=")
	if named {
		name += "="
	} else {
		name = ""
	}
	repair := "specify each caller separately, or use a wildcard: " + name + "corp-*"
	if len(m.Values) > 0 && !m.Not {
		repair = "to match several callers, specify each separately: " + name + strings.Join(m.Values, ", "+name)
	}
	return fmt.Sprintf("this matches a single caller whose name contains %s; %s", m.Mark, repair)
}

// peeks returns peeks at the limits of the rules that count the subject, including those of programs.
// For a group it covers the callers in s.reached.
func (a *api) peeks(s *subject) (list []transport.Check) {
	if !s.Group {
		list = slices.Concat(s.Own, s.Derived)
		for _, p := range s.programs {
			for _, key := range s.keysInProgram(p) {
				list = append(list, a.peeksOfProgram(p, key)...)
			}
		}
		return list
	}
	seen := map[string]bool{}
	for _, e := range s.reached {
		for _, p := range s.programs {
			if p.Policy == e.Policy && p.Rule == e.Rule.Rule {
				list = append(list, a.peeksOfProgram(p, e.Key)...)
			}
		}
		if seen[e.Key] {
			continue
		}
		seen[e.Key] = true
		for _, n := range a.Callers(e.Key) {
			if e.Policy == "" && n.Attribute != "" {
				continue // the key 42 of a direct check is not the caller user=42
			}
			list = append(list, n.Own...)
			s.Terms = append(s.Terms, n.Terms...)
		}
	}
	return list
}

// keysInProgram returns the keys under which a program's rule may count a single caller. An IPv6 caller
// has a whole /64, but the store of a library counts each address in it by itself.
func (s *subject) keysInProgram(p Program) []string {
	keys := slices.Clone(s.Keys)
	addIfIPv6 := func(key string) {
		address, err := netip.ParseAddr(strings.TrimPrefix(key, "ip="))
		if key = "ip=" + address.String(); err == nil && address.Is6() && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	addIfIPv6(s.text)
	for _, e := range s.reached {
		if e.Policy == p.Policy && e.Rule.Rule == p.Rule {
			addIfIPv6(e.Key)
		}
	}
	return keys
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

// peeksOfProgram returns a peek at each limit that a program's rule has for a key.
func (a *api) peeksOfProgram(p Program, key string) (list []transport.Check) {
	c := transport.Check{Key: caller.AppendOfRule(nil, p.Policy, p.Rule, []byte(key))}
	_, _, at := caller.CutRule(c.Key)
	c.Caller = uint16(at)
	c.Limits = p.limits()
	if len(c.Limits) > 0 {
		a.Override(&c)
	}
	for i := range c.Limits {
		list = append(list, transport.Check{Key: c.Key, Limits: c.Limits[i : i+1]})
	}
	return list
}

func (p *Program) limits() (limits []transport.Limit) {
	for _, text := range p.Limits {
		if l, err := bucket.Parse(text); err == nil { // a later release may know other limits
			limit := transport.NewLimit(p.Policy, p.Rule, l)
			limit.Share()
			limits = append(limits, limit)
		}
	}
	return limits
}
