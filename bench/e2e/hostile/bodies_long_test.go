//go:build e2e && long

package hostile

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/refusal"
)

// In 256 MiB, one body of --max-body is the whole budget of a port.
func TestRefusedCallersBodiesInSmallMemory(t *testing.T) {
	d := kit.NewDocker(t)
	port := kit.FreePorts(t, 2)
	n := &proc.Node{Name: "small", Host: "127.0.0.1", Port: port[0]}
	api := kit.Loopback(port[1])
	file := filepath.Join(t.TempDir(), "login.yaml")
	kit.WriteFile(t, file, refusal.Policy)
	if err := os.Chmod(file, 0o644); err != nil {
		t.Fatal(err)
	}
	container := fmt.Sprintf("stint-bodies-%d", os.Getpid())
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(d.Run(t, "docker", "logs", "--tail", "10", container))
		}
		d.Run(t, "docker", "rm", "-f", container)
	})
	d.Run(t, "docker", "run", "-d", "--name", container, "--network", "host", "--memory", "256m", "--memory-swap", "256m",
		"-v", kit.ContainerSecret(t)+":/secret:ro", "-v", file+":/login.yaml:ro", kit.Image, "proxy", slowAPI(t), "--listen", api, "--grpc",
		"--policy", "/login.yaml", "--name", n.Name, "--port", strconv.Itoa(n.Port), "--secret-file", "/secret", "--patience", "5")
	kit.Within(t, 30*time.Second, func() error { return kit.Unless(kit.MembersAt(n.Admin()).Ready, "the node is not ready") })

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
	if running := d.Run(t, "docker", "inspect", "-f", "{{.State.Running}}", container); strings.TrimSpace(running) != "true" {
		t.Error("the container has stopped, want it running")
	}
}
