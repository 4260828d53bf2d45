package proc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/gofrs/flock"

	"github.com/stint-limiter/stint/bench/try"
)

// Module is the path of the module that users import.
const Module = "github.com/stint-limiter/stint"

// Command is the package of the stint binary.
const Command = Module + "/cmd/stint"

// BuildStint builds stint from the current module into dir, which must outlive every use. It
// returns the binary's absolute path.
func BuildStint(ctx context.Context, dir string) (path string, err error) {
	defer try.Return(&err)
	path = try.Get(filepath.Abs(filepath.Join(dir, "stint")))
	try.Get(Go(ctx, "", nil, "build", "-o", path, Command))
	return path, nil
}

// BuildShared builds bin/e2e/stint and returns its path. The packages of end-to-end tests share it:
// the first one links the binary, and for the others the go command finds it up to date.
func BuildShared(ctx context.Context) (string, error) {
	root, err := ModuleRoot(ctx)
	if err != nil {
		return "", err
	}
	dir := filepath.Join(root, "bin", "e2e")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	lock := flock.New(filepath.Join(dir, "lock"))
	if err := lock.Lock(); err != nil {
		return "", err
	}
	defer lock.Close()
	return BuildStint(ctx, dir)
}

// StintUsage is the help text of a flag that names the binary.
const StintUsage = "the stint `binary` (default: build ./cmd/stint)"

// Stint returns the named binary, or builds one into dir.
func Stint(ctx context.Context, dir, named string) (string, error) {
	if named == "" {
		return BuildStint(ctx, dir)
	}
	if _, err := os.Stat(named); err != nil {
		return "", err
	}
	return filepath.Abs(named)
}

// Go runs the go command in a directory ("": the working directory), with more variables. It
// returns what the command has printed.
func Go(ctx context.Context, dir string, env []string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "go", args...)
	// Build statically, as `make build` does, so that the binary also runs in an empty container.
	cmd.Dir, cmd.Env = dir, slices.Concat(os.Environ(), []string{"CGO_ENABLED=0"}, env)
	var output strings.Builder
	cmd.Stderr = &output
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("go %s: %w\n%s%s", strings.Join(args, " "), err, out, output.String())
	}
	return string(out), err
}

// NoWorkspace is the environment for a go command that must ignore the checkout's go.work: one
// that has -modfile, or that builds another copy of the module.
var NoWorkspace = []string{"GOWORK=off"}

// ModuleRoot returns the top directory of the checkout, also when it is called from the bench module.
func ModuleRoot(ctx context.Context) (string, error) {
	dir, err := Go(ctx, "", nil, "list", "-m", "-f", "{{.Dir}}", Module)
	if err != nil {
		return "", fmt.Errorf("find the module: run this inside a checkout of stint: %w", err)
	}
	return strings.TrimSpace(dir), nil
}

// Released is the commit of the latest release. Its nodes must interoperate with current ones, and
// each must be replaceable by the other under load.
const Released = "55cca6e4"

var ErrNoRelease = errors.New("no released build here")

// BuildReleased builds Released from this clone's history into dir, and returns the binary's path.
// The error wraps ErrNoRelease if git or the commit is missing, as in a shallow clone.
func BuildReleased(ctx context.Context, dir string) (string, error) {
	return BuildRelease(ctx, Released, dir)
}

// BuildSharedRelease builds a commit below bin/e2e, unless an earlier test has, and returns the
// binary's path. The commit must be a hash, because the binary is kept under that name.
func BuildSharedRelease(ctx context.Context, commit string) (path string, err error) {
	defer try.Return(&err)
	dir := filepath.Join(try.Get(ModuleRoot(ctx)), "bin", "e2e", commit)
	try.To(os.MkdirAll(dir, 0o755))
	lock := flock.New(filepath.Join(dir, "lock"))
	try.To(lock.Lock())
	defer lock.Close()
	path = filepath.Join(dir, "stint")
	if _, err := os.Stat(path); err == nil {
		return path, nil
	}
	try.To(os.RemoveAll(filepath.Join(dir, "released"))) // an interrupted run may have left its clone
	return path, os.Rename(try.Get(BuildRelease(ctx, commit, dir)), path)
}

// BuildRelease is like BuildReleased, for the release with any commit.
func BuildRelease(ctx context.Context, commit, dir string) (out string, err error) {
	defer try.Return(&err)
	dir = try.Get(filepath.Abs(dir))
	src, out := filepath.Join(dir, "released"), filepath.Join(dir, "stint-"+commit)
	defer os.RemoveAll(src)
	try.To(Clone(ctx, commit, src))
	try.Get(Go(ctx, src, NoWorkspace, "build", "-o", out, Command))
	return out, nil
}

// Clone checks out a commit of this clone's history into a new directory.
func Clone(ctx context.Context, commit, dir string) error {
	root, err := ModuleRoot(ctx)
	if err != nil {
		return err
	}
	for _, args := range [][]string{
		{"clone", "--quiet", "--shared", "--no-checkout", root, dir},
		{"-C", dir, "checkout", "--quiet", "--detach", commit},
	} {
		if output, err := exec.CommandContext(ctx, "git", args...).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: git %s: %w: %s", ErrNoRelease, strings.Join(args, " "), err, output)
		}
	}
	return nil
}
