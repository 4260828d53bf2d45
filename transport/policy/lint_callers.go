package policy

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds limits that callers could evade or would share by accident: those keyed by
// address, or by values that no gateway has verified.

// lintMissingProxies warns if callers are counted by address and trusted_proxies is not set. An
// explicit `[]` silences it.
func (d *parser) lintMissingProxies() {
	for _, r := range d.p.rules {
		i := slices.IndexFunc(r.Keys, func(k callers.Key) bool { return slices.ContainsFunc(k, d.p.IsNetwork) })
		if i < 0 || d.p.identity.ClientIP.Configured {
			continue
		}
		at := d.defaultKeyAt
		if r.at.keys != nil {
			at = r.at.keys
		}
		part := r.Keys[i][slices.IndexFunc(r.Keys[i], d.p.IsNetwork)]
		d.AtPart(yamlfile.Warning, at[i], d.p.identity.Attributes[part].Name,
			"use client_ip: { trusted_proxies: [] } if clients connect directly, as to stint proxy, "+
				"or [private] behind your own proxies",
			"client_ip.trusted_proxies is not set: behind a proxy such as nginx, all callers would share the proxy's address")
		return
	}
}

// lintKeysAfterAddress warns about a list such as [ip, user], whose author probably means both. A
// descriptor may lack an address, and so may a check, for which `everyone` is a plausible fallback.
func (d *parser) lintKeysAfterAddress() {
	var reported []*yaml.Node
	for _, r := range d.p.rules {
		i := slices.IndexFunc(r.Keys, func(k callers.Key) bool { return slices.Equal(k, callers.Key{callers.IPAttribute}) })
		if i < 0 || i+1 == len(r.Keys) || len(r.Descriptor) > 0 {
			continue
		}
		next, at := r.Keys[i+1], d.defaultKeyAt
		if r.at.keys != nil {
			at = r.at.keys
		}
		if len(next) == 0 || slices.Contains(next, callers.IPAttribute) || slices.Contains(reported, at[i+1]) {
			continue // Reader.Keys warns about a key that includes an earlier one
		}
		reported = append(reported, at[i+1])
		name := d.Callers.KeyText(next)
		d.At(yamlfile.Warning, at[i+1], fmt.Sprintf("to count each pair, write key: [ip+%s]; to count by %[1]s and else by address, write key: [%[1]s, ip]", name),
			"key %s is never used: a rule counts by the first key that a request has, and every request has an ip", yamlfile.Quote(name))
	}
}

// lintPlanHeaders reports headers that select a caller's limits. Unless a gateway sets them,
// callers choose their own limits. It is a warning if the file says that there is no trusted proxy.
func (d *parser) lintPlanHeaders() {
	var reported []string
	ip := &d.p.identity.ClientIP
	for a := range d.p.identity.Attributes {
		if !d.p.identity.Attributes[a].SetByGateway {
			continue
		}
		header, at := d.p.identity.Attributes[a].GatewayHeader(), d.Reader.NameAt[a]
		hint := "add your gateway to client_ip.trusted_proxies, and have it strip " + header + " from client requests"
		application := "if your application supplies the value, write " + d.suppliedAttribute(a) + ": { application: true }"
		hint += "; or, " + application
		table := "look the value up in a table, such as tables: { customers: customers.csv }; or " + hint
		counts := func(r *Rule) bool { return r.KeyWith(a) >= 0 }
		switch chosen := d.p.identity.Attributes[a].Compared; {
		case !chosen && ip.Configured && !ip.TrustsAny() && slices.ContainsFunc(d.p.rules, counts):
			d.At(yamlfile.Note, at, hint, "there are no trusted proxies, so callers can spoof %s: "+
				"stint proxy also counts them by the rule's next key, if there is one", header)
			continue
		case !chosen && !ip.Configured && slices.ContainsFunc(d.p.rules, counts):
			d.At(yamlfile.Note, at, hint, "trusted_proxies is not set, so a client on a private network can choose its key with %s", header)
			continue
		case !chosen && d.isOnlyDefaultKey(a):
			d.At(yamlfile.Note, at, "stint verify URL tests that", "a client can choose its key with %s, unless your gateway sets or removes it", header)
			continue
		case !chosen:
			continue
		case slices.Contains(reported, header):
		case ip.TrustsAny():
			d.At(yamlfile.Note, at, application, "%s selects limits: a caller that can set this header can choose its own limits", header)
		case ip.Configured:
			d.At(yamlfile.Warning, at, table, "there are no trusted proxies, so callers can spoof %s: "+
				"stint proxy and the middleware do not let it raise limits, but a gateway that passes it on does", header)
		default:
			d.At(yamlfile.Note, at, table, "%s selects limits: stint proxy accepts it only from trusted proxies, and none are configured", header)
		}
		reported = append(reported, header)
	}
}

// isOnlyDefaultKey reports whether a rule counts by an attribute of the policy's key, and no other rule counts the same
// requests by their address.
func (d *parser) isOnlyDefaultKey(a int) bool {
	return slices.ContainsFunc(d.p.rules, func(r *Rule) bool {
		countsByAddress := func(other *Rule) bool {
			return !other.Shadow && len(other.Keys) > 0 && slices.Equal(other.Keys[0], callers.Key{callers.IPAttribute}) && Covers(other, r)
		}
		return r.at.keys == nil && r.KeyWith(a) >= 0 && !slices.ContainsFunc(d.p.rules, countsByAddress)
	})
}

// suppliedAttribute returns the name of the attribute through which another one reads its gateway's
// header. A plan may come from a table, for example, but it is the customer that comes from the header.
func (d *parser) suppliedAttribute(derived int) string {
	id := &d.p.identity
	header := id.Attributes[derived].GatewayHeader()
	for i := range id.Attributes[:derived] {
		if a := &id.Attributes[i]; a.SetByGateway && a.GatewayHeader() == header && id.DependOn(callers.Key{derived}, i) {
			return a.Name
		}
	}
	if id.Attributes[derived].Computed { // a `when` expression has no name
		return "plan"
	}
	return id.Attributes[derived].Name
}

// KeyWith returns the index of the first key with an attribute, or -1.
func (r *Rule) KeyWith(a int) int {
	return slices.IndexFunc(r.Keys, func(k callers.Key) bool { return slices.Contains(k, a) })
}

// lintSpoofableKeys warns, once per attribute, about keys that a caller can change on every request
// to get a new counter. It does not warn if another rule counts the same requests by a key that
// cannot be spoofed.
func (d *parser) lintSpoofableKeys() {
	var reported []int
	for _, r := range d.p.rules {
		if r.Shadow {
			continue
		}
		for i, k := range r.Keys {
			for _, a := range k {
				if !d.p.spoofable(a) || r.enumerates(a) || slices.Contains(reported, a) || d.hasBackstop(r, k) || d.leavesUnlisted(r, a) {
					continue
				}
				reported = append(reported, a)
				name := d.p.identity.Attributes[a].Name
				rest := callers.Key{callers.IPAttribute}
				if sure := d.unspoofableParts(k); len(sure) > 0 {
					rest = sure
				}
				d.AtPart(yamlfile.Warning, r.keyAt(i), name, "", "rule "+yamlfile.Quote(r.Name)+": a caller can evade it by sending a new "+name+
					" with each request; add a rule with key: ["+d.Callers.KeyText(rest)+"], or take the key from a header your gateway sets")
			}
		}
	}
}

// enumerates reports whether the rule applies only to a fixed list of values of an attribute.
func (r *Rule) enumerates(a int) bool {
	c := r.condition(a)
	return c != nil && !c.Not && !slices.ContainsFunc(c.Values, func(v string) bool { return strings.Contains(v, "*") })
}

// leavesUnlisted reports whether r counts only the values of attribute a that a table lists, and another rule
// counts the rest. That rule gets its own warning if callers can evade it.
func (d *parser) leavesUnlisted(r *Rule, a int) bool {
	return slices.ContainsFunc(r.When, func(c callers.Condition) bool {
		countsUnlisted := func(o *Rule) bool {
			if o.Shadow || o.Unlimited || o.Per != r.Per || len(o.Descriptor) > 0 {
				return false
			}
			acceptsNoRow := func(own *callers.Condition) bool { return own.Attribute == c.Attribute && holdsIfAbsent(own) }
			takesRest := o.Otherwise || (len(o.When) > 0 && coversRoutes(o, r))
			return takesRest && yamlfile.Every(o.When, acceptsNoRow)
		}
		return !holdsIfAbsent(&c) && d.p.isLookedUpBy(c.Attribute, a) && slices.ContainsFunc(d.p.rules, countsUnlisted)
	})
}

func holdsIfAbsent(c *callers.Condition) bool { return c.Absent != c.Not }

// isLookedUpBy reports whether an attribute has a value only if a table lists the value of another one.
func (p *Policy) isLookedUpBy(attribute, by int) bool {
	needsRow := make([]bool, len(p.identity.Attributes))
	leadsThere := func(part request.Source) bool { return part.Attribute == by || needsRow[part.Attribute] }
	for i := range needsRow {
		sources := p.identity.Attributes[i].Sources
		needsRow[i] = len(sources) > 0 && yamlfile.Every(sources, func(s *request.Source) bool {
			return isTable(*s) && slices.ContainsFunc(s.Of, leadsThere)
		})
	}
	return needsRow[attribute]
}

// unspoofableParts returns the parts of a key that callers cannot spoof.
func (d *parser) unspoofableParts(k callers.Key) callers.Key {
	return slices.DeleteFunc(slices.Clone(k), d.p.spoofable)
}

// hasBackstop reports whether another rule counts all requests of r that have key k, under a key
// that cannot be spoofed.
func (d *parser) hasBackstop(r *Rule, k callers.Key) bool {
	return slices.ContainsFunc(d.p.rules, func(other *Rule) bool {
		if other == r || other.Shadow || !Covers(other, r) {
			return false
		}
		// The other rule uses the first of its keys whose parts are all present. The parts of k and
		// the address are always present, and the caller chooses which others to send. So no key up
		// to that one may be spoofable.
		i := slices.IndexFunc(other.Keys, func(o callers.Key) bool {
			return len(d.unspoofableParts(o)) < len(o) || callers.Subset(slices.DeleteFunc(slices.Clone(o), d.p.IsNetwork), k)
		})
		return i >= 0 && len(d.unspoofableParts(other.Keys[i])) == len(other.Keys[i])
	})
}

// onlyInBody reports whether an attribute can only come from the request's body.
func (d *parser) onlyInBody(a int) bool {
	sources := d.p.identity.Attributes[a].LeafSources
	elsewhere := func(s request.Source) bool { return s.Kind != request.FromJSON && s.Kind != request.FromForm }
	return len(sources) > 0 && !slices.ContainsFunc(sources, elsewhere)
}

// lintTokens notes the first rule that counts the tokens of AI responses.
func (d *parser) lintTokens() {
	for _, r := range d.p.rules {
		if r.Cost.Response.Known() && cost.NewReader(&r.Cost.Response).CountsTokens() {
			d.At(yamlfile.Note, r.at.name, "", "behind ext_proc, Envoy cancels a request whose client leaves, so rule %s then charges an estimate",
				yamlfile.Quote(r.Name))
			return
		}
	}
}

// lintCertificates notes the first attribute that comes from the client certificate.
func (d *parser) lintCertificates() {
	isCertificate := func(s request.Source) bool { return s.Kind == request.FromCertificate }
	for i := range d.p.identity.Attributes {
		if a := &d.p.identity.Attributes[i]; slices.ContainsFunc(a.Sources, isCertificate) {
			d.At(yamlfile.Note, d.Reader.NameAt[i], "", "the Python and JavaScript middleware do not see client certificates: "+
				"there, %s is absent unless the application supplies it by name", a.Name)
			return
		}
	}
}

// lintKeyCount warns if a request with all attributes present, for which every rule uses its first
// key, has too many keys. It warns about one rule only, because further warnings would repeat it.
func (d *parser) lintKeyCount() {
	for _, r := range d.p.rules {
		var met, dropped []string
		var keys []plannedKey
		for _, other := range d.p.rules {
			if len(other.Keys) == 0 || other.Shadow || !Covers(other, r) {
				continue
			}
			if key := d.Callers.KeyText(other.Keys[0]); !slices.Contains(met, key) {
				spoofable := slices.ContainsFunc(other.Keys[0], d.p.spoofable)
				met = append(met, key)
				keys = append(keys, plannedKey{rules: 1, enforced: true, spoofable: spoofable})
			}
		}
		if dropExcessKeys(keys) != nil {
			for k := range keys {
				if keys[k].rules == 0 {
					dropped = append(dropped, met[k])
				}
			}
			d.At(yamlfile.Warning, r.at.name, "", "requests that match rule %s may be counted under %d keys across all matching rules; "+
				"the maximum is %d, so these keys are dropped: %s",
				yamlfile.Quote(r.Name), len(met), MaxKeys, strings.Join(dropped, ", "))
			return
		}
	}
}

// unlimitedFields are the fields that have an effect in a rule with `limits: unlimited`.
var unlimitedFields = []string{"match", "descriptor", "replaces", "when", "limits"}

func (d *parser) checkUnlimited(r *Rule, seen map[string]*yaml.Node) {
	for i := range ruleFields {
		if name := ruleFields[i].Name; seen[name] != nil && !slices.Contains(unlimitedFields, name) {
			d.Errorf(seen[name], "", "%s has no effect: a request that matches a rule with limits: unlimited is exempt from all limits", name)
		}
	}
	if len(r.When) > 0 && len(r.Descriptor) == 0 {
		d.Exempt[r.at.name] = r.When
	}
}

// lintSpoofableExemptions warns about exemptions that any caller can get by spoofing or omitting a
// value.
func (d *parser) lintSpoofableExemptions() {
	for at, when := range d.Exempt {
		spoofable := func(c *callers.Condition) bool {
			a := &d.p.identity.Attributes[c.Attribute]
			return a.Spoofable && !a.DependsOnPath && (c.Not || c.Absent || !a.Secret || slices.Contains(c.Values, "*"))
		}
		if len(when) > 0 && yamlfile.Every(when, spoofable) {
			d.At(yamlfile.Warning, at, "also require ip, or an attribute that your gateway sets",
				"any caller can bypass limits by sending a request where %s", d.p.identity.ConditionText(&when[0]))
		}
	}
}

func (d *parser) lintExemptsAll() {
	for _, e := range d.p.exempt {
		if len(e.Patterns) > 0 && e.Patterns[0].Covers(&everyPath) {
			d.At(yamlfile.Warning, d.rulesAt, "", "exempt %s matches every request: this policy limits nothing", yamlfile.Quote(e.Patterns[0].Text))
			return
		}
	}
	for _, r := range d.p.rules {
		if r.Unlimited && len(r.When) == 0 && len(r.Descriptor) == 0 && coversAll(r) {
			d.At(yamlfile.Warning, r.at.name, "use match: otherwise to exempt only requests that no other rule matches",
				"rule %s exempts every request: this policy limits nothing", yamlfile.Quote(r.Name))
			return
		}
	}
}

// entitlement matches words for what a caller has paid for. A parameter such as page or format may
// rightly select a limit, because it also selects the work. A plan does not.
var entitlement = regexp.MustCompile(`(?i)(^|[^a-z])(plan|tier|role|quota|subscription|premium|paid|pro|enterprise|vip|admin)([^a-z]|$)`)

// lintPlanQueries warns about limits and costs that a caller selects with a query parameter.
func (d *parser) lintPlanQueries() {
	var reported []string
	warn := func(a *callers.Attribute, at *yaml.Node) {
		for _, s := range a.LeafSources {
			isPlan := entitlement.MatchString(s.Name) || entitlement.MatchString(a.Name)
			if s.Kind != request.FromQuery || !isPlan || slices.Contains(reported, s.Name) {
				continue
			}
			reported = append(reported, s.Name)
			d.At(yamlfile.Warning, at, "look the value up in a table, or take it from a header that your gateway sets",
				"the query parameter %s selects limits or costs, and any caller can set it", s.Name)
		}
	}
	for i := range d.p.identity.Attributes {
		// A table's row is found by a key, and that may be in the query.
		if a := &d.p.identity.Attributes[i]; a.Compared && a.Spoofable && !a.Secret {
			warn(a, d.Reader.NameAt[i])
		}
	}
	for _, r := range d.p.rules {
		if a := &r.Cost.Value; a.IsExpression() && !slices.ContainsFunc(a.LeafSources, func(s request.Source) bool { return s.Secret }) {
			warn(a, r.at.name)
		}
	}
}
