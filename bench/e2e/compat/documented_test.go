//go:build e2e

package compat

import (
	"errors"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// What the user docs of the last release show still exists. The tests read those pages from the history.
// The lists of commands, flags and metrics are generated for the site, so the tests read what they are made from:
// the release's help, and its source. Package clients runs the programs of its pages.

// matchesIn returns each match of a pattern once, with its groups. A pattern without a match is out of date.
func matchesIn(t *testing.T, text, pattern string) [][]string {
	t.Helper()
	all := regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1)
	if len(all) == 0 {
		t.Fatalf("the text has nothing like %s", pattern)
	}
	slices.SortFunc(all, slices.Compare)
	return slices.CompactFunc(all, slices.Equal)
}

func allUserDocs(t *testing.T) string {
	return strings.Join(slices.Collect(maps.Values(kit.ReleasedUserDocs(t))), "\n")
}

// run returns the output and the exit status of a binary, in an empty directory and with more variables.
func run(t *testing.T, binary string, env []string, args ...string) (string, int) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), binary, args...)
	cmd.Dir, cmd.Env = t.TempDir(), append(os.Environ(), env...)
	out, err := cmd.CombinedOutput()
	if failed := (*exec.ExitError)(nil); err != nil && !errors.As(err, &failed) {
		t.Fatal(err)
	}
	return string(out), cmd.ProcessState.ExitCode()
}

// flagInHelp matches a flag in the output of --help, and any placeholder of its value.
const flagInHelp = `(?m)^  (?:-\w, )?(--[\w-]+)( .+)?\n {8}[A-Z]`

func TestDocumentedCommandsAndFlags(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, proc.Released)
	commands := kit.Subcommands(t, released)
	if len(commands) == 0 {
		t.Fatal("found no command of the release")
	}
	for _, path := range append(commands, []string{"completion"}) {
		command := strings.Join(path, " ")
		help := append(slices.Clone(path), "--help") // it keeps the command from running
		if out, _ := run(t, kit.Binary, nil, help...); !strings.Contains(out, "Usage:\n  stint "+command) {
			t.Errorf("stint %s --help printed %q, want the usage of that command", command, out)
		}
		releasedHelp, _ := run(t, released, nil, help...)
		for _, flag := range matchesIn(t, releasedHelp, flagInHelp) {
			name, takesValue := flag[1], flag[2] != ""
			out, status := run(t, kit.Binary, nil, append(slices.Clone(help), name)...)
			if takesValue && !strings.Contains(out, "needs an argument") {
				t.Errorf("stint %s --help %s printed %.200q, want a request for its value", command, name, out)
			}
			if !takesValue && status != kit.ExitOK {
				t.Errorf("stint %s --help %s failed: %s", command, name, out)
			}
		}
	}
}

// Each flag is also a variable. The release itself tells which variables are only for the client packages.
func TestDocumentedVariables(t *testing.T) {
	t.Parallel()
	isUnknown := func(binary, variable string) bool {
		out, _ := run(t, binary, []string{variable + "=1"}, "serve", "--validate")
		return strings.Contains(out, "unknown environment variable")
	}
	if !isUnknown(kit.Binary, "STINT_NO_SUCH_SETTING") {
		t.Fatal("stint serve --validate does not warn of an unknown variable")
	}
	released := binaryOf(t, proc.Released)
	for _, m := range matchesIn(t, allUserDocs(t), `\bSTINT_[A-Z_]+\b`) {
		if variable := m[0]; isUnknown(kit.Binary, variable) && !isUnknown(released, variable) {
			t.Errorf("the variable %s is unknown", variable)
		}
	}
}

func TestDocumentedMetrics(t *testing.T) {
	t.Parallel()
	labels := map[string][]string{}
	for _, m := range manual.Metrics(t) {
		labels[m.Name] = m.Labels
	}
	for _, m := range manual.MetricsIn(t, kit.ReleasedFiles(t, manual.MetricsPackage)) {
		name, want := m.Name, m.Labels
		got, exists := labels[name]
		if !exists {
			t.Errorf("the metric %s is gone", name)
		} else if slices.ContainsFunc(want, func(label string) bool { return !slices.Contains(got, label) }) {
			t.Errorf("the labels of %s are %q, want %q", name, got, want)
		}
	}
}

// Today's table of routes stands for the code, because a test of cmd/stint compares the two.
func TestDocumentedRoutesKeepTheirRoles(t *testing.T) {
	t.Parallel()
	rolesIn := func(page string) map[string]string {
		roles := map[string]string{}
		for _, row := range matchesIn(t, page, "(?m)^\\| (\\S+) \\| (`[A-Z ]*/.*`) \\|$") {
			for route := range strings.SplitSeq(row[2], ", ") {
				roles[route] = row[1]
			}
		}
		return roles
	}
	const page = "docs/reference/admin-api.md"
	today := rolesIn(manual.Page(t, page))
	for route, want := range rolesIn(kit.ReleasedFile(t, page)) {
		if got := today[route]; got != want {
			t.Errorf("the role of the route %s is %q, want %s", route, got, want)
		}
	}
}

// Each example in YAML that the release accepts as a policy is still one.
func TestDocumentedPolicies(t *testing.T) {
	t.Parallel()
	released, accepted := binaryOf(t, proc.Released), 0
	for page, text := range kit.ReleasedUserDocs(t) {
		for _, example := range manual.CodeBlocks(text, "yaml") {
			file := kit.TempFile(t, "policy.yaml", example)
			if _, status := run(t, released, nil, "policy", "check", file); status != kit.ExitOK {
				continue
			}
			accepted++
			if out, status := run(t, kit.Binary, nil, "policy", "check", file); status != kit.ExitOK {
				t.Errorf("stint policy check rejects a policy of %s:\n%s\n%s", page, example, out)
			}
		}
	}
	if accepted == 0 {
		t.Error("the release accepts none of the examples in its manual")
	}
}

func TestDocumentedTemplateValues(t *testing.T) {
	t.Parallel()
	file := kit.TempFile(t, "p.yaml", "name: p\nkey: [ip]\nheaders: { X-A: \"${nosuch}\" }\nrules: { all: { limits: 5/1m } }\n")
	valuesOf := func(binary string) []string { // the error for an unknown value lists them
		out, _ := run(t, binary, nil, "policy", "check", file)
		return strings.Split(matchesIn(t, out, `there are: (.*)`)[0][1], ", ")
	}
	docs, today := allUserDocs(t), valuesOf(kit.Binary)
	for _, value := range valuesOf(binaryOf(t, proc.Released)) {
		if strings.Contains(docs, "${"+value+"}") && !slices.Contains(today, value) {
			t.Errorf("the value ${%s} is gone", value)
		}
	}
}

// This covers the names that only the text has, such as errors.
func TestDocumentedGoNames(t *testing.T) {
	t.Parallel()
	docs := allUserDocs(t)
	for name, path := range map[string]string{
		"transport": "transport", "client": "transport/client", "middleware": "transport/middleware", "pace": "transport/pace",
		"policy": "transport/policy", "tracing": "transport/tracing", "server": "node/server",
	} {
		for _, m := range matchesIn(t, docs, `[^\w.]`+name+`\.([A-Z]\w+)`) {
			if _, err := proc.Go(t.Context(), manual.Root(t), nil, "doc", "-c", "./"+path, m[1]); err != nil {
				t.Errorf("%s.%s is gone: %v", name, m[1], err)
			}
		}
	}
}
