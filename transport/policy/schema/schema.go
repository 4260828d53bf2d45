// Package schema builds a JSON Schema (draft 7), from which editors complete and explain a policy file.
//
// It has only the keywords that policies need. The tables of fields say what each field takes, and yamlfile.Object turns
// a table into a [Schema].
package schema

// A Schema describes a value. Its fields are the keywords of the same names, and the zero Schema accepts everything.
// Methods return a changed copy, so a Schema can be shared.
type Schema struct {
	Description string      `json:"description,omitzero"`
	Ref         *Definition `json:"$ref,omitzero"`
	Type        Types       `json:"type,omitzero"`
	Enum        []string    `json:"enum,omitzero"`
	Const       any         `json:"const,omitzero"`
	Default     any         `json:"default,omitzero"`

	Pattern   string `json:"pattern,omitzero"`
	MinLength int    `json:"minLength,omitzero"`
	MaxLength int    `json:"maxLength,omitzero"`
	Minimum   *int64 `json:"minimum,omitzero"`
	Maximum   *int64 `json:"maximum,omitzero"`

	MinItems int     `json:"minItems,omitzero"`
	MaxItems int     `json:"maxItems,omitzero"`
	Items    *Schema `json:"items,omitzero"`

	MinProperties        int        `json:"minProperties,omitzero"`
	MaxProperties        int        `json:"maxProperties,omitzero"`
	PropertyNames        *Schema    `json:"propertyNames,omitzero"`
	AdditionalProperties any        `json:"additionalProperties,omitzero"` // false, or a Schema
	Required             []string   `json:"required,omitzero"`
	Properties           Properties `json:"properties,omitzero"`

	AnyOf []Schema `json:"anyOf,omitzero"`
	OneOf []Schema `json:"oneOf,omitzero"`
	Not   *Schema  `json:"not,omitzero"`
}

// Types are the names of JSON types, such as string or object. A value must have one of them.
type Types []string

// A Property is one field of an object.
type Property struct {
	Name       string
	Value      Schema
	IsRequired bool
}

// Properties keep their order in the document.
type Properties []Property

// A Definition is a schema that the document states once, however many values have it.
type Definition struct {
	name   string
	schema Schema
}

// Unbounded is the maximum of a list or a map for which the schema states none.
const Unbounded = 0

var (
	// Text accepts any string.
	Text = Schema{Type: Types{"string"}}
	// Flag accepts true and false.
	Flag = Schema{Type: Types{"boolean"}}
	// Scalar accepts all that is neither a list nor a map, including null.
	Scalar = Schema{Type: Types{"string", "number", "boolean", "null"}}
)

// Named returns a reference to s. The name must be unique in a document.
func Named(name string, s Schema) Schema { return Schema{Ref: &Definition{name, s}} }

// Matching accepts the strings that contain a match of a regular expression.
func Matching(pattern string) Schema { return Schema{Type: Text.Type, Pattern: pattern} }

// TextOfLength accepts the strings whose length is in a range.
func TextOfLength(least, most int) Schema {
	return Schema{Type: Text.Type, MinLength: least, MaxLength: most}
}

// Words accepts only these strings.
func Words(words ...string) Schema { return Schema{Enum: words} }

// Exactly accepts only one value.
func Exactly(value any) Schema { return Schema{Const: value} }

// Between accepts the integers of a range, including its ends.
func Between(least, most int64) Schema {
	return Schema{Type: Types{"integer"}, Minimum: &least, Maximum: &most}
}

// AnyOf accepts what one of the alternatives accepts.
func AnyOf(alternatives ...Schema) Schema { return Schema{AnyOf: alternatives} }

// ListOf accepts lists whose number of items is in a range.
func ListOf(item Schema, least, most int) Schema {
	return Schema{Type: Types{"array"}, Items: &item, MinItems: least, MaxItems: most}
}

// OneOrMore accepts one item, or a list of them that is not empty.
func OneOrMore(item Schema, most int) Schema { return AnyOf(item, ListOf(item, 1, most)) }

// OneOrList is like OneOrMore, but the list may be empty.
func OneOrList(item Schema, most int) Schema { return AnyOf(item, ListOf(item, 0, most)) }

// MapOf accepts maps whose keys are the author's choice.
func MapOf(value Schema) Schema { return Schema{Type: Types{"object"}, AdditionalProperties: value} }

// Object accepts maps that have no other keys than these.
func Object(properties Properties) Schema {
	s := Schema{Type: Types{"object"}, Properties: properties, AdditionalProperties: false}
	for _, p := range properties {
		if p.IsRequired {
			s.Required = append(s.Required, p.Name)
		}
	}
	return s
}

// Doc adds the text that editors show. It is Markdown.
func (s Schema) Doc(description string) Schema {
	s.Description = description
	return s
}

// WithDefault adds the value that applies if the field is absent.
func (s Schema) WithDefault(value any) Schema {
	s.Default = value
	return s
}

// WithKeys restricts the keys of a map.
func (s Schema) WithKeys(key Schema) Schema {
	s.PropertyNames = &key
	return s
}

// WithEntries restricts the number of entries of a map.
func (s Schema) WithEntries(least, most int) Schema {
	s.MinProperties, s.MaxProperties = least, most
	return s
}
