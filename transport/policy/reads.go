package policy

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file lists what a policy reads, so that middleware can withhold the rest from the nodes.

// Inputs are the sources that a policy reads.
type Inputs struct {
	Request, Response []request.Source
	// HasWholeQuery means that the query is read as a text, and not only by the names of its parameters.
	HasWholeQuery bool
	// FieldRoutes are the starts of the requests whose body fields a rule probably reads, such as "POST /login".
	FieldRoutes []string
	// MethodPaths are the starts of the paths on which the _method of a form probably matters, such as "/items/".
	MethodPaths []string
}

// InputsOf is no method, because those of a Policy are documented.
func InputsOf(p *Policy) (in Inputs) {
	for i := range p.identity.Attributes {
		in.Request = append(in.Request, p.identity.Attributes[i].LeafSources...)
	}
	if p.identity.JWT != nil {
		for _, carrier := range p.identity.JWT.Carriers {
			in.Request = append(in.Request, carrier.From)
		}
	}
	for _, r := range p.rules {
		in.Request = append(in.Request, r.Cost.Value.LeafSources...)
		final := &r.Cost.Response
		in.Response = append(in.Response, request.Source{Kind: request.FromHeader, Header: final.Header})
		for i, s := range final.Expr.Of {
			if final.Expr.Expr.Inputs[i].OfResponse() {
				in.Response = append(in.Response, s)
			} else {
				in.Request = append(in.Request, s)
			}
		}
	}
	isURI := func(s request.Source) bool { return s.Kind == request.FromRequest && s.Name == expr.URI }
	in.HasWholeQuery = slices.ContainsFunc(in.Request, isURI) || p.identity.HasDescriptorEntry("path")
	for _, r := range p.requestRules {
		if readsOnlyFields(&p.identity, r) {
			in.FieldRoutes = append(in.FieldRoutes, startsOf(r.Patterns)...)
		}
	}
	for _, m := range p.ofOtherMethods {
		in.MethodPaths = append(in.MethodPaths, pathStartOf(m))
	}
	return in
}

// readsOnlyFields reports whether the keys, the conditions and the cost of a rule read the body, but not all of it.
func readsOnlyFields(identity *callers.Config, r *Rule) bool {
	attributes := slices.Clone(r.Distinct.Parts)
	for _, key := range r.Keys {
		attributes = append(attributes, key...)
	}
	for _, c := range r.When {
		attributes = append(attributes, c.Attribute)
	}
	sources := slices.Clone(r.Cost.Value.LeafSources)
	for _, attribute := range attributes {
		sources = append(sources, identity.Attributes[attribute].LeafSources...)
	}
	return slices.ContainsFunc(sources, request.IsField) && !slices.ContainsFunc(sources, request.IsWholeBody)
}

// startsOf returns each method of the patterns with the start of its path.
func startsOf(patterns []pattern.Pattern) (starts []string) {
	if len(patterns) == 0 {
		patterns = []pattern.Pattern{{}}
	}
	for _, m := range patterns {
		methods := m.Methods
		if len(methods) == 0 {
			methods = []string{http.MethodPost, http.MethodPut, http.MethodPatch}
		}
		for _, method := range methods {
			starts = append(starts, method+" "+pathStartOf(&m))
		}
	}
	return starts
}

// pathStartOf returns the path of a pattern up to the first wildcard.
func pathStartOf(m *pattern.Pattern) string {
	var path strings.Builder
	for _, segment := range m.Segments {
		path.WriteString("/")
		if segment.Wild {
			break
		}
		path.WriteString(segment.Text)
	}
	return cmp.Or(path.String(), "/")
}
