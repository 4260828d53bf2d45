package policy

import (
	"bytes"
	"fmt"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/schema"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

const fairHint = "fair: { by: tenant }"

var fairFields = []yamlfile.Field[*parser, *spec.Fairness]{
	yamlfile.TextKey("by", func(d *parser, f *spec.Fairness, val *yaml.Node, _ string) {
		if a, found := d.Attribute(val, "by"); found {
			f.By.Parts = callers.Key{a}
		}
	}).Required().
		Doc("The attribute that identifies a tenant."),
	yamlfile.TextKey("weight", func(d *parser, f *spec.Fairness, val *yaml.Node, name string) {
		if _, isNumber := cost.ParseHits([]byte(name)); isNumber {
			d.Errorf(val, "look it up in a table, such as weight: { table: customers, by: tenant, column: weight }",
				"weight must name the attribute that has the tenant's weight")
			return
		}
		a, found := d.Attribute(val, "weight")
		if !found {
			return
		}
		if d.p.identity.Attributes[a].IsMarkedSecret() {
			d.Errorf(val, "", "weight: %s is secret, so its value cannot be read as a number", name)
		}
		d.p.identity.Attributes[a].Compared = true
		f.Weight = a
	}).
		Doc("The attribute with the tenant's weight, from 1 to 1000. Default: all tenants have weight 1."),
	yamlfile.TextKey("headroom", func(d *parser, f *spec.Fairness, val *yaml.Node, text string) {
		var err error
		if f.Headroom, err = bucket.ParseHeadroom(text); err != nil {
			d.Errorf(val, "headroom: 25%", "headroom: %v", err)
		}
	}).Takes(schema.Schema{Type: schema.Types{"string", "integer"}, Pattern: `^([0-9]+|[0-9.]+ ?%)$`, Minimum: new(int64(0))}).
		Doc("The part of each limit that stays free for the tenants within their share: a percentage such as `25%`, or a number of " +
			"hits. At most half of the limit. Default: 5% of a large limit, and more of a small one."),
}

func readFair(d *parser, r *Rule, key, val *yaml.Node) {
	if val.Kind != yaml.MappingNode {
		d.Errorf(val, fairHint, "fair must be a map with the fields: by, weight, headroom")
		return
	}
	f := &spec.Fairness{Weight: spec.NoWeight}
	if seen := yamlfile.Fields(d, val, "fair", fairFields, f); seen["by"] == nil {
		d.Errorf(key, fairHint, "fair is missing by, the attribute that identifies a tenant")
	}
	if len(f.By.Parts) > 0 {
		r.Fair = f
	}
}

// checkFair checks `fair` against the rest of its rule.
func (d *parser) checkFair(r *Rule, at *yaml.Node) {
	if r.Fair == nil || r.Unlimited || d.Problems.Err() {
		return
	}
	limits, by := r.AllLimits(), r.Fair.By.Parts[0]
	canBeFair := func(l transport.Limit) bool { return l.CanBeFair() }
	switch {
	case r.Blocked:
		d.Errorf(at, "", "fair has no effect: a rule with limits: blocked denies every request")
	case slices.ContainsFunc(limits, func(l transport.Limit) bool { return l.LocksOut() }):
		d.Errorf(at, "move the lockout to a rule that counts by the tenant",
			"fair and lockout are mutually exclusive: one tenant would lock out all tenants of the key")
	case r.Shared:
		d.Errorf(at, "", "fair and shared are mutually exclusive: a check that carries its own limits names no tenant")
	case !slices.ContainsFunc(limits, canBeFair):
		d.Errorf(at, "add a limit with a shorter window",
			"fair has no effect: it applies to concurrency limits and to rates with a window of up to %v", bucket.MaxFairWindow)
	case len(r.Keys) > 0 && yamlfile.Every(r.Keys, func(k *callers.Key) bool { return slices.Contains(*k, by) }):
		d.Errorf(at, "key: everyone", "fair has no effect: the key includes %s, so no two tenants share a counter",
			d.p.identity.Attributes[by].Name)
	default:
		for _, l := range limits {
			if headroom := r.Fair.Headroom; l.CanBeFair() && int64(headroom) > int64(l.Max()/2) {
				d.At(yamlfile.Warning, at, "lower it, or write a percentage such as headroom: 25%",
					"rule %s: a headroom of %v is more than half of %s, so it is %d", yamlfile.Quote(r.Name), headroom, l.Text, headroom.Of(&l.Limit))
			}
		}
		d.checkFairAttributes(r.Fair, at)
	}
}

// checkFairAttributes warns if callers can get a larger share by inventing tenants or weights.
func (d *parser) checkFairAttributes(f *spec.Fairness, at *yaml.Node) {
	const hint = "take it from a verified token or certificate, from a table, or from a header that your gateway sets"
	by, ip := &d.p.identity.Attributes[f.By.Parts[0]], &d.p.identity.ClientIP
	switch {
	case by.Spoofable:
		d.At(yamlfile.Warning, at, hint, "%s is not verified: a caller gets another share for each %[1]s that it invents", by.Name)
	case by.SetByGateway && !ip.TrustsAny():
		d.At(yamlfile.Warning, at, "add your gateway to client_ip.trusted_proxies, and have it strip "+by.GatewayHeader()+" from client requests",
			"%s is not verified: there are no trusted proxies, so a caller can invent tenants with %s", by.Name, by.GatewayHeader())
	}
	if f.Weight != spec.NoWeight && d.p.identity.IsSpoofable(f.Weight) {
		d.At(yamlfile.Warning, at, hint, "any caller can spoof %s and choose its own weight", d.p.identity.Attributes[f.Weight].Name)
	}
}

// FairText returns a text such as `fair by tenant, weighted by seats`, or "" for a rule without fair.
func (p *Policy) FairText(f *spec.Fairness) string {
	if f == nil {
		return ""
	}
	text := "fair by " + p.identity.KeyText(f.By.Parts)
	if f.Weight != spec.NoWeight {
		text += ", weighted by " + p.identity.Attributes[f.Weight].Name
	}
	if f.Headroom != 0 {
		text += ", with a headroom of " + f.Headroom.String()
	}
	return text
}

// tenant returns the tenant of the request under a rule with fair. It is valid until the plan is
// reused.
//
// Requests whose attribute is absent, unclear or from an untrusted header are all one tenant, such as
// tenant=?, so that omitting or spoofing it gains nothing. Their weight is 1.
func (plan *Plan) tenant(f *spec.Fairness, m *pattern.Pattern) *transport.Tenant {
	l := &plan.lookup
	by := f.By.Parts[0]
	from := len(plan.keyText)
	isKnown := false
	if !l.KeyIsUntrusted(by) {
		plan.keyText, isKnown = l.AppendKey(plan.keyText, &f.By, m, false)
	}
	weight := uint32(1)
	if !isKnown {
		plan.keyText = append(append(plan.keyText, l.Attributes[by].Name...), "=?"...)
	} else if f.Weight != spec.NoWeight && !l.IsUntrusted(&l.Attributes[f.Weight]) {
		if text, _ := l.PlainValue(f.Weight, m); len(text) > 0 { // a failure to parse would allocate
			weight, _ = cost.ParseHits(text)
		}
	}
	plan.tenants = append(plan.tenants, transport.Tenant{
		Name:     slices.Clip(plan.keyText[from:]),
		Weight:   uint16(min(max(weight, 1), bucket.MaxWeight)),
		Headroom: f.Headroom,
	})
	return &plan.tenants[len(plan.tenants)-1]
}

// knownTenant returns a copy of the tenant of a view's check, or nil if the view's caller does not
// identify one.
func (plan *Plan) knownTenant(f *spec.Fairness, t *transport.Tenant) *transport.Tenant {
	if f == nil || plan.lookup.IsUnknown(f.By.Parts[0]) {
		return nil
	}
	clone := t.Clone()
	clone.Probe = f.Weight != spec.NoWeight && plan.lookup.IsUnknown(f.Weight) // the holder knows the weight
	return clone
}

// explainTenant says as which tenant a request counts.
func (plan *Plan) explainTenant(f *spec.Fairness, m *pattern.Pattern) string {
	t := plan.tenant(f, m)
	text := fmt.Sprintf("shared fairly as %s with weight %d", t.Name, t.Weight)
	if f.Headroom != 0 {
		text += " and a headroom of " + f.Headroom.String()
	}
	if bytes.HasSuffix(t.Name, []byte("=?")) {
		text += ", like all requests without a trusted " + plan.lookup.Attributes[f.By.Parts[0]].Name
	}
	return text
}
