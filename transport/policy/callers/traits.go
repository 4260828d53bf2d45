package callers

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file says what is known of an attribute before any request. Each function takes its index in Config.Attributes.

// IsNetwork reports whether an attribute is the client's address, or a network of it.
func (p *Config) IsNetwork(attribute int) bool { return p.Attributes[attribute].IsNetwork() }

// IsAlwaysPresent reports whether every request has all parts of a key.
func (p *Config) IsAlwaysPresent(key Key) bool {
	return yamlfile.Every(key, func(a *int) bool { return slices.ContainsFunc(p.Attributes[*a].Sources, p.alwaysYields) })
}

// alwaysYields reports whether a source has a value in every request. An expression can yield "" from any input, so
// it has one only if it is a constant or one of plainVariables.
func (p *Config) alwaysYields(s request.Source) bool {
	switch s.Kind {
	case request.FromIP, request.FromRequest:
		return true
	case request.FromHeader:
		return s.Name == "Host"
	case request.FromAttribute:
		return p.IsAlwaysPresent(Key{s.Attribute})
	case request.FromExpr:
		return len(s.Of) == 0 || slices.Contains(plainVariables, strings.TrimSpace(s.Name))
	}
	return false
}

// plainVariables have a value in every request.
var plainVariables = []string{"source.address", "request.host", "request.method", "request.path"}

// IsLoginField reports whether an attribute is the field of a body in which a login names its account.
func (p *Config) IsLoginField(attribute int) bool {
	a := &p.Attributes[attribute]
	return slices.ContainsFunc(a.LeafSources, func(s request.Source) bool {
		isField := s.Kind == request.FromJSON || s.Kind == request.FromForm
		name := string(leafOf(s.Kind, []byte(s.Name)))
		return isField && (slices.Contains(loginFields, name) || slices.Contains(loginFields, a.Name))
	})
}

// IsSpoofable reports whether a caller can choose the value of an attribute.
func (p *Config) IsSpoofable(attribute int) bool { return p.Attributes[attribute].Spoofable }

// IsOnlyOfBody reports whether an attribute has no value without the request's body or its size.
func (p *Config) IsOnlyOfBody(attribute int) bool {
	sources := p.Attributes[attribute].LeafSources
	return len(sources) > 0 && yamlfile.Every(sources, func(s *request.Source) bool { return request.IsOfBody(*s) })
}

// IsLookedUpBy reports whether an attribute has a value only if a table lists the value of another one.
func (p *Config) IsLookedUpBy(attribute, by int) bool {
	needsRow := make([]bool, len(p.Attributes))
	leadsThere := func(part request.Source) bool { return part.Attribute == by || needsRow[part.Attribute] }
	for i := range needsRow {
		sources := p.Attributes[i].Sources
		needsRow[i] = len(sources) > 0 && yamlfile.Every(sources, func(s *request.Source) bool {
			return request.IsTable(*s) && slices.ContainsFunc(s.Of, leadsThere)
		})
	}
	return needsRow[attribute]
}
