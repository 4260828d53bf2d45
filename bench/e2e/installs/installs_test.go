//go:build e2e && long

// Package installs installs what `make release` has built, and the last commit with `go install`. Each program then
// runs the README's first example outside the checkout. Package clients does the same for Python and JavaScript.
package installs

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/server"
)

func TestMain(m *testing.M) { kit.Main(m) }

// released returns the path of a file in out/release.
func released(t *testing.T, extension string) string {
	t.Helper()
	path := filepath.Join(manual.Root(t), "out", "release", "stint-linux-"+runtime.GOARCH+extension)
	if _, err := os.Stat(path); err != nil {
		t.Fatalf("%v; run make release first", err)
	}
	return path
}

func TestTheBinary(t *testing.T) {
	program := filepath.Join(t.TempDir(), "stint")
	kit.Output(t, "install", released(t, ""), program)
	runFirstExample(t, program)
}

// The package is unpacked instead of installed, which would change this machine.
func TestTheDebianPackage(t *testing.T) {
	root := t.TempDir()
	kit.Output(t, prereq.Program(t, "dpkg-deb"), "--extract", released(t, ".deb"), root)
	runFirstExample(t, root+"/usr/bin/stint")
	kit.Output(t, root+"/usr/bin/stint", "policy", "check", "--strict", root+"/etc/stint/policy.yaml")
}

// Git fetches the module from the checkout. Its dependencies come from the module cache, which stays unchanged.
func TestGoInstall(t *testing.T) {
	const module = "github.com/stint-limiter/stint"
	root, dir := manual.Root(t), t.TempDir()
	commit := strings.TrimSpace(kit.Output(t, "git", "-C", root, "rev-parse", "HEAD"))
	settings := strings.Fields(kit.Output(t, "go", "env", "GOMODCACHE", "GOPROXY"))
	install := exec.Command("go", "install", module+"/cmd/stint@"+commit)
	install.Dir, install.Env = dir, append(os.Environ(),
		"GOBIN="+dir, "GOMODCACHE="+t.TempDir(), "GOFLAGS=-modcacherw -trimpath", "GOWORK=off", "GOSUMDB=off", "GOPRIVATE="+module,
		"GOPROXY=file://"+settings[0]+"/cache/download,"+settings[1], "GONOPROXY="+module,
		"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=url.file://"+root+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module, "GIT_ALLOW_PROTOCOL=file")
	if out, err := install.CombinedOutput(); err != nil {
		t.Fatalf("%v: %v: %s", install, err, out)
	}
	runFirstExample(t, filepath.Join(dir, "stint"))
}

// runFirstExample runs the README's first command on free ports, and expects it to allow 100 requests.
func runFirstExample(t *testing.T, program string) {
	t.Helper()
	version := strings.TrimSpace(manual.Page(t, "cmd/stint/version.txt"))
	if got := kit.Output(t, program, "version"); !strings.Contains(got, version) {
		t.Errorf("stint version prints %q, want %s", got, version)
	}
	command := regexp.MustCompile(`bin/stint (proxy .*)`).FindStringSubmatch(manual.Page(t, "README.md"))
	if command == nil {
		t.Fatal("the README has no stint proxy command")
	}
	api := httptest.NewServer(http.FileServer(http.Dir(t.TempDir())))
	defer api.Close()
	ports := kit.FreePorts(t, 2)
	clients := kit.Loopback(ports[1])
	args := strings.Fields(strings.NewReplacer("http://127.0.0.1:3000", api.URL, " :8080", " "+clients).Replace(command[1]))
	t.Chdir(t.TempDir())
	node, err := kit.NewGroup(t).Start(proc.Spec{Name: "stint", Path: program, Args: append(args, "--port", strconv.Itoa(ports[0]))})
	if err != nil {
		t.Fatal(err)
	}
	kit.BecomesHealthy(t, kit.Loopback(ports[0]+server.AdminOffset), node)
	if err := node.Listening(t.Context(), clients); err != nil {
		t.Fatal(err, node.Tail(20))
	}
	for i := 1; i <= 101; i++ {
		want := http.StatusOK
		if i > 100 {
			want = http.StatusTooManyRequests
		}
		if got, _ := kit.Fetch(t, http.DefaultClient, "http://"+clients); got != want {
			t.Fatalf("request %d has the status %d, want %d", i, got, want)
		}
	}
}
