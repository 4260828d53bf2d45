package lint

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds limits that callers could evade or would share by accident: those keyed by
// address, or by values that no gateway has verified.

// checkMissingProxies warns if callers are counted by address and trusted_proxies is not set. An
// explicit `[]` silences it.
func (f *File) checkMissingProxies() {
	for _, r := range f.Policy.Rules {
		i := slices.IndexFunc(r.Keys, func(k callers.Key) bool { return slices.ContainsFunc(k, f.Callers.IsNetwork) })
		if i < 0 || f.Callers.ClientIP.Configured {
			continue
		}
		at := f.DefaultKeyAt
		if r.At.Keys != nil {
			at = r.At.Keys
		}
		part := r.Keys[i][slices.IndexFunc(r.Keys[i], f.Callers.IsNetwork)]
		f.AtPart(yamlfile.Warning, at[i], f.Callers.Attributes[part].Name,
			"use client_ip: { trusted_proxies: [] } if clients connect directly, as to stint proxy, "+
				"or list the addresses of your own proxies",
			"client_ip.trusted_proxies is not set: behind a proxy such as nginx, all callers would share the proxy's address")
		return
	}
}

// checkKeysAfterAddress warns about a list such as [ip, user], whose author probably means both. A
// descriptor may lack an address, and so may a check, for which `everyone` is a plausible fallback.
func (f *File) checkKeysAfterAddress() {
	var reported []*yaml.Node
	for _, r := range f.Policy.Rules {
		i := slices.IndexFunc(r.Keys, func(k callers.Key) bool { return slices.Equal(k, callers.Key{callers.IPAttribute}) })
		if i < 0 || i+1 == len(r.Keys) || len(r.Descriptor) > 0 {
			continue
		}
		next, at := r.Keys[i+1], f.DefaultKeyAt
		if r.At.Keys != nil {
			at = r.At.Keys
		}
		if len(next) == 0 || slices.Contains(next, callers.IPAttribute) || slices.Contains(reported, at[i+1]) {
			continue // Reader.Keys warns about a key that includes an earlier one
		}
		reported = append(reported, at[i+1])
		name := f.Callers.KeyText(next)
		f.At(yamlfile.Warning, at[i+1], fmt.Sprintf("to count each pair, write key: [ip+%s]; to count by %[1]s and else by address, write key: [%[1]s, ip]", name),
			"key %s is never used: a rule counts by the first key that a request has, and every request has an ip", yamlfile.Quote(name))
	}
}

// checkPlanHeaders warns about headers that select a caller's key or limits, in a policy that trusts no gateway to set them.
func (f *File) checkPlanHeaders() {
	var reported []string
	ip := &f.Callers.ClientIP
	for a := range f.Callers.Attributes {
		if !f.Callers.Attributes[a].SetByGateway {
			continue
		}
		header, at := f.Callers.Attributes[a].GatewayHeader(), f.NameAt[a]
		hint := "add your gateway to client_ip.trusted_proxies, and have it strip " + header + " from client requests"
		application := "if your application supplies the value, write " + f.suppliedAttribute(a) + ": { application: true }"
		hint += "; or, " + application
		table := "look the value up in a table, such as tables: { customers: customers.csv }; or " + hint
		counts := func(r *spec.Rule) bool { return r.KeyWith(a) >= 0 }
		switch chosen := f.Callers.Attributes[a].Compared; {
		case !chosen && ip.Configured && !ip.TrustsAny() && slices.ContainsFunc(f.Policy.Rules, counts):
			f.At(yamlfile.Warning, at, hint+"; or, if it is an API key, add secret: true", "there are no trusted proxies, so callers can spoof %s: "+
				"stint proxy ignores it, and counts them by the rule's next key or their address", header)
			continue
		case !chosen && !ip.Configured && slices.ContainsFunc(f.Policy.Rules, counts):
			f.At(yamlfile.Warning, at, hint, "trusted_proxies is not set, so a client on a private network can choose its key with %s", header)
			continue
		case !chosen:
			continue
		case slices.Contains(reported, header), ip.TrustsAny():
		case ip.Configured:
			f.At(yamlfile.Warning, at, table, "there are no trusted proxies, so callers can spoof %s: "+
				"stint proxy and the middleware do not let it raise limits, but a gateway that passes it on does", header)
		default:
			f.At(yamlfile.Warning, at, table, "%s selects limits: stint proxy accepts it only from trusted proxies, and none are configured", header)
		}
		reported = append(reported, header)
	}
}

// suppliedAttribute returns the name of the attribute through which another one reads its gateway's
// header. A plan may come from a table, for example, but it is the customer that comes from the header.
func (f *File) suppliedAttribute(derived int) string {
	id := f.Callers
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

// checkSpoofableKeys warns, once per attribute, about keys that a caller can change on every request
// to get a new counter. It does not warn if another rule counts the same requests by a key that
// cannot be spoofed.
func (f *File) checkSpoofableKeys() {
	var reported []int
	for _, r := range f.Policy.Rules {
		if r.Shadow {
			continue
		}
		for i, k := range r.Keys {
			for _, a := range k {
				if !f.Callers.IsSpoofable(a) || enumerates(r, a) || slices.Contains(reported, a) || f.hasBackstop(r, k) || f.leavesUnlisted(r, a) {
					continue
				}
				reported = append(reported, a)
				name := f.Callers.Attributes[a].Name
				rest := callers.Key{callers.IPAttribute}
				if sure := f.unspoofableParts(k); len(sure) > 0 {
					rest = sure
				}
				f.AtPart(yamlfile.Warning, r.KeyAt(i), name, "", "rule "+yamlfile.Quote(r.Name)+": a caller can evade it by sending a new "+name+
					" with each request; add a rule with key: ["+f.Callers.KeyText(rest)+"], or take the key from a header your gateway sets")
			}
		}
	}
}

// enumerates reports whether the rule applies only to a fixed list of values of an attribute.
func enumerates(r *spec.Rule, a int) bool {
	c := r.Condition(a)
	return c != nil && !c.Not && !slices.ContainsFunc(c.Values, func(v string) bool { return strings.Contains(v, "*") })
}

// leavesUnlisted reports whether r counts only the values of attribute a that a table lists, and another rule
// counts the rest. That rule gets its own warning if callers can evade it.
func (f *File) leavesUnlisted(r *spec.Rule, a int) bool {
	return slices.ContainsFunc(r.When, func(c callers.Condition) bool {
		countsUnlisted := func(o *spec.Rule) bool {
			if o.Shadow || o.Unlimited || o.Per != r.Per || len(o.Descriptor) > 0 {
				return false
			}
			acceptsNoRow := func(own *callers.Condition) bool { return own.Attribute == c.Attribute && own.HoldsIfAbsent() }
			takesRest := o.Otherwise || (len(o.When) > 0 && o.CoversRoutes(r))
			return takesRest && yamlfile.Every(o.When, acceptsNoRow)
		}
		return !c.HoldsIfAbsent() && f.Callers.IsLookedUpBy(c.Attribute, a) && slices.ContainsFunc(f.Policy.Rules, countsUnlisted)
	})
}

// unspoofableParts returns the parts of a key that callers cannot spoof.
func (f *File) unspoofableParts(k callers.Key) callers.Key {
	return slices.DeleteFunc(slices.Clone(k), f.Callers.IsSpoofable)
}

// hasBackstop reports whether another rule counts all requests of r that have key k, under a key
// that cannot be spoofed.
func (f *File) hasBackstop(r *spec.Rule, k callers.Key) bool {
	return slices.ContainsFunc(f.Policy.Rules, func(other *spec.Rule) bool {
		if other == r || other.Shadow || !other.Covers(r) {
			return false
		}
		// The other rule uses the first of its keys whose parts are all present. The parts of k and
		// the address are always present, and the caller chooses which others to send. So no key up
		// to that one may be spoofable.
		i := slices.IndexFunc(other.Keys, func(o callers.Key) bool {
			return len(f.unspoofableParts(o)) < len(o) || callers.Subset(slices.DeleteFunc(slices.Clone(o), f.Callers.IsNetwork), k)
		})
		return i >= 0 && len(f.unspoofableParts(other.Keys[i])) == len(other.Keys[i])
	})
}

// entitlement matches words for what a caller has paid for. A parameter such as page or format may
// rightly select a limit, because it also selects the work. A plan does not.
var entitlement = regexp.MustCompile(`(?i)(^|[^a-z])(plan|tier|role|quota|subscription|premium|paid|pro|enterprise|vip|admin)([^a-z]|$)`)

// checkPlanQueries warns about limits and costs that a caller selects with a query parameter.
func (f *File) checkPlanQueries() {
	var reported []string
	warn := func(a *callers.Attribute, at *yaml.Node) {
		for _, s := range a.LeafSources {
			isPlan := entitlement.MatchString(s.Name) || entitlement.MatchString(a.Name)
			if s.Kind != request.FromQuery || !isPlan || slices.Contains(reported, s.Name) {
				continue
			}
			reported = append(reported, s.Name)
			f.At(yamlfile.Warning, at, "look the value up in a table, or take it from a header that your gateway sets",
				"the query parameter %s selects limits or costs, and any caller can set it", s.Name)
		}
	}
	for i := range f.Callers.Attributes {
		// A table's row is found by a key, and that may be in the query.
		if a := &f.Callers.Attributes[i]; a.Compared && a.Spoofable && !a.Secret {
			warn(a, f.NameAt[i])
		}
	}
	for _, r := range f.Policy.Rules {
		if a := &r.Cost.Value; a.IsExpression() && !slices.ContainsFunc(a.LeafSources, func(s request.Source) bool { return s.Secret }) {
			warn(a, r.At.Name)
		}
	}
}

// checkKeyCount warns if a request with all attributes present, for which every rule uses its first
// key, has too many keys. It warns about one rule only, because further warnings would repeat it.
func (f *File) checkKeyCount() {
	for _, r := range f.Policy.Rules {
		var met []string
		var keys []callers.Key
		for _, other := range f.Policy.Rules {
			if len(other.Keys) == 0 || other.Shadow || !other.Covers(r) {
				continue
			}
			if key := f.Callers.KeyText(other.Keys[0]); !slices.Contains(met, key) {
				met = append(met, key)
				keys = append(keys, other.Keys[0])
			}
		}
		if dropped := f.DroppedKeys(keys); len(dropped) > 0 {
			names := yamlfile.Join(dropped, ", ", func(k *callers.Key) string { return f.Callers.KeyText(*k) })
			f.At(yamlfile.Warning, r.At.Name, "", "requests that match rule %s may be counted under %d keys across all matching rules; "+
				"the maximum is %d, so these keys are dropped: %s",
				yamlfile.Quote(r.Name), len(keys), len(keys)-len(dropped), names)
			return
		}
	}
}
