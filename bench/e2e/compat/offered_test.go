//go:build e2e

package compat

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/docs/manual"
)

var (
	record       = flag.String("record", "", "record what the release with this commit `hash` offers, and compare nothing")
	recordRoot   = flag.String("record.root", "", "with -record: a checkout of the release")
	recordBinary = flag.String("record.binary", "", "with -record: the binary of the release")
)

// Everything that a release offered is still there. testdata/offered has one list per release, which
// this test records:
//
//	go test -tags e2e -run TestOfferedBefore ./bench/e2e/compat -record HASH -record.root DIR -record.binary FILE
//
// Each flag is also a STINT_ variable and a key of the configuration file.
func TestOfferedBefore(t *testing.T) {
	t.Parallel()
	if *record != "" {
		o := offer{t: t, root: *recordRoot, binary: *recordBinary, lines: map[string]bool{}}
		kit.WriteFile(t, filepath.Join("testdata", "offered", *record+".txt"), strings.Join(o.all(), "\n")+"\n")
		return
	}
	o := offer{t: t, root: manual.Root(t), binary: kit.Binary, lines: map[string]bool{}}
	o.all()
	for _, release := range releases {
		list, err := os.ReadFile(filepath.Join("testdata", "offered", release+".txt"))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(list)) {
			line = strings.TrimSpace(line)
			if !o.lines[line] && !o.hasHiddenFlag(line) && !withdrawn[line] {
				t.Errorf("%s offered this, and it is gone or has changed: %s", release, line)
			}
		}
	}
}

// releases are the released commits, oldest first.
var releases = []string{"4617e0e", "36f5374", "cdada140", "9ba4bdf0", "add7aed7", "3430809e", "bf2cc478", "4bc29363", "c3398d46", "2fbc6eb8"}

// withdrawn lists what one release offered and a later release dropped.
var withdrawn = map[string]bool{
	// cdada140 released the field Peers, a slice. Both promises cannot hold.
	"go transport/gubernator comparable Health": true,
}

// An offer is the public interface of a version of Stint, one item per line.
type offer struct {
	t            *testing.T
	root, binary string
	lines        map[string]bool
}

func (o *offer) add(words ...string) { o.lines[strings.Join(words, " ")] = true }

func (o *offer) all() []string {
	o.commands()
	o.statuses()
	o.values()
	for _, port := range []string{"checks", "admin"} {
		o.document(filepath.Join("transport", "openapi", port+".json"), port)
	}
	o.document(filepath.Join("docs", "policy.schema.json"), "policy")
	o.metrics()
	o.goAPI()
	list := []string{}
	for line := range o.lines {
		list = append(list, line)
	}
	slices.Sort(list)
	return list
}

func (o *offer) run(args ...string) (string, int) {
	cmd := exec.CommandContext(o.t.Context(), o.binary, args...)
	out, err := cmd.CombinedOutput()
	if failed := (*exec.ExitError)(nil); err != nil && !errors.As(err, &failed) {
		o.t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// commands adds all commands and the flags that they complete.
func (o *offer) commands() {
	for _, command := range append(kit.Subcommands(o.t, o.binary), nil) {
		if len(command) > 0 {
			o.add("command", strings.Join(command, " "))
		}
		completions, _ := o.run(slices.Concat([]string{"__complete"}, command, []string{"--"})...)
		for line := range strings.Lines(completions) {
			if name, _, _ := strings.Cut(line, "\t"); strings.HasPrefix(name, "--") {
				o.flag(append(slices.Clone(command), name))
			}
		}
	}
}

// flag adds a flag, the last of the words, if its command accepts it. --help keeps the command from
// running.
func (o *offer) flag(words []string) {
	out, code := o.run(slices.Insert(slices.Clone(words), len(words)-1, "--help")...)
	switch {
	case code == kit.ExitOK:
		o.add("flag", strings.Join(words, " "))
	case strings.Contains(out, "needs an argument"):
		o.add("flag", strings.Join(words, " "), "VALUE")
	}
}

// hasHiddenFlag reports whether a line names a flag that works although help does not list it.
func (o *offer) hasHiddenFlag(line string) bool {
	words, isFlag := strings.CutPrefix(line, "flag ")
	if isFlag {
		o.flag(strings.Fields(strings.TrimSuffix(words, " VALUE")))
	}
	return o.lines[line]
}

// metrics adds the metrics and their labels.
func (o *offer) metrics() {
	for _, m := range manual.Metrics(o.t, o.root) {
		o.add(append([]string{"metric", strings.TrimPrefix(m.Name, "stint_")}, m.Labels...)...)
	}
}

// statuses adds the exit codes of commands that reach no node. Other tests cover those that do.
func (o *offer) statuses() {
	const nobody = "127.0.0.1:1"
	for _, args := range []string{
		"version", "nosuch", "check", "check --addr " + nobody + " k 1/1m", "check --addr " + nobody + " k nolimit", "members --admin " + nobody,
		"forget n0 --admin " + nobody, "serve --nosuch", "serve --port 0", "policy check /no/such/file",
	} {
		_, code := o.run(strings.Fields(args)...)
		o.add("status", fmt.Sprint(code), "of", args)
	}
}

// values adds the ${values} of headers and messages. The error for an unknown value lists them.
func (o *offer) values() {
	out, _ := o.run("policy", "check", kit.TempFile(o.t, "p.yaml", "name: p\nkey: [ip]\nheaders: { X-A: \"${nosuch}\" }\nrules: { all: { limits: 5/1m } }\n"))
	if _, known, found := strings.Cut(out, "there are: "); found { // the first release did not list them
		known, _, _ = strings.Cut(known, "\n")
		for value := range strings.SplitSeq(known, ", ") {
			o.add("value", "${"+value+"}")
		}
	}
}

// document adds the names in an OpenAPI document or a JSON schema, with their paths.
func (o *offer) document(path, name string) {
	text, err := os.ReadFile(filepath.Join(o.root, path))
	if errors.Is(err, os.ErrNotExist) {
		return // the first version had no OpenAPI documents
	}
	var doc map[string]any
	if err := errors.Join(err, json.Unmarshal(text, &doc)); err != nil {
		o.t.Fatal(err)
	}
	o.names(doc, doc, name, nil)
}

// names walks one node of a document. refs are the references followed so far, because a schema may
// be recursive.
func (o *offer) names(doc map[string]any, node any, path string, refs []string) {
	switch node := node.(type) {
	case []any:
		for _, x := range node {
			o.names(doc, x, path, refs)
		}
	case map[string]any:
		if ref, ok := node["$ref"].(string); ok {
			if slices.Contains(refs, ref) {
				return
			}
			var to any = doc
			for step := range strings.SplitSeq(strings.TrimPrefix(ref, "#/"), "/") {
				to = to.(map[string]any)[step]
			}
			o.names(doc, to, path, append(slices.Clone(refs), ref))
		}
		if name, ok := node["name"].(string); ok && node["in"] != nil {
			o.add(path, fmt.Sprint(node["in"]), name)
		}
		for key, x := range node {
			switch key {
			case "properties", "patternProperties", "paths", "responses", "headers":
				for name, x := range x.(map[string]any) {
					o.add(path, name)
					o.names(doc, x, path+" "+name, refs)
				}
			case "get", "put", "post", "delete", "requestBody":
				o.add(path, key)
				o.names(doc, x, path+" "+key, refs)
			case "enum":
				for _, value := range x.([]any) {
					o.add(path, fmt.Sprintf("=%v", value))
				}
			case "content":
				for kind, x := range x.(map[string]any) {
					o.add(path, kind)
					o.names(doc, x, path, refs)
				}
			case "schema", "items", "additionalProperties", "oneOf", "anyOf", "allOf", "parameters":
				o.names(doc, x, path, refs)
			}
		}
	}
}
