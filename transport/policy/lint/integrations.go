package lint

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/cost"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/spec"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file notes what works only in some integrations.

// checkIntegrations notes the rules that need more than a gateway shows. A policy does not say where it
// runs, so one note names them all. `stint verify` tests the real setup.
func (f *File) checkIntegrations() {
	var needy []*spec.Rule
	for _, r := range f.Policy.Rules {
		if r.Per == spec.PerMessage {
			f.checkMessageRule(r)
			continue
		}
		if f.needsBody(r) || r.WithoutResponses() != "" {
			needy = append(needy, r)
		}
		f.checkUnboundedCost(r)
		f.checkOnDisconnect(r)
	}
	if len(needy) > 0 {
		names := yamlfile.TextsOf(needy, func(r **spec.Rule) string { return (*r).Name })
		f.At(yamlfile.Note, needy[0].At.Name, "stint verify URL tests your setup",
			"a gateway that calls /v1/auth may not show the body or the response, which these rules need: %s", strings.Join(names, ", "))
	}
}

func (f *File) needsBody(r *spec.Rule) bool {
	return slices.ContainsFunc(slices.Concat(r.Keys...), f.onlyInBody) ||
		slices.ContainsFunc(r.When, func(c callers.Condition) bool { return f.onlyInBody(c.Attribute) }) ||
		hasCostFromBody(r) || r.Cost.From.Expr.Reads(expr.Size)
}

func hasCostFromBody(r *spec.Rule) bool {
	return r.Cost.From.Kind == request.FromJSON || r.Cost.From.Kind == request.FromForm
}

// checkUnboundedCost notes a cost without a maximum, because a cost that cannot be read is the maximum.
func (f *File) checkUnboundedCost(r *spec.Rule) {
	c, rule := &r.Cost, yamlfile.Quote(r.Name)
	switch {
	case c.Max != 0:
	case hasCostFromBody(r):
		f.At(yamlfile.Note, r.At.Name, fmt.Sprintf("cost: { %s: %s, max: 4096 }", request.SourceKinds[c.From.Kind], c.From.Name),
			"a request with an unreadable body uses up the whole limit of rule %s, because its %s is unknown", rule, c.From.Name)
	case c.From.Expr.Reads(expr.Size):
		f.At(yamlfile.Note, r.At.Name, "add max to the cost", "a request whose size cannot be measured uses up the whole limit of rule %s", rule)
	}
}

// onlyInBody reports whether an attribute can only come from the request's body.
func (f *File) onlyInBody(a int) bool {
	sources := f.Callers.Attributes[a].LeafSources
	elsewhere := func(s request.Source) bool { return s.Kind != request.FromJSON && s.Kind != request.FromForm }
	return len(sources) > 0 && !slices.ContainsFunc(sources, elsewhere)
}

// checkTokens notes the first rule that counts the tokens of AI responses.
func (f *File) checkTokens() {
	for _, r := range f.Policy.Rules {
		if r.Cost.Response.Known() && cost.NewReader(&r.Cost.Response).CountsTokens() {
			f.At(yamlfile.Note, r.At.Name, "", "behind ext_proc, Envoy cancels a request whose client leaves, so rule %s then charges an estimate",
				yamlfile.Quote(r.Name))
			return
		}
	}
}

// checkCertificates notes the first attribute that comes from the client certificate.
func (f *File) checkCertificates() {
	isCertificate := func(s request.Source) bool { return s.Kind == request.FromCertificate }
	for i := range f.Callers.Attributes {
		if a := &f.Callers.Attributes[i]; slices.ContainsFunc(a.Sources, isCertificate) {
			f.At(yamlfile.Note, f.NameAt[i], "", "the Python and JavaScript middleware do not see client certificates: "+
				"there, %s is absent unless the application supplies it by name", a.Name)
			return
		}
	}
}

// checkApplication notes the attributes that only an application can supply.
func (f *File) checkApplication() {
	for i := range f.Callers.Attributes {
		if a := &f.Callers.Attributes[i]; a.ComesFromApplication() {
			f.At(yamlfile.Note, f.NameAt[i], "", "%s comes from the middleware's attributes or from a check; "+
				"at stint proxy, /v1/auth and ext_proc it is absent", a.Name)
		}
	}
}

// checkOnDisconnect says where `on_disconnect: wait` has no effect.
func (f *File) checkOnDisconnect(r *spec.Rule) {
	switch name := yamlfile.Quote(r.Name); {
	case r.OnDisconnect != spec.WaitOnDisconnect:
	case r.Shadow:
		f.At(yamlfile.Note, r.At.Name, "", "on_disconnect: wait has no effect while rule %s is a shadow rule, which must not change what the backend sees", name)
	default:
		f.At(yamlfile.Note, r.At.Name, "", "on_disconnect: wait applies only in stint proxy: a middleware frees the slots of rule %s "+
			"when its application ends the request, and ext_proc when the client leaves", name)
	}
}

// checkMessageRule says where a rule with `per: message` has no effect.
func (f *File) checkMessageRule(r *spec.Rule) {
	name := yamlfile.Quote(r.Name)
	if r == f.Policy.Rules[slices.IndexFunc(f.Policy.Rules, (*spec.Rule).CountsMessages)] { // once for all such rules
		f.At(yamlfile.Note, r.At.Name, "", "only stint proxy sees messages: rules with per: message do not apply in any middleware, "+
			"behind another proxy's check or ext_proc, at /v1/check or to gRPC-Web")
	}
	if r.Denied != nil {
		f.At(yamlfile.Note, r.At.Name, "", "of denied, only the grpc- headers apply under rule %s: a WebSocket always gets close code 1008", name)
	}
	for i := range r.Patterns {
		methods := r.Patterns[i].Methods
		if len(methods) > 0 && !slices.Contains(methods, http.MethodGet) && !slices.Contains(methods, http.MethodPost) {
			f.At(yamlfile.Warning, r.At.Match[i], "remove the method", "match %s selects no messages: a WebSocket opens with GET, and a gRPC stream with POST",
				yamlfile.Quote(r.Patterns[i].Text))
		}
	}
	for a := range f.Callers.Attributes {
		if !f.Callers.IsOnlyOfBody(a) {
			continue
		}
		attribute := f.Callers.Attributes[a].Name
		if r.Condition(a) != nil || slices.Contains(r.Distinct.Parts, a) || (r.Quota != nil && r.Quota.From == a) {
			f.At(yamlfile.Warning, r.At.Name, "", "under rule %s, %s is always absent: %s", name, attribute, spec.UnreadPayloads)
		} else if r.KeyWith(a) >= 0 {
			f.At(yamlfile.Note, r.At.Name, "", "rule %s skips the key %s: %s", name, attribute, spec.UnreadPayloads)
		}
	}
}
