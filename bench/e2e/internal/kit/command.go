//go:build e2e

package kit

import (
	"context"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// Stint runs the binary with a deadline and returns what it printed and its exit status.
func Stint(t *testing.T, args ...string) (string, int) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, Binary, args...).CombinedOutput()
	if err != nil {
		if _, ok := err.(*exec.ExitError); !ok {
			t.Fatalf("stint %v: %v", args, err)
		}
	}
	code := 0
	if err != nil {
		code = err.(*exec.ExitError).ExitCode()
	}
	return string(out), code
}

// Expect runs a command, and expects an exit code and a text.
func Expect(t *testing.T, want int, says string, args ...string) {
	t.Helper()
	if out, code := Stint(t, args...); code != want || !strings.Contains(out, says) {
		t.Errorf("stint %s: status %d, want %d and %q:\n%s", strings.Join(args, " "), code, want, says, out)
	}
}

// Subcommands returns the path of every visible command of a stint binary, such as [policy check].
// It asks for shell completions, whose format does not depend on the layout of the help.
func Subcommands(t *testing.T, program string, parent ...string) [][]string {
	t.Helper()
	args := slices.Concat([]string{"__complete"}, parent, []string{""})
	out, err := exec.CommandContext(t.Context(), program, args...).Output()
	if err != nil {
		t.Fatalf("stint %q: %v", args, err)
	}
	var all [][]string
	for line := range strings.Lines(string(out)) {
		name, _, described := strings.Cut(line, "\t")
		if !described || name == "help" || name == "completion" {
			continue
		}
		path := append(slices.Clone(parent), name)
		// Arguments are completed too. Only a command has its own usage line.
		help, _ := exec.CommandContext(t.Context(), program, append(slices.Clone(path), "--help")...).Output()
		if !strings.Contains(string(help), "Usage:\n  stint "+strings.Join(path, " ")) {
			continue
		}
		all = append(all, path)
		all = append(all, Subcommands(t, program, path...)...)
	}
	return all
}

// The exit codes that scripts rely on.
const (
	ExitOK          = 0
	ExitDenied      = 1
	ExitFailed      = 1
	ExitUse         = 2
	ExitUnavailable = 3
)

// Output returns what a command prints.
func Output(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Errorf("%s %s: %v: %s", name, strings.Join(args, " "), err, out)
	}
	return string(out)
}
