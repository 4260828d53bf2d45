package yamlfile

import "github.com/stint-limiter/stint/transport/policy/schema"

// This file describes a table of fields to editors. None of it changes how a field is read: its reader reports a wrong or
// missing value itself, with a position and a hint.

// Takes says which values the field accepts. It replaces what was said of them before, so it precedes Default and Doc.
func (f Field[D, T]) Takes(values schema.Schema) Field[D, T] {
	f.Value = values
	return f
}

// Default says which value applies if the field is absent.
func (f Field[D, T]) Default(value any) Field[D, T] { return f.Takes(f.Value.WithDefault(value)) }

// Doc adds the text that editors show for the field.
func (f Field[D, T]) Doc(description string) Field[D, T] { return f.Takes(f.Value.Doc(description)) }

// Required says that a map must have the field.
func (f Field[D, T]) Required() Field[D, T] {
	f.IsRequired = true
	return f
}

// Object returns the schema of the maps that a table of fields reads.
func Object[D, T any](table []Field[D, T]) schema.Schema {
	var properties schema.Properties
	for _, f := range table {
		properties = append(properties, f.Property)
	}
	return schema.Object(properties)
}
