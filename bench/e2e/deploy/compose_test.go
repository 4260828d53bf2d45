//go:build e2e && containers

package deploy

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// Both compose files start three containers that share counters: a key exhausted on one is denied
// on the others.
func TestCompose(t *testing.T) {
	t.Parallel()
	d := kit.NewDocker(t)
	compose := composeCommand(t, d)
	for _, file := range []string{"compose.yaml", "docs/deploy/compose.yaml"} {
		t.Run(file, func(t *testing.T) { testComposeFile(t, d, compose, file) })
	}
}

func composeCommand(t *testing.T, d *kit.Docker) []string {
	t.Helper()
	if exec.CommandContext(d.Ctx, "docker", "compose", "version").Run() == nil {
		return []string{"docker", "compose"}
	}
	if _, err := exec.LookPath("docker-compose"); err != nil {
		prereq.Missing(t, "there is neither `docker compose` nor docker-compose")
	}
	return []string{"docker-compose"}
}

// With compose.proxy.yaml, three proxies share the limit of the README's policy.
func TestComposeRunsTheProxy(t *testing.T) {
	t.Parallel()
	d := kit.NewDocker(t)
	dir := filepath.Join(t.TempDir(), "deploy")
	err := errors.Join(os.Mkdir(dir, 0o755), os.WriteFile(filepath.Join(dir, "policy.yaml"), []byte(readmePolicy(t)), 0o644))
	if err != nil {
		t.Fatal(err)
	}
	project := fmt.Sprintf("stintproxy%d", os.Getpid())
	command := append(composeCommand(t, d), "-p", project)
	for _, file := range []string{"compose.yaml", "compose.proxy.yaml"} {
		kit.WriteFile(t, filepath.Join(dir, file), deployFile(t, file))
		command = append(command, "-f", filepath.Join(dir, file))
	}
	compose := func(args ...string) string { return d.Run(t, command[0], slices.Concat(command[1:], args)...) }
	d.Env = append(d.Env, "STINT_IMAGE="+kit.Image, "STINT_SECRET="+kit.ContainerSecret(t), "STINT_BACKEND="+apiURL)
	ports := kit.FreePorts(t, 3)
	for i, p := range ports {
		d.Env = append(d.Env, fmt.Sprintf("N%d_PORT=%d", i, p), fmt.Sprintf("N%d_PROXY=%d", i, p+1), fmt.Sprintf("N%d_ADMIN=%d", i, p+3))
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(compose("logs", "--no-color", "--tail", "30"))
		}
		compose("down", "-v", "-t", "0")
	})
	compose("up", "--no-start")
	startAPI(t, d, project+"_default")
	compose("start")
	for _, p := range ports {
		kit.AwaitMembers(t, kit.Loopback(p+3), 3)
	}
	for i, p := range ports {
		checkProxied(t, kit.Loopback(p+1), 100, 99-i)
	}
}

func testComposeFile(t *testing.T, d *kit.Docker, compose []string, file string) {
	ports, err := proc.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	var checks, admins []string
	own := *d
	own.Env = append(own.Env, "STINT_IMAGE="+kit.Image, "STINT_SECRET="+kit.ContainerSecret(t), fmt.Sprint("STINT_GROUP=", os.Getgid()))
	for i, p := range ports {
		checks = append(checks, fmt.Sprint("127.0.0.1:", p))
		admins = append(admins, fmt.Sprint("127.0.0.1:", p+3))
		own.Env = append(own.Env, fmt.Sprintf("N%d_PORT=%d", i, p), fmt.Sprintf("N%d_ADMIN=%d", i, p+3))
	}
	project := fmt.Sprintf("stinttest%d", os.Getpid())
	words := append(append([]string{}, compose[1:]...), "-p", project, "-f", filepath.Join(d.Root, file))
	up := func(args ...string) string {
		return own.Run(t, compose[0], append(append([]string{}, words...), args...)...)
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(up("logs", "--no-color", "--tail", "30"))
		}
		up("down", "-v", "-t", "10")
	})
	up("up", "-d")

	for _, admin := range admins {
		kit.AwaitMembers(t, admin, 3)
	}
	checkSharedLimit(t, checks)
	// `stint health` is the containers' health check.
	containers := strings.Fields(up("ps", "-q"))
	kit.Within(t, time.Minute, func() error {
		if kit.IsPodman() { // without systemd, it has no timer for health checks
			for _, id := range containers {
				exec.CommandContext(d.Ctx, "docker", "healthcheck", "run", id).Run()
			}
		}
		statuses := d.Run(t, "docker", "ps", "--filter", "name="+project, "--format", "{{.Status}}")
		return kit.Unless(strings.Count(statuses, "(healthy)") == 3, "containers: got\n%s\nwant three healthy ones", statuses)
	})
	if file == "docs/deploy/compose.yaml" {
		// as the upgrade steps in docs/guides/compose.md do
		up("exec", "-T", "n0", "/stint", "health", "--wait", "1m")
		if out := d.Run(t, "docker", "run", "--rm", "--network", project+"_default", kit.Image, "check", "--addr", "stint:7070", "any", "5/1h"); !strings.Contains(out, "allowed") {
			t.Errorf("check at the DNS name of all nodes = %s, want allowed", out)
		}
	}
	if out := up("ps"); strings.Contains(out, "Exit") {
		t.Errorf("a container has exited, want all running:\n%s", out)
	}
	checkNoSecretWarning(t, up("logs", "--no-color"))
	for _, id := range containers {
		checkUnprivileged(t, d, id)
	}
}

func checkUnprivileged(t *testing.T, d *kit.Docker, container string) {
	t.Helper()
	format := "{{.HostConfig.ReadonlyRootfs}} {{.HostConfig.CapDrop}} {{.HostConfig.SecurityOpt}} {{.HostConfig.Privileged}} {{.Config.User}}"
	want := "true [ALL] [no-new-privileges:true] false 65534:65534"
	if kit.IsPodman() { // it spells out ALL, but also lists the capabilities that remain
		format = strings.Replace(format, ".HostConfig.CapDrop", ".BoundingCaps", 1)
		want = "true [] [no-new-privileges] false 65534:65534"
	}
	if got := strings.TrimSpace(d.Run(t, "docker", "inspect", "-f", format, container)); got != want {
		t.Errorf("a container has the privileges %s, want %s: read-only, unprivileged and without capabilities", got, want)
	}
}
