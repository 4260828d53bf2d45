//go:build e2e && linux

package persistence

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// stopNode stops a node, and returns how long that took and its log. The exit status must reflect
// whether the final snapshot was saved.
func stopNode(t *testing.T, n *proc.Node) (time.Duration, string) {
	t.Helper()
	told := time.Now()
	if err := syscall.Kill(n.PID(), syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	select {
	case <-n.Done():
	case <-time.After(20 * time.Second):
		t.Fatalf("the node still runs 20 s after the signal, want it stopped\n%s", n.Tail(10))
	}
	took, log := time.Since(told), n.Tail(10)
	if unsaved := strings.Contains(log, "final snapshot failed"); unsaved != (n.Err() != nil) {
		t.Errorf("the node exited with %v, want a failure exactly if the final snapshot failed\n%s", n.Err(), log)
	}
	return took, log
}

// A final snapshot that does not fit on the disk is logged, with what is lost. The previous
// snapshot is kept.
func TestDataOnAFullDisk(t *testing.T) {
	dir := t.TempDir()
	kit.Mount(t, "tmpfs", dir, 0, "size=1m")
	c, n := startWithData(t, dir)
	spendAndExpect(t, n, 3, 7)
	if _, log := stopNode(t, n); strings.Contains(log, "final snapshot") {
		t.Fatalf("the log mentions the final snapshot although the disk has space:\n%s", log)
	}
	restartNode(t, c)
	spendAndExpect(t, n, 1, 6)
	others := kit.FillVolume(t, dir)
	operate(t, n, "this change ends if the node restarts before it can save it", "block", "mallory")
	_, log := stopNode(t, n)
	checkLog(t, log, "final snapshot failed", "no space left", "no other node took over")
	os.Remove(others)
	restartNode(t, c)
	spendAndExpect(t, n, 0, 7)
	wantWarning(t, n, "lost-counters", "the snapshot of the counters (since ")
	// The stop deletes journals, which may make room for the block in time.
	blocks, _ := kit.Stint(t, "override", "list", "--admin", n.Admin())
	health, _ := kit.Stint(t, "health", "--admin", n.Admin())
	if strings.Contains(blocks, "mallory") == strings.Contains(health, "overrides, blocks and pushed policies (since ") {
		t.Errorf("want either the block, or a warning that it was lost:\n%s\n%s", blocks, health)
	}
	checkLog(t, logOf(n), "the last run could not save all its state", "the snapshot of the counters")

	// The same applies to a volume that has become read-only. The node has a file open, so the
	// volume itself cannot be remounted. Its directory is mounted again instead.
	if err := syscall.Mount(dir, dir, "", syscall.MS_BIND, ""); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
	if err := syscall.Mount("none", dir, "", syscall.MS_REMOUNT|syscall.MS_BIND|syscall.MS_RDONLY, ""); err != nil {
		t.Fatal(err)
	}
	spendAndExpect(t, n, 1, 6)
	_, log = stopNode(t, n)
	checkLog(t, log, "final snapshot failed", "read-only", "no other node took over")
	out, code := kit.Stint(t, "serve", "--name", "n0", "--port", fmt.Sprint(n.Port), "--data", dir)
	if code == kit.ExitOK || !strings.Contains(out, "cannot write snapshots in "+dir) {
		t.Errorf("start on a read-only volume: exit %d: %s; want a failure that names the directory", code, out)
	}
}

// mountStalled mounts a stalled volume in a directory: a file system that no process serves. After
// resume, the operations that have waited fail, and the directory works again.
func mountStalled(t *testing.T, dir string) (resume func()) {
	t.Helper()
	served, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		prereq.Missing(t, "%v", err)
	}
	t.Cleanup(func() { served.Close() }) // pending operations on the volume then fail
	kit.Mount(t, "fuse", dir, syscall.MS_NOSUID|syscall.MS_NODEV, fmt.Sprintf("fd=%d,rootmode=40000,user_id=0,group_id=0", served.Fd()))
	return func() {
		if err := errors.Join(syscall.Unmount(dir, syscall.MNT_DETACH), served.Close()); err != nil {
			t.Fatal(err)
		}
	}
}

// A node keeps deciding while its volume is stalled, and shuts down in time.
func TestDataOnAStalledVolume(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, n := startWithData(t, dir)
	spendAndExpect(t, n, 3, 7)
	mountStalled(t, dir)
	spendAndExpect(t, n, 1, 6)
	took, log := stopNode(t, n)
	if took > 4*time.Second+500*time.Millisecond {
		t.Errorf("the node exited after %v, want at most 4.5s", took)
	}
	checkLog(t, log, "final snapshot failed", "timed out writing to disk", "no other node took over")
}

// A node started on a stalled volume logs what it waits for, and a signal stops it.
func TestStartOnAStalledVolume(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	mountStalled(t, dir)
	ports, err := proc.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	p, err := kit.NewGroup(t).Start(proc.Spec{Name: "n0", Path: kit.Binary, Args: []string{"serve", "--port", fmt.Sprint(ports[0]), "--data", dir}})
	if err != nil {
		t.Fatal(err)
	}
	kit.WaitFor(t, "the log says what the start waits for", func() bool { return strings.Contains(p.Tail(10), "waiting for the data directory") })
	if err := p.Stop(3 * time.Second); err != nil {
		t.Error(err)
	}
}

// A directory that is removed while the node runs is recreated.
func TestDataThatIsRemoved(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	c, n := startWithData(t, dir)
	spendAndExpect(t, n, 3, 7)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	stopNode(t, n)
	restartNode(t, c)
	spendAndExpect(t, n, 0, 7)
}
