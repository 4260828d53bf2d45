//go:build e2e && long

package hostile

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// writeDamagedUsage flips one bit in the last page of a new file. bbolt would notice the damage
// only if a free page followed.
func writeDamagedUsage(t *testing.T, path string) {
	t.Helper()
	fresh := filepath.Join(t.TempDir(), "fresh")
	db, err := bbolt.Open(fresh, 0o600, nil)
	if err != nil {
		t.Fatal(err)
	}
	var size int64
	err = errors.Join(
		db.Update(func(tx *bbolt.Tx) error {
			_, err := tx.CreateBucket([]byte("minute"))
			return err
		}),
		db.View(func(tx *bbolt.Tx) error {
			size = tx.Size()
			return nil
		}),
		db.Close())
	file, readErr := os.ReadFile(fresh)
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	const overflowHighByte = 15
	file[int(size)-os.Getpagesize()+overflowHighByte] ^= 0x40
	if err := os.WriteFile(path, file, 0o600); err != nil {
		t.Fatal(err)
	}
}

// A small node starts with a usage file whose last page claims a billion overflow pages.
func TestDamagedUsageInSmallMemory(t *testing.T) {
	c := newSmallNode(t, 256, false)
	kit.CheckPolicy(t, c.Node, 1, "ip=192.0.2.1")
	if err := c.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(c.dir, "data", "small.usage")
	writeDamagedUsage(t, path)
	c.start()
	kit.Within(t, 90*time.Second, func() error {
		c.checkAlive()
		aside, _ := filepath.Glob(path + ".damaged-*")
		return kit.Unless(len(aside) == 1 && kit.MembersAt(c.Admin()).Ready, "the node is not ready, or has not set the file aside")
	})
}
