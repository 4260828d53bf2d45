//go:build e2e

package clients

import (
	"archive/zip"
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

const goClientProgram = `package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/stint-limiter/stint/transport/client"
)

func main() {
	c, err := client.New(client.Config{Addrs: os.Args[1:], Timeout: time.Minute})
	if err != nil {
		panic(err)
	}
	defer c.Close()
	d, err := c.Allow(context.Background(), "account:42", "100/1m")
	fmt.Println(d.Allowed, d.Remaining, err)
}
`

// Once Stint is published, go get is all that a new module needs to use the client. It adds none of
// the benchmarks' dependencies to that module. Until then, the manual's commands use a checkout.
func TestGoGet(t *testing.T) { // not parallel, because it compiles
	// This machine's module cache serves the dependencies. go mod graph fills in what it lacks.
	runGo(t, manual.Root(t), proc.NoWorkspace, "mod", "graph")
	dependencies := filepath.Join(runGo(t, "", nil, "env", "GOMODCACHE"), "cache", "download")
	env := []string{
		"GOPROXY=file://" + publishModule(t) + ",file://" + dependencies,
		"GOMODCACHE=" + t.TempDir(),
		"GOFLAGS=-modcacherw " + os.Getenv("GOFLAGS"), // the same flags share compiled packages
		"GOSUMDB=off",
		"GOWORK=off",
	}
	dir := t.TempDir()
	kit.WriteFile(t, filepath.Join(dir, "main.go"), goClientProgram)
	runGo(t, dir, env, "mod", "init", "example.com/app")
	runGo(t, dir, env, "get", "github.com/stint-limiter/stint/transport/client")

	node := kit.StartCluster(t, 1).Nodes[0]
	if got, want := runGo(t, dir, env, "run", ".", node.Checks()), "true 99 <nil>"; got != want {
		t.Errorf("the program printed %q, want %q", got, want)
	}
	graph := runGo(t, dir, env, "mod", "graph")
	for _, name := range []string{"stint/bench", "go-redis", "httprate", "go-limiter", "go-analyze", "porcupine", "hdrhistogram"} {
		if edge := regexp.MustCompile(`.*` + name + `.*`).FindString(graph); edge != "" {
			t.Errorf("the user's module graph contains %s, which belongs in bench/go.mod: %s", name, edge)
		}
	}

	dir = t.TempDir()
	env[0] = "GOPROXY=file://" + dependencies
	kit.WriteFile(t, filepath.Join(dir, "main.go"), goClientProgram)
	runGo(t, dir, env, "mod", "init", "example.com/app")
	for line := range strings.Lines(examples(t, goGuide, "sh", "# Go")) {
		runGo(t, dir, env, strings.Fields(strings.Replace(line, "../stint", manual.Root(t), 1))[1:]...)
	}
	if got, want := runGo(t, dir, env, "run", ".", kit.StartCluster(t, 1).Nodes[0].Checks()), "true 99 <nil>"; got != want {
		t.Errorf("with a checkout, the program printed %q, want %q", got, want)
	}
}

// The workspace hides an import of bench, or a requirement that is only in bench/go.mod. A user's
// go mod tidy would fail on it. The workspace also must not change what the program is built from.
func TestModuleNeedsNoWorkspace(t *testing.T) {
	t.Parallel()
	root := manual.Root(t)
	runGo(t, root, proc.NoWorkspace, "list", "-deps", "-test", "-tags", "e2e,long", "./...")

	list := []string{"list", "-deps", "-f", "{{with .Module}}{{.Path}} {{.Version}}{{end}}", proc.Command}
	released, tested := runGo(t, root, proc.NoWorkspace, list...), runGo(t, root, nil, list...)
	for line := range strings.Lines(tested) {
		if !strings.Contains(released, line) {
			t.Fatalf("the workspace builds stint with another version than go.mod requires: %s", line)
		}
	}
}

func runGo(t *testing.T, dir string, env []string, args ...string) string {
	t.Helper()
	out, err := proc.Go(t.Context(), dir, env, args...)
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(out)
}

// publishModule returns the directory of a module proxy that serves the checkout.
func publishModule(t *testing.T) string {
	t.Helper()
	const version = "v0.1.0"
	var archive bytes.Buffer
	w := zip.NewWriter(&archive)
	for _, path := range checkoutFiles(t, ":!bench", ":!.ci") { // a module's archive leaves out nested modules
		file, err := w.Create(proc.Module + "@" + version + "/" + path)
		if err != nil {
			t.Fatal(err)
		}
		fmt.Fprint(file, manual.Page(t, path))
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	proxy := t.TempDir()
	dir := filepath.Join(proxy, proc.Module, "@v")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	kit.WriteFile(t, filepath.Join(dir, "list"), version+"\n")
	kit.WriteFile(t, filepath.Join(dir, version+".info"), fmt.Sprintf(`{"Version":%q}`, version))
	kit.WriteFile(t, filepath.Join(dir, version+".mod"), manual.Page(t, "go.mod"))
	kit.WriteFile(t, filepath.Join(dir, version+".zip"), archive.String())
	return proxy
}
