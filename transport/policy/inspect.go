package policy

import (
	"cmp"
	"embed"
	"net/netip"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/internal/engine/cost"
	"github.com/stint-limiter/stint/transport/internal/engine/pattern"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
)

// A Rule summarizes one rule of a policy.
type Rule struct {
	Name   string
	Limits []transport.Limit // excluding overrides
	Shadow bool
}

// Rules returns the rules in file order.
func (p *Policy) Rules() []Rule {
	out := make([]Rule, len(p.rules))
	for i, r := range p.rules {
		out[i] = Rule{r.name, slices.Clone(r.limits), r.shadow}
	}
	return out
}

// ReadsHost reports whether any pattern matches on the host.
func (p *Policy) ReadsHost() bool {
	var all []pattern.Pattern
	exempt := slices.Clone(p.exempt)
	for _, r := range p.rules {
		all, exempt = append(all, r.patterns...), append(exempt, r.exempt...)
		for _, of := range r.cost.ByPattern {
			all = append(all, of.Pattern)
		}
	}
	for _, e := range exempt {
		all = append(all, e.Patterns...)
	}
	return slices.ContainsFunc(all, func(m pattern.Pattern) bool { return m.Host != "" })
}

// Shares reports whether the named rule exists and is shared, that is, uses the same counters as
// checks that specify their own limits.
func (p *Policy) Shares(name string) bool {
	return slices.ContainsFunc(p.rules, func(r *rule) bool { return r.name == name && r.shared })
}

// A Source is a part of a request from which rules read a value.
type Source struct {
	Attribute string // the name of the value in Request.Attributes
	Text      string // as written in the file: `header: X-User-Id`
	Header    string // the canonical name of the header it is read from, or ""
	Body      bool   // the value is read from the body
	Cost      bool   // the value is the request's cost, not an attribute
}

// Sources returns the sources of all attributes used in keys or conditions, in file order, followed
// by the sources of costs.
func (p *Policy) Sources() []Source {
	var out []Source
	var add func(name string, sources []request.Source, cost bool)
	add = func(name string, sources []request.Source, cost bool) {
		for _, s := range sources {
			switch s.Kind {
			case request.FromIP, request.FromRequest: // always available
			case request.FromAttribute, request.FromTable: // the attribute it refers to has its own entry
			case request.FromSize:
				out = append(out, Source{Attribute: name, Text: "the size of the body", Body: true, Cost: cost})
			case request.FromClaim:
				out = append(out, p.claimSources(name, &s)...)
			case request.FromExpr:
				for i := range s.Of {
					add(cmp.Or(s.Of[i].Name, "request.json"), s.Of[i:i+1], cost)
				}
			default:
				out = append(out, Source{
					Attribute: name,
					Text:      request.SourceKinds[s.Kind] + ": " + cmp.Or(s.Name, name),
					Header:    s.Header,
					Body:      s.Kind == request.FromJSON || s.Kind == request.FromForm,
					Cost:      cost,
				})
			}
		}
	}
	for i := range p.identity.Attributes {
		counts := func(r *rule) bool { return r.keyWith(i) >= 0 || slices.Contains(r.fair.attributes(), i) }
		if a := &p.identity.Attributes[i]; a.UsedAsInput || a.Compared || slices.ContainsFunc(p.rules, counts) {
			add(a.Name, a.Sources, false)
		}
	}
	for _, r := range p.rules {
		add(r.cost.Value.Name, r.cost.Value.Sources, true)
	}
	return out
}

// TrustsPeer reports whether peer is a trusted proxy. A proxy should forward client address headers
// only from such a peer.
func (p *Policy) TrustsPeer(peer netip.Addr) bool {
	return p.identity.ClientIP.Trusts(caller.PlainAddr(peer), 1)
}

// ListsPeer implements [bridge.Policy].
func (p policyHooks) ListsPeer(peer netip.Addr) bool {
	return slices.ContainsFunc(p.identity.ClientIP.Listed, func(listed netip.Prefix) bool { return listed.Contains(caller.PlainAddr(peer)) })
}

// ClientHeaders returns the canonical names of the headers in which trusted proxies send the client
// address.
func (p *Policy) ClientHeaders() []string { return p.identity.ClientIP.Headers }

// Unbelieved returns the name of a header that selects limits but that stint proxy never trusts,
// because the policy does not set trusted_proxies. It returns "" if there is no such header.
func (p *Policy) Unbelieved() string {
	for _, a := range p.identity.Attributes {
		if !p.identity.ClientIP.Configured && a.SetByGateway && a.Compared {
			return a.GatewayHeader()
		}
	}
	return ""
}

// WithoutAnswers describes how each rule that needs the API's response behaves in an integration
// that does not see responses, such as /v1/auth.
func (p *Policy) WithoutAnswers() []string {
	var all []string
	for _, r := range p.rules {
		if s := r.withoutResponses(); s != "" {
			all = append(all, "rule "+r.name+": "+s)
		}
	}
	return all
}

// withoutResponses describes the rule's behavior in an integration that does not see responses. It
// returns "" if the rule does not need them.
func (r *rule) withoutResponses() string {
	var all []string
	if len(r.outcomes.Statuses) > 0 {
		all = append(all, "every request counts, regardless of its response status")
	}
	if r.cost.Response.Known() {
		all = append(all, "the estimated cost is never corrected")
	}
	switch { // a concurrency limit cannot be enforced if nothing reports the end of a request
	case !cost.HasConcurrencyLimit(r.allLimits()):
	case r.shadow:
		all = append(all, "concurrent requests are not counted")
	case r.mode == transport.Allow:
		all = append(all, "its concurrency limit is not enforced, because failure_mode is allow")
	case r.mode == transport.Deny:
		all = append(all, "its requests are denied with 503, because its concurrency limit cannot be enforced and failure_mode is deny")
	default:
		all = append(all, "the node's --failure-mode decides its requests, because its concurrency limit cannot be enforced")
	}
	return strings.Join(all, "; ")
}

// examples holds the starter policy, the models of published APIs, and their test files.

//go:embed examples/*.yaml examples/tests/*.yaml
var examples embed.FS

// ExampleNames returns the sorted names that [Example] accepts.
func ExampleNames() []string {
	return []string{
		"airtable", "anthropic", "binance", "hubspot", "ipto", "kraken",
		"license-api", "stripe", "web3market", "xola", "youtube", "zendesk",
	}
}

// Example returns a copy of the named example policy, which models the published limits of a real
// API. It is the output of `stint policy example NAME`.
func Example(name string) ([]byte, bool) {
	b, err := examples.ReadFile("examples/" + name + ".yaml")
	return b, err == nil && slices.Contains(ExampleNames(), name)
}

// ExampleTests returns a copy of the test file for the named example, in the format of [ParseTests].
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func ExampleTests(name string) ([]byte, bool) {
	b, err := examples.ReadFile("examples/tests/" + name + ".yaml")
	return b, err == nil
}

// Init returns a copy of the commented starter policy that `stint policy init` prints. It parses
// without warnings.
func Init() []byte {
	b, _ := examples.ReadFile("examples/init.yaml")
	return b
}
