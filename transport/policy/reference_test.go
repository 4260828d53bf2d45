package policy_test

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// referencePages have a section or a row for each key of a policy.
var referencePages = []string{
	"docs/reference/policy.md", "docs/reference/callers.md", "docs/reference/identity.md", "docs/reference/limits.md",
	"docs/reference/costs.md", "docs/reference/tables.md", "docs/reference/responses.md",
}

const unprintedExamplesFile = "testdata/reference/examples.yaml"

func TestReferenceHasEveryKey(t *testing.T) {
	var documented []string
	for _, page := range referencePages {
		documented = append(documented, keysOnPage(manual.Page(t, page))...)
	}
	for name := range keysByName(t) {
		if !slices.Contains(documented, name) {
			t.Errorf("the reference has no row and no section for the key %s", name)
		}
	}
}

func TestKeysOnAReferencePage(t *testing.T) {
	const page = "# Title\n\n" +
		"| Key | Meaning |\n|---|---|\n| `name` | Unlike `domain`. |\n\n" +
		"| Field | Meaning |\n|---|---|\n| `cost` | Not a key. |\n\n" +
		"## `client_ip`\n\nThe text names `ipv6_prefix`.\n\n" +
		"| Key | Meaning |\n|---|---|\n| `headers: [X-Real-IP]` | A part. |\n| `limits.else` | A full name. |\n"
	got := keysOnPage(page)
	for name, want := range map[string]bool{
		"name": true, "client_ip": true, "client_ip.headers": true, "limits.else": true,
		"domain": false, "cost": false, "client_ip.ipv6_prefix": false, "headers": false,
	} {
		if slices.Contains(got, name) != want {
			t.Errorf("keysOnPage() = %q; want it to have %s: %t", got, name, want)
		}
	}
}

func TestReferenceHasAnExampleOfEveryKey(t *testing.T) {
	paths := keysByName(t)
	for name, example := range examplesOfKeys(t) {
		document := tree(t, []byte(example))
		isSet := func(key string) bool { return setsKey(document, strings.Split(key, ".")) }
		if !slices.ContainsFunc(paths[name], isSet) {
			t.Errorf("the example of %s sets no such key of the schema:\n%s", name, example)
		}
		delete(paths, name)
	}
	for name := range paths {
		t.Errorf("the key %s has no example, under its heading or in %s", name, unprintedExamplesFile)
	}
}

func TestReferenceExamplesLoadWithoutWarnings(t *testing.T) {
	unprinted := readUnprintedExamples(t)
	examples := map[string][]string{unprintedExamplesFile: slices.AppendSeq(unprinted.Others, maps.Values(unprinted.Keys))}
	for _, page := range referencePages {
		examples[page] = manual.CodeBlocks(manual.Page(t, page), "yaml")
	}
	for file, ofFile := range examples {
		for _, example := range ofFile {
			if _, problems := loadReferenceExample(t, example); problems.Err() || problems.Count(yamlfile.Warning) > 0 {
				t.Errorf("%s:\n%swant no errors or warnings, got:\n%s", file, example, policytest.ProblemsText(problems))
			}
		}
	}
}

func TestReferenceExamplesDoWhatTheirTextSays(t *testing.T) {
	const name = "testdata/reference/steps.yaml"
	var file struct {
		Unobservable []string
		Steps        map[string]any
	}
	if err := yaml.Unmarshal(policytest.ReadFile(t, name), &file); err != nil {
		t.Fatal(err)
	}
	examples := examplesOfKeys(t)
	for key := range examples {
		if file.Steps[key] == nil && !slices.Contains(file.Unobservable, key) {
			t.Errorf("%s has no steps for %s", name, key)
		}
	}
	for key, steps := range file.Steps {
		t.Run(key, func(t *testing.T) {
			policies, problems := loadReferenceExample(t, examples[key])
			if policies == nil {
				t.Fatal(policytest.ProblemsText(problems))
			}
			src, err := yaml.Marshal(map[string]any{"tests": map[string]any{key: steps}})
			if err != nil {
				t.Fatal(err)
			}
			tests, problems := dryrun.ParseTests(policies[0], yamlfile.File{Name: key, Src: src})
			if tests == nil {
				t.Fatal(policytest.ProblemsText(problems))
			}
			var out strings.Builder
			if failed, err := tests.Run(&out); failed > 0 || err != nil {
				t.Errorf("Run() = %d, %v, want no failure:\n%s", failed, err, &out)
			}
		})
	}
}

var (
	keyHeading = regexp.MustCompile("^#* `(.+)`\n")
	firstCell  = regexp.MustCompile(`(?m)^\| (.*?) \|`)
	keyInCell  = regexp.MustCompile("[` ]([a-z][\\w.*]*)[`:]")
)

// keysOnPage returns the names of the keys that a page may document, in a heading or in the first cell of a row.
// Under the heading `jwt`, a row for `leeway` documents jwt.leeway. Only a heading, or a table whose first
// column is "Key" under a plain heading, documents a key without a parent.
func keysOnPage(page string) []string {
	var names []string
	for section := range strings.SplitSeq(page, "\n##") {
		parent := ""
		if heading := keyHeading.FindStringSubmatch(section); heading != nil {
			parent = heading[1]
			names = append(names, parent)
		}
		for table := range strings.SplitSeq(section, "\n\n") {
			listsKeys := strings.HasPrefix(table, "| Key |")
			for _, name := range namesInFirstCells(table) {
				switch {
				case parent != "":
					names = append(names, parent+"."+name, parent+".*."+name)
					if strings.Contains(name, ".") {
						names = append(names, name)
					}
				case listsKeys:
					names = append(names, name)
				}
			}
		}
	}
	return names
}

// namesInFirstCells returns the names that begin the rows of a table, as in `max` or `max: 100`.
func namesInFirstCells(table string) []string {
	var names []string
	for _, cell := range firstCell.FindAllStringSubmatch(table, -1) {
		for _, name := range keyInCell.FindAllStringSubmatch(cell[1], -1) {
			names = append(names, name[1])
		}
	}
	return names
}

// unprintedExamples are the examples that only the tests have.
type unprintedExamples struct {
	Keys   map[string]string
	Others []string
}

func readUnprintedExamples(t *testing.T) unprintedExamples {
	t.Helper()
	var examples unprintedExamples
	if err := yaml.Unmarshal(policytest.ReadFile(t, unprintedExamplesFile), &examples); err != nil {
		t.Fatal(err)
	}
	return examples
}

// examplesOfKeys returns the example of each key: the first under its heading, or else an unprinted one.
func examplesOfKeys(t *testing.T) map[string]string {
	t.Helper()
	examples := readUnprintedExamples(t).Keys
	for _, page := range referencePages {
		for _, entry := range manual.Entries(t, page) {
			key := entry.Names[0]
			blocks := manual.CodeBlocks(entry.Text, "yaml")
			if len(blocks) == 0 || examples[key] != "" {
				t.Fatalf("%s: want an example in YAML under the heading of %s, and no other for that key", page, key)
			}
			examples[key] = blocks[0]
		}
	}
	return examples
}

// loadReferenceExample completes an example with the keys that the reference says to assume, and with
// the files that it names.
func loadReferenceExample(t *testing.T, example string) ([]*Policy, yamlfile.Problems) {
	t.Helper()
	assumed := manual.CodeBlocks(manual.Section(t, "docs/reference/policy.md", "Fields"), "yaml")[0]
	for _, key := range regexp.MustCompile(`(?m)^(\w+:).*\n(?: .*\n)*`).FindAllStringSubmatch(assumed, -1) {
		if !strings.Contains("\n"+example, "\n"+key[1]) {
			example += key[0]
		}
	}
	files := []yamlfile.File{{Name: "policy.yaml", Src: []byte(example)}}
	for name, src := range map[string][]byte{
		"customers.csv":   []byte(manual.CodeBlocks(manual.Page(t, "docs/reference/tables.md"), "csv")[0]),
		"partner-ips.txt": policytest.ReadFile(t, "testdata/reference/partner-ips.txt"),
		"keys.json":       policytest.ReadFile(t, "testdata/reference/keys.json"),
	} {
		// Only commands read a local copy.
		if strings.Contains(example, ": "+name) && !strings.Contains(example, "local_copy: "+name) {
			files = append(files, yamlfile.File{Name: name, Src: src})
		}
	}
	return ParseAll(policytest.Day, files)
}

// keysByName returns the keys of the schema by their names in the reference. A key that both a rule and a
// policy can set has one name, and so has the `not` of all conditions.
func keysByName(t *testing.T) map[string][]string {
	t.Helper()
	root := policySchema(t)
	paths := map[string][]string{}
	for _, key := range keysOfSchema(root, root, "") {
		name := strings.TrimPrefix(key, "rules.*.")
		if strings.HasSuffix(key, ".*.not") {
			name = "when.not"
		}
		paths[name] = append(paths[name], key)
	}
	return paths
}

// keysOfSchema returns the keys that a part of the schema allows, such as "rules.*.cost.max".
func keysOfSchema(root schema, part any, prefix string) []string {
	s, isSchema := part.(schema)
	if !isSchema {
		return nil
	}
	keys := keysOfSchema(root, s["additionalProperties"], prefix+"*.")
	properties, _ := s["properties"].(schema)
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		keys = append(keys, prefix+name)
		keys = append(keys, keysOfSchema(root, properties[name], prefix+name+".")...)
	}
	anyOf, _ := s["anyOf"].([]any)
	oneOf, _ := s["oneOf"].([]any)
	alternatives := slices.Concat(anyOf, oneOf, []any{s["items"]})
	if ref, isRef := s["$ref"].(string); isRef {
		alternatives = append(alternatives, root["definitions"].(schema)[path.Base(ref)])
	}
	for _, alternative := range alternatives {
		keys = append(keys, keysOfSchema(root, alternative, prefix)...)
	}
	return keys
}

// setsKey reports whether a decoded document has a key, given as its parts.
func setsKey(document any, parts []string) bool {
	if len(parts) == 0 {
		return true
	}
	switch document := document.(type) {
	case []any:
		return slices.ContainsFunc(document, func(item any) bool { return setsKey(item, parts) })
	case map[string]any:
		for name, value := range document {
			matches := parts[0] == "*" || parts[0] == name
			if matches && setsKey(value, parts[1:]) {
				return true
			}
		}
	}
	return false
}
