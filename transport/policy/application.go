package policy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/internal/request"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
)

// This file explains where a policy and an application disagree about who supplies an attribute.

// ApplicationAttributes implements [bridge.Policy].
func (p policyHooks) ApplicationAttributes() (names []string) {
	for i := range p.identity.Attributes {
		if a := &p.identity.Attributes[i]; a.ComesFromApplication() {
			names = append(names, a.Name)
		}
	}
	return names
}

// CallbackWarning implements [bridge.Policy].
func (p policyHooks) CallbackWarning(r *Request) string {
	if r.Callback == request.NoCallback {
		names := p.ApplicationAttributes()
		if len(names) == 0 {
			return ""
		}
		return fmt.Sprintf("policy %s takes %s from the application, but the middleware has no attributes function: pass one",
			p.Name, strings.Join(names, ", "))
	}
	if header := p.identity.DoubtedHeader(r); header != "" {
		return fmt.Sprintf("policy %s does not accept the header %s, because the application may be responsible for its value: "+
			"declare the application's attributes with { application: true }, and list a gateway that sets the header in "+
			"client_ip.trusted_proxies", p.Name, header)
	}
	if attribute, header := p.identity.ReplacedHeader(r); attribute != "" {
		return fmt.Sprintf("the application supplies %[2]s, which policy %[1]s reads from the header %[3]s: "+
			"declare %[2]s: { application: true }, so that no client can send it", p.Name, attribute, header)
	}
	return ""
}

// checkSupplied returns an error if a simulated request supplies a value that the policy would ignore.
func (p *Policy) checkSupplied(attributes map[string]string) error {
	known := p.identity.AttributeNames()
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if !slices.Contains(known, name) {
			return fmt.Errorf("the policy has no attribute %s; it has: %s", yamlfile.Quote(name), strings.Join(known, ", "))
		}
	}
	return nil
}

// lintApplication notes the attributes that only an application can supply.
func (d *parser) lintApplication() {
	for i := range d.p.identity.Attributes {
		if a := &d.p.identity.Attributes[i]; a.ComesFromApplication() {
			d.At(Note, d.Reader.NameAt[i], "", "%s comes from the middleware's attributes or from a check; "+
				"at stint proxy and /v1/auth it is absent", a.Name)
		}
	}
}
