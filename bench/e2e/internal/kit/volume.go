//go:build e2e

package kit

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stint-limiter/stint/bench/internal/prereq"
)

// Mount mounts a file system in a directory until the test is over, and skips the test where that
// is not permitted.
func Mount(t *testing.T, kind, dir string, flags uintptr, options string) {
	t.Helper()
	if err := syscall.Mount("none", dir, kind, flags, options); err != nil {
		prereq.Missing(t, "mount a %s: %v", kind, err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
}

// FillVolume writes a file that takes all free space of a volume.
func FillVolume(t *testing.T, dir string) (others string) {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "others"))
	if err != nil {
		t.Fatal(err)
	}
	for b := make([]byte, 4096); err == nil; {
		_, err = f.Write(b)
	}
	f.Close()
	return f.Name()
}
