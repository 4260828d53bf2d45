//go:build e2e && containers

package deploy

import (
	"debug/buildinfo"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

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
			d.Run(t, "docker", "rm", "-f", "-v", net+name)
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
	until("alone:7070", "--token-file")
	for _, port := range []string{"7071", "7072", "7073"} {
		if out := probe("alone:" + port); !strings.Contains(out, "refused") {
			t.Errorf("port %s of a single node: %s; want the connection refused", port, out)
		}
	}
	start("a", "-e", "STINT_JOIN=a,b", "-e", "STINT_INSECURE=true")
	start("b", "-e", "STINT_JOIN=a,b", "-e", "STINT_INSECURE=true")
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
	defer d.Run(t, "docker", "rm", "-v", name)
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

func TestImageRunsTheReadmeExample(t *testing.T) {
	t.Parallel()
	d := kit.NewDocker(t)
	network := d.NewNetwork(t)
	startAPI(t, d, network)
	policy := filepath.Join(t.TempDir(), "api.yaml")
	if err := os.WriteFile(policy, []byte(readmePolicy(t)), 0o644); err != nil {
		t.Fatal(err)
	}
	name, address := network+"-proxy", kit.Loopback(kit.FreePorts(t, 1)[0])
	// Patience: other tests run meanwhile, and a node that is starved follows its failure mode.
	command := strings.NewReplacer(
		"--rm", "-d -e STINT_PATIENCE=20 --name "+name, "shop", network, "8080:8080", address+":8080",
		"$PWD/api.yaml", policy, `"`, "", " stint ", " "+kit.Image+" ",
	).Replace(find(t, "docs/start/install.md", `(?m)^docker (run .* stint proxy .*)$`))
	d.Run(t, "docker", strings.Fields(command)...)
	t.Cleanup(func() { d.Run(t, "docker", "rm", "-f", "-v", name) })
	d.Run(t, "docker", "exec", name, "/stint", "health", "--wait", "1m")
	checkReadmeExample(t, address)
}

// A published port arrives from the bridge's address, which is another host to the node.
func TestImageOpensTheDashboardAsTheManualSays(t *testing.T) {
	t.Parallel()
	d := kit.NewDocker(t)
	network, ports := d.NewNetwork(t), kit.FreePorts(t, 2)
	name, admin := network+"-node", kit.Loopback(ports[1])
	options := strings.NewReplacer(
		"--rm", "-d --name "+name+" --network "+network, "127.0.0.1:7070", kit.Loopback(ports[0]), "127.0.0.1:7073", admin,
	).Replace(find(t, "docs/start/install.md", `(?m)^docker (run .*) stint$`))
	d.Run(t, "docker", append(strings.Fields(options), kit.Image)...)
	t.Cleanup(func() { d.Run(t, "docker", "rm", "-f", "-v", name) })
	d.Run(t, "docker", "exec", name, "/stint", "health", "--wait", "1m")
	for _, path := range []string{"/", "/v1/top"} {
		if status, body := kit.Fetch(t, http.DefaultClient, "http://"+admin+path); status != http.StatusOK {
			t.Errorf("GET %s: status %d, want 200: %s", path, status, body)
		}
	}
}

// startAPI runs the server of apiURL in a container.
func startAPI(t *testing.T, d *kit.Docker, network string) {
	t.Helper()
	name := network + "-api"
	d.Run(t, "docker", append([]string{"run", "-d", "--name", name, "--network", network, "--network-alias", "api", kit.Image}, apiArgs...)...)
	t.Cleanup(func() { d.Run(t, "docker", "rm", "-f", "-v", name) })
	d.Run(t, "docker", append([]string{"exec", name, "/stint"}, awaitAPIArgs...)...)
}
