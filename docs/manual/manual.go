// Package manual reads the manual for the tests that keep it true.
package manual

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

var root = sync.OnceValues(func() (string, error) {
	dir, err := os.Getwd()
	if err != nil {
		return "", err
	}
	for {
		if _, err := os.Stat(filepath.Join(dir, "docs", "policy.schema.json")); err == nil {
			return dir, nil
		}
		parent := filepath.Dir(dir)
		if parent == dir {
			return "", errors.New("find the manual: the working directory is not inside a checkout of Stint")
		}
		dir = parent
	}
})

// Root returns the top directory of the checkout.
func Root(t testing.TB) string {
	t.Helper()
	dir, err := root()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

// Page returns the text of a file. The path is relative to Root.
func Page(t testing.TB, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(Root(t), path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// Section returns the text under a second-level heading of a page.
func Section(t testing.TB, path, heading string) string {
	t.Helper()
	_, text, found := strings.Cut(Page(t, path), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("%s has no heading %q", path, heading)
	}
	text, _, _ = strings.Cut(text, "\n## ")
	return text
}

// Files returns the paths, relative to Root, of all files with one of the extensions. It leaves
// out hidden directories and build output.
func Files(t testing.TB, extensions ...string) []string {
	t.Helper()
	var paths []string
	err := fs.WalkDir(os.DirFS(Root(t)), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == "." {
			return err
		}
		hidden := strings.HasPrefix(entry.Name(), ".")
		if entry.IsDir() && (hidden || path == "bin" || path == "out") {
			return fs.SkipDir
		}
		for _, extension := range extensions {
			if filepath.Ext(path) == extension {
				paths = append(paths, path)
			}
		}
		return nil
	})
	if err != nil || len(paths) == 0 {
		t.Fatalf("list the files that end in %v: found %d, error %v", extensions, len(paths), err)
	}
	return paths
}
