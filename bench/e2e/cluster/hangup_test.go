//go:build e2e

package cluster

import (
	"bufio"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// SIGHUP during startup does not stop a node, whichever command runs it. The node reloads its files
// once it serves.
func TestSIGHUPDuringStartup(t *testing.T) {
	t.Parallel()
	for _, command := range [][]string{{"serve"}, {"proxy", "http://127.0.0.1:9"}} {
		t.Run(command[0], func(t *testing.T) {
			dir := t.TempDir()
			policy := kit.TempFile(t, "p.yaml", "name: p\nkey: [ip]\nrules:\n  all: { limits: 1/1h }\n")
			// Startup blocks while another process has locked the node's snapshot.
			locked, err := os.Create(filepath.Join(dir, "n0.snapshot"))
			if err != nil {
				t.Fatal(err)
			}
			defer locked.Close()
			if err := syscall.Flock(int(locked.Fd()), syscall.LOCK_EX); err != nil {
				t.Fatal(err)
			}
			port, err := proc.FreePorts(1)
			if err != nil {
				t.Fatal(err)
			}
			args := append(command, "--name", "n0", "--port", strconv.Itoa(port[0]), "--data", dir, "--policy", policy, "--drain", "0", "--leave-timeout", "20s")
			if command[0] == "proxy" {
				args = append(args, "--listen", "127.0.0.1:"+strconv.Itoa(port[0]+9))
			}
			cmd := exec.Command(kit.Binary, args...)
			out, err := cmd.StderrPipe()
			if err != nil {
				t.Fatal(err)
			}
			if err := cmd.Start(); err != nil {
				t.Fatal(err)
			}
			stuck := time.AfterFunc(time.Minute, func() { cmd.Process.Kill() })
			defer stuck.Stop()
			for lines := bufio.NewScanner(out); lines.Scan(); {
				switch line := lines.Text(); {
				case strings.Contains(line, "waiting for snapshot lock"):
					cmd.Process.Signal(syscall.SIGHUP)
					time.AfterFunc(100*time.Millisecond, func() { locked.Close() })
				case strings.Contains(line, "local policies are active"):
					cmd.Process.Signal(syscall.SIGTERM)
				}
			}
			if err := cmd.Wait(); err != nil {
				t.Errorf("the node exited with %v, want status 0", err)
			}
		})
	}
}

// A reload that cannot finish does not keep the node from stopping.
func TestSIGTERMDuringAReload(t *testing.T) {
	t.Parallel()
	policy := kit.TempFile(t, "p.yaml", "name: p\nkey: [ip]\nrules:\n  all: { limits: 1/1h }\n")
	n := startAlone(t, kit.NewGroup(t), "n0", "127.0.0.1", kit.FreePorts(t, 1)[0], "--policy", policy, "--drain", "0")
	kit.BecomesReady(t, n)
	if err := errors.Join(os.Remove(policy), syscall.Mkfifo(policy, 0o600)); err != nil {
		t.Fatal(err)
	}
	kit.SendSIGHUP(t, n)
	pipe, err := os.OpenFile(policy, os.O_WRONLY, 0) // returns when the node has opened it, and now waits for its text
	if err != nil {
		t.Fatal(err)
	}
	defer pipe.Close()
	checkStops(t, n)
}
