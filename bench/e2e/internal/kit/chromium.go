//go:build e2e

package kit

import (
	"context"
	"io"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/internal/prereq"
)

// Chromium returns the command of a headless browser with an empty profile. It ends with ctx. The
// caller must wait for it before the test ends.
//
// The browser's child processes outlive it for a moment, and write into the profile while the test
// removes that. They inherit the pipe of its standard error, so Wait returns only after the last one
// has exited.
func Chromium(ctx context.Context, t *testing.T, args ...string) *exec.Cmd {
	t.Helper()
	common := []string{"--headless=new", "--no-sandbox", "--disable-gpu", "--disable-background-networking", "--user-data-dir=" + t.TempDir()}
	cmd := exec.CommandContext(ctx, prereq.Program(t, "chromium"), append(common, args...)...)
	cmd.Stderr = io.Discard // unlike nil or a file, it gets a pipe
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = time.Minute
	return cmd
}
