package callers

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/internal/request"
)

// An application's middleware can have a callback that supplies attributes by name, such as the user
// of a session. A policy declares them with `application: true`, or else gives them a header that is
// never meant to be read.
//
// In the second case, the policy does not say which headers those are. A callback that leaves out the
// user of an anonymous visitor must not let that visitor name one. So with a callback, a gateway's
// header identifies the caller only if it is known to come from a gateway (trustsHeaders). Otherwise
// it is ignored.

// ComesFromApplication reports whether the policy declares that only the application supplies a.
func (a *Attribute) ComesFromApplication() bool {
	return len(a.Sources) == 1 && a.Sources[0].Kind == request.FromApplication
}

// HasApplicationAttribute reports whether an attribute has `application: true`.
func (p *Config) HasApplicationAttribute() bool {
	return slices.ContainsFunc(p.Attributes, func(a Attribute) bool { return a.ComesFromApplication() })
}

// MarkIdentifying notes that a rule counts by these attributes.
func (p *Config) MarkIdentifying(parts Key) {
	for _, part := range parts {
		for _, s := range p.Attributes[part].LeafSources {
			isKnown := slices.ContainsFunc(p.identityHeaders, func(known request.Source) bool { return known.Name == s.Name })
			if isSetByGateway(&s) && !isKnown {
				p.identityHeaders = append(p.identityHeaders, s)
			}
		}
	}
}

// ignoredHeaders returns the sources of the headers that r has, but that do not identify its caller
// because the application's callback may be responsible for them.
func (p *Config) ignoredHeaders(r *request.Request) (ignored []request.Source) {
	if r.Callback == request.NoCallback || p.trustsHeaders(r) {
		return nil
	}
	for _, s := range p.identityHeaders {
		if r.Header != nil && len(r.Header(s.Header)) > 0 {
			ignored = append(ignored, s)
		}
	}
	return ignored
}

// DoubtedHeader returns a gateway's header that r has, but that is not accepted in full because the
// application's callback may be responsible for it. It returns "" if there is none.
func (p *Config) DoubtedHeader(r *request.Request) string {
	if ignored := p.ignoredHeaders(r); len(ignored) > 0 {
		return ignored[0].Name
	}
	if r.Callback != request.SilentCallback || r.Header == nil || p.trustsHeaders(r) {
		return ""
	}
	for i := range p.Attributes {
		for _, s := range p.Attributes[i].LeafSources {
			if isSetByGateway(&s) && len(r.Header(s.Header)) > 0 {
				return s.Name
			}
		}
	}
	return ""
}

// lacksIgnoredHeader reports whether an absent attribute might have had a value from an ignored
// header. A rule that has no other key then counts the request under a shared one. Skipping the rule
// would lift its limit in the case that a gateway did set the header.
func (l *Lookup) lacksIgnoredHeader(attribute int) bool {
	return len(l.ignored) > 0 && l.readsHeader(&l.Attributes[attribute], func(s *request.Source) bool {
		return slices.ContainsFunc(l.ignored, func(ignored request.Source) bool { return ignored.Name == s.Name })
	})
}

// ReplacedHeader returns an attribute that r supplies by name although the policy reads it from a
// gateway's header, and that header.
func (p *Config) ReplacedHeader(r *request.Request) (attribute, header string) {
	for i := range p.Attributes {
		a := &p.Attributes[i]
		if _, given := r.Attributes[a.Name]; given && len(a.Sources) == 1 && isSetByGateway(&a.Sources[0]) {
			return a.Name, a.Sources[0].Name
		}
	}
	return "", ""
}
