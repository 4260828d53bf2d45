//go:build e2e

package security

import (
	"os"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// A node warns about a world-readable secret. It does not print the secret.
func TestWorldReadableSecretWarning(t *testing.T) {
	t.Parallel()
	const secret = "a secret of this test alone"
	path := kit.TempFile(t, "secret", secret)
	for _, x := range []struct {
		mode   os.FileMode
		warned bool
	}{{0o600, false}, {0o640, false}, {0o644, true}} {
		if err := os.Chmod(path, x.mode); err != nil {
			t.Fatal(err)
		}
		n := kit.StartCluster(t, 1, "--secret-file", path, "--hash-key-file", path).Nodes[0]
		log := n.Tail(50)
		for _, flag := range []string{"--secret-file", "--hash-key-file"} {
			if got := strings.Contains(log, `"setting":"`+flag+`"`); got != x.warned {
				t.Errorf("%s with mode %v: warned = %v, want %v\n%s", flag, x.mode, got, x.warned, log)
			}
		}
		if strings.Contains(log, secret) {
			t.Errorf("the log has the secret:\n%s", log)
		}
	}
}
