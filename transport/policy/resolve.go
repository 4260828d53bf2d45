package policy

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Named is the caller or group of callers identified by user input such as 203.0.113.7, user=42,
// ann@example.com or 203.0.113.0/24. Use [Callers] to resolve such input.
type Named struct {
	// Attribute is the attribute inferred for a bare value, such as user for `acme`. It is empty if
	// the input names its attribute.
	Attribute string
	// Secret reports that Attribute is secret. Listed reports that a table has a row for this
	// secret. Unlisted reports that Attribute comes from a table in which no row has the value.
	Secret, Listed, Unlisted bool
	// Keys are the exact keys for the input, as rules write them: ip=203.0.113.7, or for a group
	// ip=203.0.113.0/24 or user=corp-*. Different policies may produce different keys.
	Keys []string
	// PlainKeys are the keys that the caller has if its value comes from a plain source of an
	// attribute that also has a secret one. They may contain a secret: do not log or store them.
	PlainKeys []string
	// Group reports that each key stands for many callers.
	Group bool
	// Own holds peeks at the limits of the rules that count by Keys. It is empty if no rule does.
	// Derived holds peeks at limits that count by what follows from the input: the customer that a
	// table has for an API key, or the network of an address. Others holds peeks at limits that
	// count the same caller by fewer attributes. For a group, all describe one representative
	// caller.
	Own, Derived, Others []transport.Check
	// Terms says how the rules of these peeks apply.
	Terms RuleTerms
	// BlockedBy is the key under which a block denies the caller, or "". See [Policy.SetBlocks].
	BlockedBy string
	// Row says where a table lists the secret that the input names, such as "customers.csv, row 17".
	Row string
	// Possible has every limit that a rule can apply to a key with these attributes, whatever its
	// values, the request and the time.
	Possible []transport.Limit
}

// Callers resolves user input to callers. It returns several if text is a bare value that could
// belong to more than one attribute. It returns none if no policy can interpret text, which can
// then only be a raw key sent with a check.
func Callers(policies []*Policy, text string, now bucket.Instant) (list []Named) {
	for _, p := range slices.Concat(policies, []*Policy{Empty}) {
		for _, n := range p.resolve(text, now) {
			at := slices.IndexFunc(list, func(o Named) bool { return o.Attribute == n.Attribute })
			if at < 0 {
				list = append(list, n)
				continue
			}
			same := &list[at]
			if p != Empty {
				same.Keys = yamlfile.AppendUnique(same.Keys, n.Keys...)
			}
			same.merge(&n)
		}
	}
	return list
}

// merge adds another policy's result for the same caller.
func (n *Named) merge(other *Named) {
	n.Secret = n.Secret || other.Secret
	n.Listed = n.Listed || other.Listed
	n.Unlisted = n.Unlisted && other.Unlisted
	n.PlainKeys = yamlfile.AppendUnique(n.PlainKeys, other.PlainKeys...)
	n.Own = append(n.Own, other.Own...)
	n.Derived = append(n.Derived, other.Derived...)
	n.Others = append(n.Others, other.Others...)
	n.Terms = append(n.Terms, other.Terms...)
	n.Possible = append(n.Possible, other.Possible...)
	n.BlockedBy = cmp.Or(n.BlockedBy, other.BlockedBy)
	n.Row = cmp.Or(n.Row, other.Row)
}

func (p *Policy) resolve(text string, now bucket.Instant) (list []Named) {
	text = strings.TrimSpace(text)
	if n, ok := p.resolveExplicit(text, now, true); ok {
		n.Row = p.rowOf(text)
		return []Named{n}
	}
	if HasAttribute(text) {
		return nil
	}
	if _, _, quoted := caller.Unquote(text); !quoted && !strings.Contains(text, "*") {
		text = string(caller.AppendValue(nil, []byte(text), false))
	}
	for _, name := range p.bareValueAttributes() {
		if n, ok := p.resolveExplicit(name+"="+text, now, true); ok {
			n.Attribute, n.Row = name, p.rowOf(name+"="+text)
			n.Secret, n.Listed, n.Unlisted = p.inTables(name + "=" + text)
			list = append(list, n)
		}
	}
	return list
}

// KeysOf returns the policy's form of a raw key whose attribute the policy hashes or converts to
// lowercase. For any other key it returns nil without allocating, so it can be called on every
// check.
func (p *Policy) KeysOf(key []byte, now bucket.Instant) []string {
	for i := range p.Identity().Attributes {
		a := &p.Identity().Attributes[i]
		if n := len(a.Name); (a.Secret || a.Lower) && len(key) > n && key[n] == '=' && string(key[:n]) == a.Name {
			named, _ := p.resolveExplicit(string(key), now, false)
			return append(named.Keys, named.PlainKeys...)
		}
	}
	return nil
}

// HashSecret returns a secret as it appears in keys, such as sha256:1ec1c26b50d5d3c5. See
// [Policy.SetHashKey].
func HashSecret(hashKey, secret []byte) string {
	hash := caller.NewHasher(hashKey)
	return hash.Of(secret)
}

// HasAttribute reports whether text starts with an attribute name, as in user=42. Trailing base64
// padding is not treated as an assignment.
func HasAttribute(text string) bool {
	name, value, ok := strings.Cut(text, "=")
	return ok && strings.Trim(value, "=") != "" && yamlfile.IsIdentifier(strings.NewReplacer("-", "_", ".", "_").Replace(strings.TrimSpace(name)))
}

// Misspelt suggests a correction for a misspelled attribute name, such as user=42 for usr=42. It
// returns "" if the name is correct or no attribute has a similar name.
func Misspelt(policies []*Policy, text string) string {
	name, value, _ := strings.Cut(text, "=")
	names := []string{"ip"}
	for _, p := range policies {
		names = append(names, p.Identity().AttributeNames()...)
	}
	meant := yamlfile.Nearest(strings.ToLower(strings.TrimSpace(name)), names)
	if HasAttribute(text) && meant != "" && !slices.Contains(names, name) {
		return meant + "=" + value
	}
	return ""
}

// bareValueAttributes returns the attributes that a bare value may belong to: those other than an address
// that form a key on their own, and all secret ones. Mistaking a secret for another attribute would
// store it in plain text.
func (p *Policy) bareValueAttributes() (names []string) {
	for _, rule := range p.Rules() {
		for j := range rule.Alternatives {
			switch k := &rule.Alternatives[j]; {
			case k.Whole && len(rule.Descriptor) == 1 && rule.Descriptor[0].Name != "remote_address":
				names = yamlfile.AppendUnique(names, rule.Descriptor[0].Name)
			case !k.Whole && len(k.Parts) == 1 && !p.identity.IsNetwork(k.Parts[0]):
				names = yamlfile.AppendUnique(names, p.Identity().Attributes[k.Parts[0]].Name)
			}
		}
	}
	for _, a := range p.Identity().Attributes {
		if a.Secret {
			names = yamlfile.AppendUnique(names, a.Name)
		}
	}
	return names
}

// inTables returns Secret, Listed and Unlisted of a [Named] with one attribute.
func (p *Policy) inTables(text string) (secret, listed, unlisted bool) {
	name, ok := p.Identity().ParseName(text)
	if !ok || len(name) != 1 {
		return false, false, false
	}
	plan, caller := p.Assume(name, true, 0)
	defer plan.Lookup().End()
	if caller.IsGroup() {
		return false, false, false
	}
	plan.Lookup().ConsultTables(caller)
	attribute := name[0].Attribute
	secret = p.Identity().Attributes[attribute].Secret
	return secret, secret && plan.Lookup().HasRow(attribute), plan.Lookup().IsInNoRow(attribute)
}

// rowOf returns [Named.Row].
func (p *Policy) rowOf(text string) string {
	name, ok := p.Identity().ParseName(text)
	if !ok || len(name) != 1 || !p.Identity().Attributes[name[0].Attribute].Secret {
		return ""
	}
	plan, caller := p.Assume(name, true, 0)
	defer plan.Lookup().End()
	if caller.IsGroup() {
		return ""
	}
	plan.Lookup().ConsultTables(caller)
	return plan.Lookup().RowOf(name[0].Attribute)
}

// resolveExplicit resolves a text that names its attributes. Unless complete is set, only the keys
// are needed.
func (p *Policy) resolveExplicit(text string, now bucket.Instant, complete bool) (n Named, ok bool) {
	name, ok := p.Identity().ParseName(text)
	if ok {
		n.addCaller(p, name, now, complete)
		n.Keys[0] = cmp.Or(n.Keys[0], text) // as in `user=`
	}
	described := p.DescriptorView(text, now)
	if described == nil && ok && strings.HasPrefix(n.Keys[0], "ip=") {
		described = p.DescriptorView("remote_address="+strings.TrimPrefix(n.Keys[0], "ip="), now)
	} else if described != nil && len(n.Keys) == 0 {
		n.Keys = []string{string(described.Check.Key)}
		if entries, _ := ParseDescriptor(text); strings.Contains(text, "*") && !strings.Contains(text, `"`) {
			n.Group = true
			n.Keys[0] = yamlfile.Join(entries, ",", func(e *request.Entry) string { return string(caller.AppendMember(nil, e.Name, e.Value)) })
		}
	}
	if described != nil {
		n.addView(&n.Own, described)
	}
	if complete && (described != nil || n.Group) {
		n.addPossible(p, func(key *callers.Alternative) bool { return key.Whole })
	}
	return n, ok || described != nil
}

// addCaller adds the keys and limits of a name. If only some sources of an attribute are secret or
// lowercase, the value may come from either kind, so the caller has two spellings.
func (n *Named) addCaller(p *Policy, name []callers.NamePart, now bucket.Instant, complete bool) {
	for _, anySource := range []bool{false, true} {
		plan, named := p.Assume(name, anySource, now)
		l := plan.Lookup()
		if complete {
			l.ConsultTables(named)
			n.addPossible(p, func(key *callers.Alternative) bool {
				return !key.Whole && callers.Subset(key.Parts, named.Attributes) && callers.Subset(named.Attributes, key.Parts)
			})
		}
		n.Group = n.Group || named.IsGroup()
		keys := n.addViews(plan, named, now)
		if len(keys) == 0 {
			keys = []string{l.KeyOf(named, named.Attributes)}
		}
		if named.InClear {
			n.PlainKeys = yamlfile.AppendUnique(n.PlainKeys, keys...)
		} else {
			n.Keys = yamlfile.AppendUnique(n.Keys, keys...)
		}
		if complete && !named.IsGroup() {
			n.BlockedBy = cmp.Or(n.BlockedBy, string(plan.BlockedKey()))
		}
		l.End()
		if !named.HasOtherSpelling {
			break
		}
	}
}

// addPossible adds the limits of the rules that have a matching key to Possible.
func (n *Named) addPossible(p *Policy, matches func(*callers.Alternative) bool) {
	for _, rule := range p.Rules() {
		if !slices.ContainsFunc(rule.Alternatives, func(key callers.Alternative) bool { return matches(&key) }) {
			continue
		}
		n.Possible = append(n.Possible, rule.AllLimits()...)
		if rule.Quota != nil { // it may be 0
			block := transport.Limit{Policy: p.Name, Rule: rule.Name}
			MakeBlock(&block)
			n.Possible = append(n.Possible, block)
		}
	}
}

// addViews sorts the limits that count a caller into Own, Derived and Others. It returns the keys
// of those in Own.
func (n *Named) addViews(plan *Plan, named *callers.Assumed, now bucket.Instant) (keys []string) {
	l := plan.Lookup()
	for _, v := range plan.Views(now) {
		switch {
		case callers.Subset(v.Parts, named.Attributes) && callers.Subset(named.Attributes, v.Parts):
			n.addView(&n.Own, &v)
			keys = append(keys, l.KeyOf(named, v.Parts))
		case yamlfile.Every(named.Attributes, func(a *int) bool { return l.DependOn(v.Parts, *a) }):
			n.addView(&n.Derived, &v)
		default:
			n.addView(&n.Others, &v)
		}
	}
	return keys
}

// addView adds the peeks of a view to a list, unless another spelling of the caller has them too.
func (n *Named) addView(list *[]transport.Check, v *View) {
	same := func(c transport.Check) bool {
		return bytes.Equal(c.Key, v.Check.Key) && c.Limits[0].Rule == v.Rule.Name
	}
	if !slices.ContainsFunc(*list, same) {
		*list = v.AppendPeeks(*list)
		n.Terms = append(n.Terms, v.Terms)
	}
}

// RuleTerms holds the [Terms] of several rules and keys.
type RuleTerms []Terms

// Of returns the terms of a peek, or the zero Terms.
func (list RuleTerms) Of(peek *transport.Check) Terms {
	l := &peek.Limits[0]
	for _, t := range list {
		if t.Rule == l.Rule && t.Policy == l.Policy && t.Key == string(peek.Key) {
			return t
		}
	}
	return Terms{}
}
