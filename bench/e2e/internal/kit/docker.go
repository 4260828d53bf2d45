//go:build e2e && containers

package kit

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// ContainerSecret writes a secret that the image's user can read, but that is not world-readable.
func ContainerSecret(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "secret")
	WriteFile(t, path, "a secret of this test alone")
	mode := os.FileMode(0o440)
	if os.Chown(path, 65534, os.Getgid()) != nil {
		mode = 0o444 // only root may change a file's owner
	}
	if err := os.Chmod(path, mode); err != nil {
		t.Fatal(err)
	}
	return path
}

// A Docker runs docker commands in the module's root until the test ends.
type Docker struct {
	Ctx  context.Context
	Root string
	Env  []string
}

// IsPodman reports whether .ci/engine has put Podman in the place of the docker command.
func IsPodman() bool { return os.Getenv("CONTAINER_ENGINE") == "podman" }

// Image is the tag of the image that the container tests build.
const Image = "stint:test"

// NewDocker builds the image, or skips the test where there is no docker.
func NewDocker(t *testing.T) *Docker {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "docker", "info").CombinedOutput(); err != nil {
		prereq.Missing(t, "docker cannot be used here: %v: %.200s", err, out)
	}
	root := manual.Root(t)
	if err := buildImage(); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), 8*time.Minute)
	t.Cleanup(cancel)
	return &Docker{Ctx: ctx, Root: root, Env: os.Environ()}
}

// buildImage builds the image of the Dockerfile once for all tests.
var buildImage = sync.OnceValue(func() error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	// Use a separate build context, so that the tests write nothing into the source tree.
	dir, err := os.MkdirTemp("", "stint-image-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	root, err := proc.ModuleRoot(ctx)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Join(dir, "bin", "data"), 0o755); err != nil {
		return err
	}
	if err := os.Link(Binary, filepath.Join(dir, "bin", "stint")); err != nil {
		return err
	}
	licenses := exec.CommandContext(ctx, filepath.Join(root, ".ci", "licenses"))
	licenses.Stderr = os.Stderr
	texts, err := licenses.Output()
	if err != nil {
		return fmt.Errorf("collect the licences: %w", err)
	}
	if err := os.WriteFile(filepath.Join(dir, "bin", "LICENSES"), texts, 0o644); err != nil {
		return err
	}
	build := exec.CommandContext(ctx, "docker", "build", "-q", "-t", Image, "-f", filepath.Join(root, "Dockerfile"), dir)
	build.Env = append(os.Environ(), "DOCKER_BUILDKIT=0")
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("docker build: %w\n%s", err, out)
	}
	return nil
})

// Run runs a command and returns what it printed.
func (d *Docker) Run(t *testing.T, name string, args ...string) string {
	t.Helper()
	ctx := d.Ctx
	if ctx.Err() != nil { // the test has timed out, but its containers must still be stopped
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
	}
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Env = d.Root, d.Env
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

// NewNetwork creates a network that is removed when the test ends, and returns its name.
func (d *Docker) NewNetwork(t *testing.T) string {
	t.Helper()
	name := fmt.Sprint("stint", os.Getpid(), strings.ToLower(strings.ReplaceAll(t.Name(), "/", "-")))
	d.Run(t, "docker", "network", "create", name)
	t.Cleanup(func() { d.Run(t, "docker", "network", "rm", name) })
	return name
}
