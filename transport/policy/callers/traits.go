package callers

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file says what is known of an attribute before any request. Each function takes its index in Config.Attributes.

// IsNetwork reports whether an attribute is the client's address, or a network of it.
func (p *Config) IsNetwork(attribute int) bool { return p.Attributes[attribute].IsNetwork() }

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
