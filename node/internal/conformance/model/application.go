package model

import (
	"slices"
	"strings"
	"time"
)

// FromApplication is the source of an attribute that only the application supplies.
const FromApplication SourceKind = "application"

// evaluate returns the evaluation of a request, without the headers that the middleware ignores.
func (p *Policy) evaluate(request Request, via Integration, now time.Time) evaluation {
	r := evaluation{policy: p, request: request, via: via, now: now}
	if !r.hasSilentCallback() {
		return r
	}
	for _, name := range p.identifyingAttributes() {
		for _, header := range r.gatewayHeadersOf(name) {
			if r.request.Headers.Get(header) != "" {
				r.request.Headers = r.request.Headers.Without(header)
				r.ignored = append(r.ignored, header)
			}
		}
	}
	return r
}

// hasSilentCallback reports whether the callback may be responsible for any attribute.
func (r evaluation) hasSilentCallback() bool {
	declares := slices.ContainsFunc(r.policy.Attributes, func(a Attribute) bool { return a.Sources[0].Kind == FromApplication })
	names := len(r.request.Supplied) + len(r.request.Undefined) + len(r.request.LeftOut)
	return r.via == BeginEnd && r.request.HasCallback && names == 0 && !declares
}

// sourcesOf returns the sources of an attribute, without those that the callback keeps from being read.
func (r evaluation) sourcesOf(a *Attribute) []Source {
	if r.via != BeginEnd || !r.request.HasCallback {
		return a.Sources
	}
	return slices.DeleteFunc(slices.Clone(a.Sources), func(s Source) bool {
		isNamed := slices.Contains(r.request.Undefined, a.Name) || slices.Contains(r.request.LeftOut, a.Name)
		isSent := func(header string) bool { return r.request.Headers.Get(header) != "" }
		if isNamed && s.Kind == FromTable {
			return r.isFromUntrustedClient() && slices.ContainsFunc(r.gatewayHeadersOfKey(s), isSent)
		}
		if slices.Contains(r.request.Undefined, a.Name) {
			return !slices.Contains([]SourceKind{FromClaim, FromCertificate}, s.Kind)
		}
		return slices.Contains(r.request.LeftOut, a.Name) && s.Kind == FromHeader && slices.Contains(GatewayHeaders, s.Name)
	})
}

// identifyingAttributes returns the attributes by which rules count requests or tenants.
func (p *Policy) identifyingAttributes() (names []string) {
	for _, rule := range p.Rules {
		key := rule.Key
		if len(key) == 0 && len(rule.Descriptor) == 0 && !rule.Unlimited {
			key = p.Key
		}
		for _, alternative := range key {
			names = append(names, strings.Split(alternative, "+")...)
		}
		if rule.Fair != nil {
			names = append(names, rule.Fair.By)
		}
	}
	return names
}

// gatewayHeadersOf returns the gateway's headers on which an attribute depends. One that is supplied
// depends on none.
func (r evaluation) gatewayHeadersOf(name string) (headers []string) {
	attribute := r.policy.Attribute(name)
	if attribute == nil || (r.request.HasCallback && len(r.request.Supplied.Values(name)) > 0) {
		return nil
	}
	for _, s := range r.sourcesOf(attribute) {
		switch {
		case s.Kind == FromHeader && slices.Contains(GatewayHeaders, s.Name):
			headers = append(headers, s.Name)
		case s.Kind == FromTable:
			headers = append(headers, r.gatewayHeadersOfKey(s)...)
		case s.Name == OrgWithPrefix:
			headers = append(headers, "X-Org")
		}
	}
	return headers
}

// lacksIgnoredHeader reports whether an attribute depends on a header that was sent, but ignored.
func (r evaluation) lacksIgnoredHeader(name string) bool {
	isIgnored := func(header string) bool { return slices.Contains(r.ignored, header) }
	return slices.ContainsFunc(r.gatewayHeadersOf(name), isIgnored)
}

// SuppliedAttributes returns what the application's callback returns, or nil without a callback.
func (r *Request) SuppliedAttributes() map[string]string {
	if !r.HasCallback {
		return nil
	}
	attributes := map[string]string{}
	for _, f := range r.Supplied {
		attributes[f.Name] = f.Value
	}
	return attributes
}

// gatewayHeadersOfKey is gatewayHeadersOf for the attributes that select the row of a table.
func (r evaluation) gatewayHeadersOfKey(s Source) (headers []string) {
	for _, name := range s.byNames() {
		headers = append(headers, r.gatewayHeadersOf(name)...)
	}
	return headers
}
