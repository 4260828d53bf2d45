package client

import (
	"go/build"
	"path/filepath"
	"strings"
	"testing"
)

// A program that imports the client compiles all that the client imports. fasthttp alone has ten times as
// many lines as the rest.
func TestTheClientImportsNoLargeModule(t *testing.T) {
	const module = "github.com/stint-limiter/stint/"
	allowed := map[string]bool{"github.com/dchest/siphash": true}
	for _, goos := range []string{"linux", "darwin", "windows"} {
		platform := build.Default
		platform.GOOS = goos
		seen := map[string]bool{}
		var visit func(dir, chain string)
		visit = func(dir, chain string) {
			if seen[dir] {
				return
			}
			seen[dir] = true
			pkg, err := platform.ImportDir(filepath.Join("..", "..", dir), 0)
			if err != nil {
				t.Fatal(err)
			}
			for _, path := range pkg.Imports {
				host, _, _ := strings.Cut(path, "/")
				isStandard := !strings.Contains(host, ".")
				if own, ok := strings.CutPrefix(path, module); ok {
					visit(own, chain+" → "+own)
				} else if !isStandard && !allowed[path] {
					t.Errorf("on %s, %s imports %s; move that code to a package that the client does not import", goos, chain, path)
				}
			}
		}
		visit("transport/client", "transport/client")
		visit("transport/pace", "transport/pace")
	}
}
