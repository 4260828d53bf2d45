package policy_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/examples"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

type schema = map[string]any

func policySchema(t *testing.T) schema {
	var s schema
	if err := json.Unmarshal(policytest.ReadFile(t, "../../docs/policy.schema.json"), &s); err != nil {
		t.Fatal(err)
	}
	return s
}

// The schema accepts every file that the check accepts. In the bad file it finds all mistakes that
// a schema can find.
func TestSchemaAndCheckAgree(t *testing.T) {
	root := policySchema(t)
	for _, name := range append(examples.Names(), "init") {
		if faults := validate(root, root, tree(t, mustExample(name)), ""); len(faults) > 0 {
			t.Errorf("%s: want it to match the schema, got %v", name, faults)
		}
	}
	ok := top + "rules:\n" + rest
	for _, c := range []struct {
		src  string
		good bool
	}{
		{ok, true},
		{ok + "denied: { status: 503, headers: { X-A: ~, X-B: 5 }, body: a }\n", true},
		{ok + "  x: { match: [/a, /b], limits: [5/1m, 60/1m requests, 10/1s token_bucket burst=20], overrides: [{ key: { user: 4 }, limits: unlimited, until: \"2099-01-01\" }] }\n", true},
		{ok + "notify: [{ url: \"https://a\", secret_file: /a, at: [80%, denied, would-deny, blocked, recovered, node-fault] }]\n", true},
		{ok + "exempt: [GET /healthz, { user: { not: [7, ~] } }]\n", true},
		{ok + "  x: { match: /a, limits: unlimited }\n  y: { exempt: /b, when: { user: [7, ~] }, cost: 5, limits: 5/1m }\n", true},
		{ok + "  x: { cost: { json: max_tokens, default: 100, max: 4000 }, limits: 5000/1m }\n", true},
		{ok + "  x: { cost: { GET /search: 5, \"POST,PUT /\": 2, default: 3 }, limits: 5000/1m }\n", true},
		{ok + "  x: { cost: { default: 100, answer: { json: [usage.in, usage.out] } }, limits: [5000/1m, 60/1m requests, 20 concurrent max=5m] }\n", true},
		{ok + "  x: { cost: { answer: { header: X-Tokens } }, outcomes: [200, 4xx], limits: 5000/1m }\n", true},
		{ok + "  x: { outcomes: { not: 5xx }, limits: 5000/1m }\n", true},
		{ok + "  x: { outcomes: { count: [401, 403], clear: 2xx }, limits: 5/1d, lockout: [2m, 1.5h, 3d] }\n", true},
		{ok + "  x: { limits: [10/5s lockout=1h, 5/1h distinct ip], lockout: 1h30m }\n", true},
		{ok + "  x: { limits: 10/5s, lockout: [2m, 1] }\n", false},
		{ok + "  x: { limits: 10/day fixed_window time_zone=Asia/Shanghai }\ntime_zone: Europe/Berlin\n", true},
		{ok + "domain: a_b\n  ", true},
		{ok + "  x: { descriptor: [a=5, { together: b=c* }, d], limits: 5/1m }\n  y: { descriptor: a, replaces: x, limits: unlimited }\n", true},
		{ok + "  x: { match: /a, limits: blocked }\n", true},
		{ok + "  x: { descriptor: [a=], limits: 5/1m }\n", false},
		{ok + "  x: { descriptor: [{ a: 5 }], limits: 5/1m }\n", false},
		{ok + "  x: { descriptor: [], limits: 5/1m }\n", false},
		{ok + "  x: { outcomes: 6xx, limits: 5000/1m }\n", false},
		{ok + "  x: { outcomes: 101, limits: 5000/1m }\n", false},
		{ok + "  x: { cost: { answer: { size: KB } }, limits: 5000/1m }\n", true},
		{ok + "  x: { cost: { answer: { size: kB } }, limits: 5000/1m }\n", false},
		{ok + "  x: { cost: { answer: { cookie: a } }, limits: 5000/1m }\n", false},
		{ok + "  x: { limits: 20 concurrent }\n", false},
		{ok + "  x: { cost: { GET /search: 0 }, limits: 5000/1m }\n", false},
		{ok + "  x: { cost: { GET /search: 5, json: a }, limits: 5000/1m }\n", false},
		{ok + "exempt: []\n", false},
		{ok + "  x: { cost: 0, limits: 5/1m }\n", false},
		{ok + "  x: { cost: { cookie: a }, limits: 5/1m }\n", false},
		{ok + "  x: { when: { user: { is: 7 } }, limits: 5/1m }\n", false},
		{ok + "notify: [{ url: \"https://a\", at: often }]\n", false},
		{"name: a\nkey: ip\nclient_ip: { trusted_proxies: 2, headers: [Forwarded] }\nrules: { x: { limits: 5/1m } }\n", true},
		{"name: a\nkey: ip\nclient_ip: { trusted_proxies: 200 }\nrules: { x: { limits: 5/1m } }\n", false},
		{"name: a\nkey: net\nattributes: { net: { ip: 24/48 } }\nrules: { x: { limits: 5/1m } }\n", true},
		{"name: a\nkey: net\nattributes: { net: { ip: 24 } }\nrules: { x: { limits: 5/1m } }\n", false},
		{ok + "  x: { limits: { from: user, at_most: 500/1m, else: 5/1m } }\n", true},
		{ok + "  x: { limits: { from: user, at_most: 500/1m } }\n", false},
		{ok + "denied: { status: 301 }\n", false},
		{ok + "denied: { status: 200, headers: { grpc-status: 8 } }\n", true},
		{ok + "denied: { cors: [\"https://*.example.com\", http://localhost:3000] }\n", true},
		{ok + "denied: { cors: \"*\" }\n", true},
		{ok + "denied: { cors: [example.com] }\n", false},
		{ok + "atributes: {}\n", false},
		{ok + "failure_mode: open\n", false},
		{ok + "on_split: none\n", false},
		{ok + "  x: { match: /a }\n", false},
		{ok + "  X: { limits: 5/1m }\n", false},
		{ok + "  x: { limits: 5/1m quick }\n", false},
		{ok + "  x: { limits: [] }\n", false},
		{ok + "  x: { limits: 5/1m, overrides: [{ limits: 5/1m }] }\n", false},
		{ok + "notify: [{ url: \"ftp://a\" }]\n", false},
		{"name: a\n", false},
		{"name: A b\nkey: ip\nrules: { x: { limits: 5/1m } }\n", false},
		{"name: a\nkey: ip\nattributes: { ip: { header: X } }\nrules: { x: { limits: 5/1m } }\n", false},
	} {
		faults := validate(root, root, tree(t, []byte(c.src)), "")
		p, ps := ParseAt(policytest.Day, "a.yaml", []byte(c.src))
		if (len(faults) == 0) != c.good || (p != nil) != c.good {
			t.Errorf("%s\nschema: %v\ncheck: %s\nwant valid: %v", c.src, faults, policytest.ProblemsText(ps), c.good)
		}
	}
}

// A field whose table does not describe it would accept any value in an editor, and explain nothing.
func TestTheSchemaDescribesEveryField(t *testing.T) {
	root := policySchema(t)
	var walk func(path string, part any)
	walk = func(path string, part any) {
		if list, isList := part.([]any); isList {
			for _, item := range list {
				walk(path, item)
			}
		}
		s, _ := part.(schema)
		properties, _ := s["properties"].(schema)
		for name, property := range properties {
			field := maps.Clone(property.(schema))
			if ref, isRef := field["$ref"].(string); isRef {
				maps.Copy(field, root["definitions"].(schema)[strings.TrimPrefix(ref, "#/definitions/")].(schema))
			}
			if field["description"] == nil {
				t.Errorf("%s/%s has no description: add Doc to its field", path, name)
			}
			if !slices.ContainsFunc([]string{"type", "enum", "const", "anyOf"}, func(word string) bool { return field[word] != nil }) {
				t.Errorf("%s/%s accepts every value: add Takes to its field", path, name)
			}
		}
		for word, inner := range s {
			walk(path+"/"+word, inner)
		}
	}
	walk("", root)
}

func tree(t *testing.T, src []byte) any {
	var v any
	if err := yaml.Unmarshal(src, &v); err != nil {
		t.Fatal(err)
	}
	b, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	var out any
	json.Unmarshal(b, &out)
	return out
}

// validate supports as much of JSON Schema as the schema needs. An unknown word is an error.
func validate(root, s schema, v any, path string) (faults []string) {
	bad := func(format string, args ...any) { faults = append(faults, path+": "+fmt.Sprintf(format, args...)) }
	object, isObject := v.(map[string]any)
	list, isList := v.([]any)
	str, isString := v.(string)
	number, isNumber := v.(float64)
	for word, arg := range s {
		switch word {
		case "$schema", "$comment", "title", "description", "default", "definitions":
		case "$ref":
			def := root["definitions"].(schema)[strings.TrimPrefix(arg.(string), "#/definitions/")]
			faults = append(faults, validate(root, def.(schema), v, path)...)
		case "type":
			is := map[string]bool{"object": isObject, "array": isList, "string": isString, "number": isNumber,
				"integer": isNumber && number == float64(int(number)), "null": v == nil}
			_, is["boolean"] = v.(bool)
			ok := false
			types, many := arg.([]any)
			if !many {
				types = []any{arg}
			}
			for _, name := range types {
				ok = ok || is[name.(string)]
			}
			if !ok {
				bad("%v is not %v", v, arg)
			}
		case "properties":
			for k, sub := range arg.(schema) {
				if object[k] != nil {
					faults = append(faults, validate(root, sub.(schema), object[k], path+"/"+k)...)
				}
			}
		case "additionalProperties":
			known, _ := s["properties"].(schema)
			for k := range object {
				if known[k] != nil {
					continue
				}
				if sub, ok := arg.(schema); ok {
					faults = append(faults, validate(root, sub, object[k], path+"/"+k)...)
				} else {
					bad("unknown field %s", k)
				}
			}
		case "propertyNames":
			for k := range object {
				faults = append(faults, validate(root, arg.(schema), k, path+"/"+k)...)
			}
		case "required":
			for _, k := range arg.([]any) {
				if isObject && object[k.(string)] == nil {
					bad("%s is missing", k)
				}
			}
		case "items":
			for i := range list {
				faults = append(faults, validate(root, arg.(schema), list[i], fmt.Sprint(path, "/", i))...)
			}
		case "anyOf":
			ok := false
			for _, sub := range arg.([]any) {
				ok = ok || len(validate(root, sub.(schema), v, path)) == 0
			}
			if !ok {
				bad("%v is none of %v", v, arg)
			}
		case "not":
			if len(validate(root, arg.(schema), v, path)) == 0 {
				bad("%v is not allowed", v)
			}
		case "enum":
			if !slices.Contains(arg.([]any), v) {
				bad("%v is none of %v", v, arg)
			}
		case "const":
			if v != arg {
				bad("%v is not %v", v, arg)
			}
		case "pattern":
			if isString && !regexp.MustCompile(arg.(string)).MatchString(str) {
				bad("%q does not match %s", str, arg)
			}
		case "minLength", "maxLength":
			if isString && (float64(len(str)) < arg.(float64)) == (word == "minLength") && float64(len(str)) != arg.(float64) {
				bad("%d bytes; %s is %v", len(str), word, arg)
			}
		case "minimum":
			if isNumber && number < arg.(float64) {
				bad("%v is less than %v", v, arg)
			}
		case "maximum":
			if isNumber && number > arg.(float64) {
				bad("%v is more than %v", v, arg)
			}
		case "minItems", "maxItems", "minProperties", "maxProperties":
			n := float64(len(list))
			if strings.HasSuffix(word, "Properties") {
				n = float64(len(object))
			}
			if (isList || isObject) && isList == strings.HasSuffix(word, "Items") {
				if (strings.HasPrefix(word, "min") && n < arg.(float64)) || (strings.HasPrefix(word, "max") && n > arg.(float64)) {
					bad("%v of them; %s is %v", n, word, arg)
				}
			}
		default:
			bad("this test does not know %q", word)
		}
	}
	return faults
}
