//go:build e2e

package compat

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

func TestDocumentedPolicyKeys(t *testing.T) {
	t.Parallel()
	const schema = "docs/policy.schema.json"
	expectDocumentedNames(t, kit.ReleasedFile(t, schema), manual.Page(t, schema))
}

func TestDocumentedFieldsOfRoutes(t *testing.T) {
	t.Parallel()
	old, err := kit.NewGroup(t).StartCluster(t.Context(), proc.ClusterConfig{Binary: binaryOf(t, proc.Released), Nodes: 1})
	if err != nil {
		t.Fatal(err)
	}
	released, today := old.Nodes[0], kit.StartCluster(t, 1).Nodes[0]
	documentAt := func(address string) string {
		_, body := kit.Fetch(t, http.DefaultClient, "http://"+address+"/openapi.json")
		return body
	}
	expectDocumentedNames(t, documentAt(released.Checks()), documentAt(today.Checks()))
	expectDocumentedNames(t, documentAt(released.Admin()), documentAt(today.Admin()))
}

// isOnlyBetweenNodes reports whether a path is in a field of a record that no response of 0.12.0 has, although its
// document lists it. Only a record has kept_ms.
func isOnlyBetweenNodes(path string, names map[string]string) bool {
	for _, field := range []string{"push", "files", "counters", "region", "catalog", "lineage", "sent", "past", "kind = policies"} {
		if record, _, found := strings.Cut(path+" ", " "+field+" "); found && names[record+" kept_ms"] != "" {
			return true
		}
	}
	return false
}

// expectDocumentedNames compares two versions of an OpenAPI document or a JSON schema. A name must keep its place
// if the code in the released user docs has it.
func expectDocumentedNames(t *testing.T, released, today string) {
	t.Helper()
	isShown := map[string]bool{}
	word := regexp.MustCompile(`[\w/-]+`)
	for _, code := range matchesIn(t, allUserDocs(t), "(?s)```.*?```|`.*?`") {
		for _, name := range word.FindAllString(code[0], -1) {
			isShown[name] = true
		}
	}
	before, now := namesIn(t, released), namesIn(t, today)
	for _, path := range slices.Sorted(maps.Keys(before)) {
		if _, exists := now[path]; !exists && isShown[before[path]] && !isOnlyBetweenNodes(path, before) {
			t.Errorf("the release documents this, and it is gone: %s", path)
		}
	}
}

// namesIn returns the names in a document, by their paths.
func namesIn(t *testing.T, text string) map[string]string {
	t.Helper()
	w := walker{names: map[string]string{}}
	if err := json.Unmarshal([]byte(text), &w.document); err != nil {
		t.Fatal(err)
	}
	w.visit(w.document, "", nil)
	if len(w.names) == 0 {
		t.Fatalf("the document %.200q has no names", text)
	}
	return w.names
}

type walker struct {
	document map[string]any
	names    map[string]string
}

// add notes a name below a path, and returns its own path.
func (w walker) add(parent, name string) string {
	path := strings.TrimSpace(parent + " " + name)
	w.names[path] = name
	return path
}

// visit walks one node. refs are the references followed so far, because a schema may be recursive.
func (w walker) visit(node any, path string, refs []string) {
	switch node := node.(type) {
	case []any:
		for _, x := range node {
			w.visit(x, path, refs)
		}
	case map[string]any:
		if ref, ok := node["$ref"].(string); ok {
			if slices.Contains(refs, ref) {
				return
			}
			var target any = w.document
			for step := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
				target = target.(map[string]any)[step]
			}
			w.visit(target, path, append(slices.Clone(refs), ref))
		}
		if name, ok := node["name"].(string); ok && node["in"] != nil {
			w.add(fmt.Sprint(path, " ", node["in"]), name)
		}
		for key, x := range node {
			switch key {
			case "properties", "patternProperties", "paths", "responses", "headers", "content":
				for name, x := range x.(map[string]any) {
					w.visit(x, w.add(path, name), refs)
				}
			case "get", "put", "post", "delete", "requestBody":
				w.visit(x, w.add(path, key), refs)
			case "enum":
				for _, value := range x.([]any) {
					w.add(path+" =", fmt.Sprint(value))
				}
			case "schema", "items", "additionalProperties", "oneOf", "anyOf", "allOf", "parameters":
				w.visit(x, path, refs)
			}
		}
	}
}
