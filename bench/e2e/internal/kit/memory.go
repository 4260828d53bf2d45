//go:build e2e

package kit

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/internal/cgroup"
	"github.com/stint-limiter/stint/bench/internal/prereq"
)

// A MemoryGroup is a cgroup that limits memory as a container does, without swap. It is below the
// test's own cgroup, whose limits therefore still apply.
type MemoryGroup struct {
	t     *testing.T
	dir   string
	isV2  bool
	limit int64 // 0 before the first SetLimit
}

// NewMemoryGroup creates a cgroup with a limit in bytes, or skips the test where that is not
// permitted. Call it before starting the processes, so that they end before it is removed. With
// cgroup v2, no other test may be running processes at that time.
func NewMemoryGroup(t *testing.T, limit int64) *MemoryGroup {
	t.Helper()
	own, isV2, err := cgroup.Own("memory")
	if err == nil && isV2 {
		err = enableMemoryController(t, own)
	}
	g := &MemoryGroup{t: t, isV2: isV2}
	if err == nil {
		g.dir, err = newCgroup(t, own)
	}
	if err != nil {
		prereq.Missing(t, "a memory limit needs a cgroup below this process's own: %v", err)
	}
	g.SetLimit(limit)
	return g
}

// SetLimit changes the limit, also for processes that are running.
func (g *MemoryGroup) SetLimit(bytes int64) {
	g.t.Helper()
	type setting struct {
		file     string
		value    int64
		optional bool // a kernel that does not account for swap lacks the file
	}
	settings := []setting{{"memory.max", bytes, false}, {"memory.swap.max", 0, true}}
	if !g.isV2 {
		settings = []setting{{"memory.limit_in_bytes", bytes, false}, {"memory.memsw.limit_in_bytes", bytes, true}}
		if g.limit != 0 && bytes > g.limit {
			slices.Reverse(settings) // the limit of memory and swap must never be the lower one
		}
	}
	for _, s := range settings {
		err := cgroup.Write(g.dir, s.file, strconv.FormatInt(s.value, 10))
		if err != nil && !(s.optional && errors.Is(err, os.ErrNotExist)) {
			g.t.Fatal(err)
		}
	}
	g.limit = bytes
}

// Enter returns a shell command that moves the shell into the group, or else exits.
func (g *MemoryGroup) Enter() string {
	return fmt.Sprintf(`echo $$ >'%s' || exit`, filepath.Join(g.dir, "cgroup.procs"))
}

// enableMemoryController lets the children of a v2 cgroup have memory limits until the test ends.
// Only the root and a cgroup without processes can do that, so this process moves into a child
// meanwhile. It never moves another process.
func enableMemoryController(t *testing.T, own string) error {
	enabled, enabledErr := os.ReadFile(filepath.Join(own, "cgroup.subtree_control"))
	members, membersErr := os.ReadFile(filepath.Join(own, "cgroup.procs"))
	if err := errors.Join(enabledErr, membersErr); err != nil {
		return err
	}
	if slices.Contains(strings.Fields(string(enabled)), "memory") {
		return nil
	}
	pid := strconv.Itoa(os.Getpid())
	if strings.TrimSpace(string(members)) != pid {
		return fmt.Errorf("%s has other processes; give the test a cgroup of its own, as in: go test -exec 'systemd-run --scope -p Delegate=yes'", own)
	}
	leaf, err := newCgroup(t, own)
	if err != nil {
		return err
	}
	for _, step := range []struct{ dir, file, do, undoDir, undo string }{
		{leaf, "cgroup.procs", pid, own, pid},
		{own, "cgroup.subtree_control", "+memory", own, "-memory"},
	} {
		if err := cgroup.Write(step.dir, step.file, step.do); err != nil {
			return err
		}
		t.Cleanup(func() {
			if err := cgroup.Write(step.undoDir, step.file, step.undo); err != nil {
				t.Error(err)
			}
		})
	}
	return nil
}

// newCgroup creates a cgroup that is removed when the test ends.
func newCgroup(t *testing.T, parent string) (string, error) {
	dir, err := os.MkdirTemp(parent, "stint-test-")
	if err != nil {
		return "", err
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	return dir, nil
}
