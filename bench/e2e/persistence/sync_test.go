//go:build e2e && linux

package persistence

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/node/server"
)

// A snapshot survives a power failure: the node syncs the file, renames it, then syncs the directory.
func TestTheFolderIsSynced(t *testing.T) {
	t.Parallel()
	strace := prereq.Program(t, "strace")
	dir, trace := t.TempDir(), filepath.Join(t.TempDir(), "trace")
	port := kit.FreePorts(t, 1)[0]
	// With -D the node, not strace, is the process that receives the signal to stop.
	node, err := kit.NewGroup(t).Start(proc.Spec{Name: "traced", Path: strace, Args: []string{
		"-D", "-f", "-y", "-o", trace, "-e", "trace=fsync,rename,renameat,renameat2",
		kit.Binary, "serve", "--name", "n0", "--port", strconv.Itoa(port), "--data", dir, "--drain", "0",
	}})
	if err != nil {
		t.Fatal(err)
	}
	kit.BecomesHealthy(t, kit.Loopback(port+server.AdminOffset), node)
	kit.Expect(t, kit.ExitOK, "allowed", "check", "--addr", kit.Loopback(port), "k", "5/1h")
	if err := node.Stop(proc.StopTimeout); err != nil {
		t.Fatal(err)
	}
	quoted := regexp.QuoteMeta(dir)
	want := regexp.MustCompile(`(?s)fsync\(\d+<` + quoted + `/n0\.snapshot\d+>` +
		`.*rename\w*\([^\n]*n0\.snapshot\d+"[^\n]*n0\.snapshot"` +
		`.*fsync\(\d+<` + quoted + `>`)
	kit.Within(t, 10*time.Second, func() error {
		calls, err := os.ReadFile(trace)
		if err != nil {
			return err
		}
		return kit.Unless(want.Match(calls), "want fsync of the file, rename, fsync of the directory; got:\n%s", calls)
	})
}

// Windows and some network file systems cannot sync a directory. The files are saved all the same.
func TestAFolderThatCannotBeSyncedIsNoError(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	trace := saveWithFailingCalls(t, dir, "-P", dir, "-e", "trace=fsync", "-e", "inject=fsync:error=EINVAL")
	kit.WaitFor(t, "a sync has failed", func() bool {
		calls, _ := os.ReadFile(trace)
		return strings.Contains(string(calls), "INJECTED")
	})
}

// An SMB volume that is mounted for another user is writable, but refuses chmod.
func TestAVolumeThatRefusesChmodIsNoError(t *testing.T) {
	t.Parallel()
	saveWithFailingCalls(t, t.TempDir(), "-e", "trace=fchmod,fchmodat", "-e", "inject=fchmod,fchmodat:error=EPERM")
}

// saveWithFailingCalls runs a node under strace with these flags, and returns the path of the trace.
func saveWithFailingCalls(t *testing.T, dir string, straceFlags ...string) (trace string) {
	t.Helper()
	trace = filepath.Join(t.TempDir(), "trace")
	port := kit.FreePorts(t, 1)[0]
	node, err := kit.NewGroup(t).Start(proc.Spec{Name: "traced", Path: prereq.Program(t, "strace"), Args: slices.Concat(
		[]string{"-D", "-f", "-o", trace}, straceFlags,
		[]string{kit.Binary, "serve", "--name", "n0", "--port", strconv.Itoa(port), "--data", dir, "--drain", "0"},
	)})
	if err != nil {
		t.Fatal(err)
	}
	kit.BecomesHealthy(t, kit.Loopback(port+server.AdminOffset), node)
	kit.Expect(t, kit.ExitOK, "allowed", "check", "--addr", kit.Loopback(port), "k", "5/1h")
	if err := node.Stop(proc.StopTimeout); err != nil || strings.Contains(node.Tail(100), "cannot") {
		t.Errorf("the node has ended with %v; want no error, also in its log\n%s", err, node.Tail(100))
	}
	return trace
}
