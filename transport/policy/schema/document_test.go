package schema

import (
	"strings"
	"testing"
)

func TestADefinitionIsWrittenOnce(t *testing.T) {
	zero := Named("zero", Exactly(0))
	root := Object(Properties{
		{Name: "b", Value: MapOf(Named("zeros", OneOrMore(zero, 2))), IsRequired: true},
		{Name: "a", Value: Flag.WithDefault(false)},
	})
	text, err := Document{Title: "t", Root: root}.JSON()
	const want = `{"$schema":"http://json-schema.org/draft-07/schema#","title":"t","type":"object","additionalProperties":false,"required":["b"],` +
		`"properties":{"b":{"type":"object","additionalProperties":{"$ref":"#/definitions/zeros"}},"a":{"type":"boolean","default":false}},` +
		`"definitions":{"zero":{"const":0},` +
		`"zeros":{"anyOf":[{"$ref":"#/definitions/zero"},{"type":"array","minItems":1,"maxItems":2,"items":{"$ref":"#/definitions/zero"}}]}}}`
	if got := strings.Join(strings.Fields(string(text)), ""); got != want || err != nil {
		t.Errorf("JSON() = %s, %v\nwant %s", got, err, want)
	}
}

func TestTwoDefinitionsCannotShareAName(t *testing.T) {
	root := AnyOf(Named("value", Text), ListOf(Named("value", Flag), 0, Unbounded))
	if text, err := (Document{Root: root}).JSON(); err == nil {
		t.Errorf("JSON() = %s, want an error", text)
	}
}
