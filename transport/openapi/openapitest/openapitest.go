// Package openapitest compares what a node answers with the documents of package openapi.
package openapitest

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/getkin/kin-openapi/openapi3"
)

// Load returns a document. It fails the test if the document or one of its examples is wrong.
//
// Clients must bear fields that the document lacks, but tests must not: they show which fields the
// document lacks. So the schemas that are returned forbid them.
func Load(t testing.TB, document []byte) *openapi3.T {
	t.Helper()
	doc, err := openapi3.NewLoader().LoadFromData(document)
	if err != nil {
		t.Fatal(err)
	}
	if err := doc.Validate(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, schema := range doc.Components.Schemas {
		forbidMore(schema)
	}
	for _, path := range doc.Paths.Map() {
		for _, operation := range path.Operations() {
			for _, response := range operation.Responses.Map() {
				for _, media := range response.Value.Content {
					forbidMore(media.Schema)
				}
			}
		}
	}
	return doc
}

// forbidMore forbids fields that a schema does not name, in it and in all that it has.
func forbidMore(schema *openapi3.SchemaRef) {
	if schema == nil || schema.Value == nil {
		return
	}
	s := schema.Value
	more := &s.AdditionalProperties
	if len(s.Properties) > 0 && more.Has == nil && more.Schema == nil {
		more.Has = new(bool)
	}
	forbidMore(more.Schema)
	forbidMore(s.Items)
	for _, property := range s.Properties {
		forbidMore(property)
	}
}

// Fits returns what is wrong with a JSON text by a schema, or nil.
func Fits(schema *openapi3.SchemaRef, text []byte) error {
	var value any
	if err := json.Unmarshal(text, &value); err != nil {
		return fmt.Errorf("%w: %s", err, text)
	}
	return schema.Value.VisitJSON(value)
}
