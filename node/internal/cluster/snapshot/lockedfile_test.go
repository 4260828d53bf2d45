package snapshot

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// reserve locks the snapshot of n0 for a test.
func reserve(t *testing.T, dir string) (*lockedFile, error) {
	t.Helper()
	if err := Reserve(dir, "n0", 0, nil); err != nil {
		return nil, err
	}
	p := reservedOrNew(dir, "n0")
	t.Cleanup(p.release)
	return p, nil
}

// Only one node can use a snapshot at a time, also after it has replaced the file.
func TestOneNodePerSnapshot(t *testing.T) {
	h := newHost(t)
	refused := func(when string) {
		t.Helper()
		_, err := reserve(t, h.dir)
		used := (*InUseError)(nil)
		if !errors.As(err, &used) || (used.PID != 0 && used.PID != os.Getpid()) {
			t.Errorf("%s: %v; want an InUseError", when, err)
		}
	}
	refused("before the first save")
	h.hold(1)
	for range 3 {
		h.take("k", "50/1h", 1)
		h.save()
		refused("after a save")
	}
	other := Path(h.dir, "n1")
	if err := Reserve(h.dir, "n1", 0, nil); err != nil {
		t.Errorf("a node of another name: %v; want no error", err)
	}
	reservedOrNew(h.dir, "n1").release()
	if _, err := os.Stat(other); err == nil {
		t.Error("an empty file is left behind")
	}
	h.saver.end()
	if _, err := reserve(t, h.dir); err != nil {
		t.Errorf("after the end: %v; want no error", err)
	}
}

// A node that is restarted waits until the old process has ended.
func TestReserveWaits(t *testing.T) {
	h := newHost(t)
	waited := 0
	err := Reserve(h.dir, "n0", 10*time.Second, func(*InUseError) { waited++; h.saver.end() })
	if err != nil || waited != 1 {
		t.Errorf("Reserve() = %v, told %d times; want success after one notification", err, waited)
	}
	reservedOrNew(h.dir, "n0").release()
}

// A directory or a broken link in the place of the snapshot prevents the start, and stays as it is.
func TestNotAFile(t *testing.T) {
	dir := t.TempDir()
	path := Path(dir, "n0")
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := reserve(t, dir); err == nil || !strings.Contains(err.Error(), "move it away") {
		t.Errorf("a directory: %v; want advice to move it away", err)
	}
	os.Remove(path)
	target := filepath.Join(t.TempDir(), "gone")
	if err := os.Symlink(target, path); err != nil {
		t.Fatal(err)
	}
	if _, err := reserve(t, dir); err == nil || !strings.Contains(err.Error(), target) {
		t.Errorf("a link to nothing: %v; want an error that names the target", err)
	}
	if _, err := os.Lstat(target); err == nil {
		t.Error("the link's target was made")
	}
}

// The snapshot may be a symbolic link. If a crash left a link in the place of the unfinished
// snapshot, nothing is written through it.
func TestSymlinks(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	h.take("k", "5/1h", 3)
	h.save()
	h.saver.end()
	elsewhere, precious := filepath.Join(t.TempDir(), "s"), filepath.Join(t.TempDir(), "precious")
	path := Path(h.dir, "n0")
	if err := errors.Join(os.Rename(path, elsewhere), os.Symlink(elsewhere, path), os.WriteFile(precious, []byte("mine"), 0o600), os.Symlink(precious, path+".new")); err != nil {
		t.Fatal(err)
	}
	h.start(1000)
	h.hold(2)
	h.remaining("k", "5/1h", 2)
	h.take("k", "5/1h", 1)
	h.save()
	h.start(1000)
	h.hold(3)
	h.remaining("k", "5/1h", 1)
	if b, err := os.ReadFile(precious); string(b) != "mine" {
		t.Errorf("written through a link: %q, %v", b, err)
	}
}

// If somebody replaces the snapshot while the node runs, the node has not read it, so it renames it.
func TestUnreadSnapshotIsRenamed(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	h.take("k", "5/1h", 3)
	h.save()
	path := Path(h.dir, "n0")
	foreign := bytes.Repeat([]byte("counts"), 100)
	if err := errors.Join(os.WriteFile(path+".restored", foreign, 0o600), os.Rename(path+".restored", path)); err != nil {
		t.Fatal(err)
	}
	h.save()
	h.says("moved aside")
	list, _ := filepath.Glob(path + ".unread-*")
	if len(list) != 1 {
		t.Fatalf("set aside: %v; want one file", list)
	}
	if b, _ := os.ReadFile(list[0]); !bytes.Equal(b, foreign) {
		t.Error("the unread snapshot was modified")
	}
	h.start(1000)
	h.hold(2)
	h.remaining("k", "5/1h", 2)
}

// If the directory is removed, the next save creates it again and locks the new file, even if
// nothing was spent since.
func TestRemovedDirectory(t *testing.T) {
	h := newHost(t)
	h.dir = filepath.Join(h.dir, "a", "b")
	h.start(1000)
	h.hold(1)
	h.take("k", "5/1h", 3)
	h.save()
	if err := os.RemoveAll(filepath.Dir(h.dir)); err != nil {
		t.Fatal(err)
	}
	h.save()
	h.says("recreating it")
	if _, err := reserve(t, h.dir); err == nil {
		t.Error("Reserve() succeeded; want the recreated file locked")
	}
	h.start(1000)
	h.hold(2)
	h.remaining("k", "5/1h", 2)
}
