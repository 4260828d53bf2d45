package datadir

import (
	"errors"
	"os"
	"path/filepath"
	"slices"

	"github.com/gofrs/flock"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// A deploy may start the new container of a single node before it stops the old one. The two then overlap, and
// whichever stays takes over the files of the other.

// takenOverDir has the files that were last taken over. The next takeover replaces them.
const takenOverDir = "taken-over"

func (n Node) mayOverlap() bool { return n.isStandalone() && !n.IsNamed }

// Overlapping returns the other host names under which this single node is running.
func (m *Memory) Overlapping() []string {
	if !m.node.mayOverlap() {
		return nil
	}
	return m.node.overlapping(listOthers(m.own.dir, m.own.name))
}

func (n Node) overlapping(others []fileSet) (names []string) {
	for _, s := range others {
		isStandalone := s.hasRecord && s.record.Join == "" && len(roster.Peek(s.dir, s.name).Peers) == 0
		if n.mayOverlap() && s.isRunning && isStandalone && n.mayHaveWritten(s) {
			names = append(names, s.name)
		}
	}
	return names
}

// ErrRunning says that a node still uses its files.
var ErrRunning = errors.New("it is still running")

// TakeOver locks the files of an overlapping node and calls merge, which must save their content in this node's files.
// It then moves them away, so that no later start inherits them. After an error it may be called again.
func (m *Memory) TakeOver(name string, merge func() error) error {
	dir := m.own.dir
	defer lockDir(dir).Close()
	other := readSet(dir, name)
	switch {
	case other.isRunning:
		return ErrRunning
	case !other.hasRecord: // a third node has taken them
		return nil
	case other.hasSuccessorIn(listOthers(dir, m.own.name)): // a third node has just started from them, and overlaps in its turn
		return nil
	}
	if err := snapshot.Reserve(dir, name, 0, nil); err != nil {
		return err
	}
	defer snapshot.Release(dir, name)
	if err := merge(); err != nil {
		return err
	}
	if err := removePredecessor(other); err != nil {
		return err
	}
	kept := filepath.Join(dir, takenOverDir)
	if err := errors.Join(os.RemoveAll(kept), os.Mkdir(kept, 0o700)); err != nil {
		return err
	}
	return other.moveTo(kept, slices.Concat(inheritedFiles, historyFiles, []datafile.Kind{datafile.Record}))
}

// lockDir keeps nodes that share a directory from taking the same files.
func lockDir(dir string) *flock.Flock {
	lock := flock.New(dir, flock.SetFlag(os.O_RDONLY))
	_ = lock.Lock() // if the file system has no locks, the files that nobody has chosen are reported as unread
	return lock
}

// IsInUse reports whether any node is running in a directory.
func IsInUse(dir string) bool {
	return slices.ContainsFunc(listOthers(dir, ""), func(s fileSet) bool { return s.isRunning })
}
