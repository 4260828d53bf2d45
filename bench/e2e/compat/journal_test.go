//go:build e2e

package compat

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The last release reads no journal. A clean stop leaves none, and one that a crash has left does not outlive that
// release's next snapshot.
func TestARollbackLosesNoCounterOfTheJournal(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	c := startReleased(t, 1, "--data", dir)
	n, key, hits := c.Nodes[0], []byte("ann"), uint32(0)
	spend := func() {
		t.Helper()
		hits++
		spendInCode(t, n, key, hits)
	}
	spend()
	restartAs(t, c, n, kit.Binary)

	path, saves := filepath.Join(dir, "n0.snapshot.journal"), -1.0
	var journal []byte
	kit.Within(t, time.Minute, func() (err error) {
		if now := kit.Metric(t, n, "stint_snapshot_saves_total"); now > saves {
			saves = now
			spend()
		}
		journal, err = os.ReadFile(path)
		return err
	})
	restartAs(t, c, n, binaryOf(t, proc.Released))
	spend()
	spend()

	if err := os.WriteFile(path, journal, 0o600); err != nil {
		t.Fatal(err)
	}
	restartAs(t, c, n, kit.Binary)
	spend()
}
