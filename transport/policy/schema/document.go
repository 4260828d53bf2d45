package schema

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"
	"slices"
)

// A Document is a schema that stands in a file of its own.
type Document struct {
	Title   string
	Comment string // for those who open the file; editors do not show it
	Root    Schema
}

// JSON returns the file, with the definitions that Root refers to.
func (d Document) JSON() ([]byte, error) {
	definitions := map[string]*Definition{}
	if err := d.Root.collect(definitions); err != nil {
		return nil, err
	}
	file := struct {
		Draft   string `json:"$schema"`
		Comment string `json:"$comment,omitzero"`
		Title   string `json:"title"`
		Schema
		Definitions map[string]Schema `json:"definitions,omitempty"`
	}{"http://json-schema.org/draft-07/schema#", d.Comment, d.Title, d.Root, map[string]Schema{}}
	for name, definition := range definitions {
		file.Definitions[name] = definition.schema
	}
	text, err := json.Marshal(file, json.Deterministic(true), jsontext.WithIndent("  "))
	return append(text, '\n'), err
}

// collect adds the definitions that s refers to, directly or not.
func (s Schema) collect(definitions map[string]*Definition) error {
	if s.Ref != nil {
		if known := definitions[s.Ref.name]; known != nil && known != s.Ref {
			return fmt.Errorf("two schemas have the name %s", s.Ref.name)
		}
		definitions[s.Ref.name] = s.Ref
	}
	for _, part := range s.parts() {
		if err := part.collect(definitions); err != nil {
			return err
		}
	}
	return nil
}

// parts returns the schemas that s contains or refers to.
func (s Schema) parts() []Schema {
	parts := slices.Concat(s.AnyOf, s.OneOf)
	for _, part := range []*Schema{s.Items, s.PropertyNames, s.Not} {
		if part != nil {
			parts = append(parts, *part)
		}
	}
	for _, p := range s.Properties {
		parts = append(parts, p.Value)
	}
	if value, isMap := s.AdditionalProperties.(Schema); isMap {
		parts = append(parts, value)
	}
	if s.Ref != nil {
		parts = append(parts, s.Ref.schema)
	}
	return parts
}

// MarshalText returns the reference to the definition.
func (d *Definition) MarshalText() ([]byte, error) { return []byte("#/definitions/" + d.name), nil }

// MarshalJSONTo writes a single type without a list.
func (t Types) MarshalJSONTo(e *jsontext.Encoder) error {
	if len(t) == 1 {
		return json.MarshalEncode(e, t[0])
	}
	return json.MarshalEncode(e, []string(t))
}

// MarshalJSONTo writes an object.
func (properties Properties) MarshalJSONTo(e *jsontext.Encoder) error {
	if err := e.WriteToken(jsontext.BeginObject); err != nil {
		return err
	}
	for _, p := range properties {
		if err := e.WriteToken(jsontext.String(p.Name)); err != nil {
			return err
		}
		if err := json.MarshalEncode(e, p.Value); err != nil {
			return err
		}
	}
	return e.WriteToken(jsontext.EndObject)
}
