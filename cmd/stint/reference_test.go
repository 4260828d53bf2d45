package main

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/transport/protocol/openapi"
)

// The manual's reference tables are generated from the code. Each is between two comments:
//
//	<!-- made by make reference: NAME --> and <!-- end -->
//
// With STINT_REFERENCE=write, this test writes them.
func TestReference(t *testing.T) {
	root := manual.Root(t)
	tables := referenceTables(t)
	pages, err := filepath.Glob(filepath.Join(root, "docs", "reference", "*.md"))
	if err != nil {
		t.Fatal(err)
	}
	place := regexp.MustCompile(`(?s)(<!-- made by make reference: ([\w ]+) -->\n)(.*?)(<!-- end -->)`)
	for _, page := range pages {
		name, _ := filepath.Rel(root, page)
		old := manual.Page(t, name)
		text := place.ReplaceAllStringFunc(old, func(found string) string {
			m := place.FindStringSubmatch(found)
			if m[2] == "shares" {
				return found // package resources has it
			}
			table, known := tables[m[2]]
			if !known {
				t.Errorf("%s: the table %q is unknown, or occurs twice", name, m[2])
			}
			delete(tables, m[2])
			return m[1] + "\n" + table + "\n" + m[4]
		})
		switch {
		case text == old:
		case os.Getenv("STINT_REFERENCE") == "write":
			if err := os.WriteFile(page, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		default:
			t.Errorf("%s: a table is out of date; run make reference", name)
		}
	}
	for name := range tables {
		t.Errorf("no page has the table %q", name)
	}
}

func referenceTables(t *testing.T) map[string]string {
	pages, tickets := alertTables(t)
	tables := map[string]string{
		"routes": routesTable(), "pages": pages, "tickets": tickets, "past events": causesTable(health.Past),
		"critical warnings": causesTable(health.Critical), "warnings": causesTable(health.Warning),
	}
	var doc yaml.Node // YAML, because that keeps the order of the fields
	if err := yaml.Unmarshal(openapi.Checks, &doc); err != nil {
		t.Fatal(err)
	}
	fields := fieldTable{doc.Content[0]}
	for name, schema := range map[string]string{
		"request": "Request", "direct check": "KeyCheck", "policy check": "PolicyCheck", "decision": "Decision",
	} {
		tables[name] = manualTable("field | meaning", fields.rows(fields.at("components/schemas/"+schema)))
	}
	return tables
}

func manualTable(head string, rows []string) string {
	columns := strings.Count(head, "|") + 1
	return "| " + head + " |\n" + strings.Repeat("|---", columns) + "|\n" + strings.Join(rows, "\n") + "\n"
}

// inCell escapes a text for a cell of a table.
func inCell(s string) string { return strings.ReplaceAll(s, "|", `\|`) }

// links turns flags and quoted commands into code, and the names of pages into links from docs/reference.
func links(s string) string {
	s = regexp.MustCompile("(^|[ (])(--[a-z][a-z-]+)").ReplaceAllString(s, "$1`$2`")
	s = regexp.MustCompile(`"stint [^"]+"`).ReplaceAllStringFunc(s, func(command string) string {
		return strings.NewReplacer("`", "", `"`, "`").Replace(command)
	})
	return regexp.MustCompile(`docs/(?:\w+/)?([\w-]+)\.md(#[\w-]+)?`).ReplaceAllStringFunc(s, func(page string) string {
		name, _, _ := strings.Cut(page, ".md")
		target := strings.NewReplacer("docs/reference/", "", "docs/", "../").Replace(page)
		return "[" + name[strings.LastIndex(name, "/")+1:] + "](" + target + ")"
	})
}

// routesTable lists the routes by role. The OpenAPI documents say what each does.
func routesTable() string {
	routes := map[string][]string{}
	for _, route := range slices.Sorted(maps.Keys(access.Routes)) {
		role := "none"
		if r := access.Routes[route]; !r.Open {
			role = "`" + r.Needs.String() + "`"
		}
		routes[role] = append(routes[role], "`"+strings.Replace(route, "{$}", "", 1)+"`")
	}
	var rows []string
	for _, role := range slices.Sorted(maps.Keys(routes)) {
		rows = append(rows, fmt.Sprintf("| %s | %s |", role, strings.Join(routes[role], ", ")))
	}
	return manualTable("role | routes", rows)
}

// A fieldTable makes tables from a JSON schema.
type fieldTable struct{ root *yaml.Node }

// at returns the part of the schema at a path.
func (s fieldTable) at(path string) *yaml.Node {
	part := s.root
	for name := range strings.SplitSeq(path, "/") {
		if name != "" {
			part = member(part, name)
		}
	}
	return part
}

func (s fieldTable) rows(object *yaml.Node) (rows []string) {
	fields := member(object, "properties")
	for i := 0; i < len(fields.Content); i += 2 {
		name, field := fields.Content[i].Value, fields.Content[i+1]
		meaning := s.text(field, "description")
		if !strings.HasSuffix(meaning, ".") {
			meaning += "."
		}
		if preset := s.text(field, "default"); preset != "" {
			meaning += " Default: " + preset + "."
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s |", name, links(inCell(strings.TrimSpace(meaning)))))
	}
	return rows
}

// text returns what a field says under a name, or what the definition says that it refers to.
func (s fieldTable) text(field *yaml.Node, name string) string {
	if v := member(field, name); v != nil {
		return v.Value
	}
	if ref := member(field, "$ref"); ref != nil {
		return s.text(s.at(strings.TrimPrefix(ref.Value, "#/")), name)
	}
	return ""
}

// member returns the value of a field of an object, or nil.
func member(object *yaml.Node, name string) *yaml.Node {
	for i := 0; object != nil && i < len(object.Content); i += 2 {
		if object.Content[i].Value == name {
			return object.Content[i+1]
		}
	}
	return nil
}
