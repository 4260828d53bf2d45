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
	"runtime/debug"
	"slices"
	"testing"

	_ "golang.org/x/crypto/x509roots/fallback" // as cmd/stint does; see TestRootCAs

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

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
