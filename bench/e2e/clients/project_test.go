//go:build e2e

package clients

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/docs/manual"
)

// checkoutFiles returns the files that match git's pathspecs and that a commit would contain.
func checkoutFiles(t *testing.T, pathspecs ...string) []string {
	t.Helper()
	root := manual.Root(t)
	args := append([]string{"-C", root, "ls-files", "--cached", "--others", "--exclude-standard", "--"}, pathspecs...)
	paths := strings.Split(strings.TrimSpace(kit.Output(t, prereq.Program(t, "git"), args...)), "\n")
	return slices.DeleteFunc(paths, func(path string) bool {
		info, err := os.Lstat(filepath.Join(root, path))
		return err != nil || !info.Mode().IsRegular()
	})
}
