//go:build e2e

package kit

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// ReleasedFile returns a file as the last release has it. The path is relative to the top of the checkout.
func ReleasedFile(t *testing.T, path string) string {
	t.Helper()
	return readHistory(t, "show", proc.Released+":"+path)
}

// ReleasedUserDocs returns the text of each page that the last release has for its users, by path.
func ReleasedUserDocs(t *testing.T) map[string]string {
	t.Helper()
	return ReleasedFiles(t, "README.md", "docs/start", "docs/guides", "docs/reference")
}

// ReleasedFiles returns the text of each file that the last release has at or below the paths, by path.
func ReleasedFiles(t *testing.T, paths ...string) map[string]string {
	t.Helper()
	files := map[string]string{}
	list := readHistory(t, append([]string{"ls-tree", "-r", "--name-only", proc.Released}, paths...)...)
	for path := range strings.FieldsSeq(list) {
		files[path] = ReleasedFile(t, path)
	}
	return files
}

func readHistory(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "git", append([]string{"-C", manual.Root(t)}, args...)...).Output()
	if err != nil {
		prereq.Missing(t, "git %s needs a clone with the released commit: %v", strings.Join(args, " "), err)
	}
	return string(out)
}
