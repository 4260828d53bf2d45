package conformance

import (
	"encoding/json"
	"go/build"
	"os"
	"path"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/node/internal/conformance/scenario"
)

// A schema is the part of JSON Schema that says where keys occur.
type schema struct {
	Ref                  string `json:"$ref"`
	Properties           map[string]*schema
	AdditionalProperties json.RawMessage
	Items                *schema
	AnyOf                []*schema
	Definitions          map[string]*schema
}

// keys calls found with each key that s allows, such as "rules.*.cost.default".
func (s *schema) keys(root *schema, prefix string, found func(string)) {
	if s == nil {
		return
	}
	if s.Ref != "" {
		root.Definitions[path.Base(s.Ref)].keys(root, prefix, found)
	}
	for name, property := range s.Properties {
		found(prefix + name)
		property.keys(root, prefix+name+".", found)
	}
	var values schema
	if json.Unmarshal(s.AdditionalProperties, &values) == nil { // it may be a boolean
		values.keys(root, prefix+"*.", found)
	}
	s.Items.keys(root, prefix, found)
	for _, alternative := range s.AnyOf {
		alternative.keys(root, prefix, found)
	}
}

// hasKey reports whether a decoded document has a key, given as its parts.
func hasKey(document any, parts []string) bool {
	if len(parts) == 0 {
		return true
	}
	switch document := document.(type) {
	case []any:
		return slices.ContainsFunc(document, func(item any) bool { return hasKey(item, parts) })
	case map[string]any:
		for name, value := range document {
			if (parts[0] == "*" || parts[0] == name) && hasKey(value, parts[1:]) {
				return true
			}
		}
	}
	return false
}

// The schema is generated from the tables of fields, so it has all keys that the parser accepts.
func TestGeneratorCoversSchema(t *testing.T) {
	text, err := os.ReadFile("../../../docs/policy.schema.json")
	if err != nil {
		t.Fatal(err)
	}
	var root schema
	if err := json.Unmarshal(text, &root); err != nil {
		t.Fatal(err)
	}
	var missing []string
	root.keys(&root, "", func(key string) { missing = append(missing, key) })
	if !slices.Contains(missing, "rules.*.cost.answer.size") {
		t.Fatalf("the keys of the schema are %v, want rules.*.cost.answer.size among them", missing)
	}
	for seed := uint64(1); seed <= 5000 && len(missing) > 0; seed++ {
		s := scenario.Generate(seed, startTime(seed))
		var document any
		if err := yaml.Unmarshal([]byte(s.Policy.YAML()), &document); err != nil {
			t.Fatalf("seed %d: %v\n%s", seed, err, s.Policy.YAML())
		}
		isProduced := func(key string) bool { return hasKey(document, strings.Split(key, ".")) }
		if !slices.ContainsFunc(missing, isProduced) {
			continue
		}
		if _, err := load(&s.Policy, startTime(seed)); err == nil {
			missing = slices.DeleteFunc(missing, isProduced)
		}
	}
	slices.Sort(missing)
	for _, key := range slices.Compact(missing) {
		t.Errorf("no generated policy has the key %s: add it to the model and to the generator", key)
	}
}

func TestModelSharesNoCodeWithStint(t *testing.T) {
	model, err := build.ImportDir("model", 0)
	if err != nil {
		t.Fatal(err)
	}
	for _, imported := range model.Imports {
		if first, _, _ := strings.Cut(imported, "/"); strings.Contains(first, ".") {
			t.Errorf("the model imports %s, want only the standard library", imported)
		}
	}
}
