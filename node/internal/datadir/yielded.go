package datadir

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// A node that yields sets its blocks aside with its rules, and takes them back once it knows those of the cluster.
// It may restart before then, even to yield again. So the directory itself says that this is still to do.

// yieldedSuffix is that of a marker file beside the yielded ones.
const yieldedSuffix = ".yielded"

func (s fileSet) yieldedMarker() string { return filepath.Join(s.dir, s.name+yieldedSuffix) }

// Yielded is a set of files that were set aside, from which the node must take back what overrules nothing.
type Yielded struct{ files fileSet }

// Yielded returns what any start of the node has yielded, and none has taken back. m may be nil.
func (m *Memory) Yielded() []Yielded {
	if m == nil {
		return nil
	}
	return m.own.yielded()
}

func (s fileSet) yielded() (list []Yielded) {
	for _, dir := range listAside(s.dir) {
		files := fileSet{dir: dir, name: s.name}
		if _, err := os.Stat(files.yieldedMarker()); err == nil {
			list = append(list, Yielded{files})
		}
	}
	return list
}

// Overrides returns the path of the file with the blocks.
func (y Yielded) Overrides() string { return y.files.path(datafile.Overrides) }

// Finish records that the node has taken the blocks back. It deletes the directory unless that has something for an
// operator to decide on: counters, or rules that the cluster lacks.
func (y Yielded) Finish(hasOtherRules bool) error {
	if hasOtherRules || y.files.hasContent(datafile.Snapshot) {
		return y.leaveToOperator()
	}
	return os.RemoveAll(y.files.dir)
}

func (y Yielded) leaveToOperator() error { return os.Remove(y.files.yieldedMarker()) }

// updateYielded records whether the node will take its blocks back after it has set files aside in dir. If it will
// not, that also holds for the blocks that it has yielded before.
func (s fileSet) updateYielded(dir string, keepsBlocks bool) (err error) {
	if keepsBlocks {
		return writeText(fileSet{dir: dir, name: s.name}.yieldedMarker(), "")
	}
	for _, earlier := range s.yielded() {
		err = errors.Join(err, earlier.leaveToOperator())
	}
	return err
}
