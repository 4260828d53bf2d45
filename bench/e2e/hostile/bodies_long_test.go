//go:build e2e && long

package hostile

import (
	"strconv"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/refusal"
)

// In 256 MiB, one body of --max-body is the whole budget of a port.
func TestRefusedCallersBodiesInSmallMemory(t *testing.T) {
	port := kit.FreePorts(t, 2)
	n := &proc.Node{Name: "small", Host: "127.0.0.1", Port: port[0]}
	api := kit.Loopback(port[1])
	startInMemory(t, n, kit.NewMemoryGroup(t, 256<<20), "proxy", slowAPI(t), "--listen", api, "--grpc",
		"--policy", kit.TempFile(t, "login.yaml", refusal.Policy), "--name", n.Name, "--port", strconv.Itoa(n.Port),
		"--secret-file", kit.TempFile(t, "secret", smallSecret), "--patience", "5")
	kit.BecomesReady(t, n)

	integrations := refusal.Integrations(n, api)
	if err := refusal.Prepare(t.Context(), n, integrations[0]); err != nil {
		t.Fatal(err)
	}
	for _, through := range integrations {
		result := refusal.Flood(t.Context(), through, 5*time.Second)
		through.Close()
		t.Logf("%s: %+v", through.Name, result)
		if err := result.Err(); err != nil {
			t.Errorf("%s: %v", through.Name, err)
		}
	}
	if !n.Running() {
		t.Errorf("the node has ended (%v), want it running", n.Err())
	}
}
