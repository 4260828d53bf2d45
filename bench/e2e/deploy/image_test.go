//go:build e2e

package deploy

import (
	"crypto/x509"
	"debug/buildinfo"
	"encoding/pem"
	"fmt"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	_ "golang.org/x/crypto/x509roots/fallback" // as cmd/stint does; see TestRootCAs

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// A node started without arguments runs alone and exposes only its check port. With --join the same
// command forms a cluster.
func TestImageWithoutArguments(t *testing.T) {
	t.Parallel()
	d := kit.NewDocker(t)
	if ports := strings.TrimSpace(d.Run(t, "docker", "inspect", "-f", "{{json .Config.ExposedPorts}}", kit.Image)); ports != `{"7070/tcp":{}}` {
		t.Errorf("the image exposes %s, want only 7070/tcp", ports)
	}
	net := fmt.Sprintf("stintimage%d", os.Getpid())
	d.Run(t, "docker", "network", "create", net)
	t.Cleanup(func() { d.Run(t, "docker", "network", "rm", net) })
	start := func(name string, args ...string) {
		d.Run(t, "docker", append(append([]string{"run", "-d", "--name", net + name, "--hostname", name, "--network", net, "--network-alias", name}, args...), kit.Image)...)
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(d.Run(t, "docker", "logs", net+name))
			}
			d.Run(t, "docker", "rm", "-f", net+name)
		})
	}
	// probe runs stint in another container, and returns its output for a port of a node.
	probe := func(addr string) string {
		out, _ := exec.CommandContext(d.Ctx, "docker", "run", "--rm", "--network", net, kit.Image, "check", "--addr", addr, "account:42", "2/1h").CombinedOutput()
		return string(out)
	}
	until := func(addr, want string) {
		t.Helper()
		kit.Within(t, 2*time.Minute, func() error {
			out := probe(addr)
			return kit.Unless(strings.Contains(out, want), "%s says %s, want %s", addr, out, want)
		})
	}
	start("alone")
	until("alone:7070", "allowed")
	for _, port := range []string{"7071", "7072", "7073"} {
		if out := probe("alone:" + port); !strings.Contains(out, "refused") {
			t.Errorf("port %s of a single node: %s; want the connection refused", port, out)
		}
	}
	start("a", "-e", "STINT_JOIN=a,b")
	start("b", "-e", "STINT_JOIN=a,b")
	until("a:7070", "allowed")
	until("b:7070", "denied")
}

// The image has the licence of each module in the program.
func TestImageHasLicences(t *testing.T) {
	t.Parallel()
	d := kit.NewDocker(t)
	info, err := buildinfo.ReadFile(kit.Binary)
	if err != nil {
		t.Fatal(err)
	}
	name, copied := fmt.Sprintf("stintlicences%d", os.Getpid()), filepath.Join(t.TempDir(), "LICENSES")
	d.Run(t, "docker", "create", "--name", name, kit.Image)
	defer d.Run(t, "docker", "rm", name)
	d.Run(t, "docker", "cp", name+":/LICENSES", copied)
	text, err := os.ReadFile(copied)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range append(info.Deps, &info.Main) {
		head := fmt.Sprintf("\n======== %s %s\n", m.Path, m.Version)
		if m == &info.Main {
			head = "======== Stint\n"
		}
		_, after, found := strings.Cut(string(text), head)
		if licence, _, _ := strings.Cut(after, "\n======== "); !found || !strings.Contains(licence, "opyright") {
			t.Errorf("there is no licence of %s %s", m.Path, m.Version)
		}
	}
}

// systemCAsOnlyEnv names the variable that TestRootCAs sets when it reruns itself. It says whether
// only the system's CAs should be trusted.
const systemCAsOnlyEnv = "STINT_TEST_AUTHORITIES"

// On a system without CAs, such as the image, the program trusts the public ones. Otherwise it
// trusts only the system's.
func TestRootCAs(t *testing.T) {
	if want := os.Getenv(systemCAsOnlyEnv); want != "" {
		pool, err := x509.SystemCertPool()
		if err != nil {
			t.Fatal(err)
		}
		own := x509.NewCertPool()
		if pem, err := os.ReadFile(os.Getenv("SSL_CERT_FILE")); err == nil {
			own.AppendCertsFromPEM(pem)
		}
		if got := pool.Equal(own); fmt.Sprint(got) != want {
			t.Errorf("only the system's CAs are trusted: %v, want %s", got, want)
		}
		return
	}
	t.Parallel()
	// The pool of CAs cannot be seen from outside. So this test binary links the same fallback as
	// stint, and runs again with and without system CAs.
	info, err := buildinfo.ReadFile(kit.Binary)
	if err != nil {
		t.Fatal(err)
	}
	const fallback = "golang.org/x/crypto/x509roots/fallback"
	if !slices.ContainsFunc(info.Deps, func(m *debug.Module) bool { return m.Path == fallback }) {
		t.Errorf("stint does not link %s", fallback)
	}
	server := httptest.NewTLSServer(nil)
	defer server.Close()
	one := kit.TempFile(t, "one.pem", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	for authorities, alone := range map[string]string{"/no/such/file": "false", one: "true"} {
		again := exec.Command(os.Args[0], "-test.run", "^TestRootCAs$")
		again.Env = append(os.Environ(), systemCAsOnlyEnv+"="+alone, "SSL_CERT_FILE="+authorities, "SSL_CERT_DIR="+t.TempDir())
		if out, err := again.CombinedOutput(); err != nil {
			t.Errorf("rerun with the CAs %s: %v\n%s", authorities, err, out)
		}
	}
}
