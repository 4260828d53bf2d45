package datadir

import (
	"os"
	"path/filepath"

	"github.com/gofrs/flock"
)

// Two processes of one name tell each other what they do with locks on empty files. A lock ends with its process.

// A Notice is what a process says about the files of a name. It is the suffix of the file to lock.
type Notice string

const (
	// Waiting says that a process waits for the files. The one that has them gives way if it is stopping.
	Waiting Notice = ".waiting"
	// Stopping says that the process that has the files will free them.
	Stopping Notice = ".stopping"
)

func (n Notice) path(dir, name string) string { return filepath.Join(dir, name+string(n)) }

// Give gives the notice until done is called.
func (n Notice) Give(dir, name string) (done func()) {
	lock := flock.New(n.path(dir, name))
	_ = lock.Lock() // without it, the processes do not overlap
	return func() {
		_ = os.Remove(lock.Path())
		_ = lock.Close()
	}
}

// IsGiven reports whether a process gives the notice.
func (n Notice) IsGiven(dir, name string) bool {
	lock := flock.New(n.path(dir, name), flock.SetFlag(os.O_RDONLY))
	defer lock.Close()
	isFree, err := lock.TryRLock()
	return err == nil && !isFree
}

// Succeeds reports whether the node continues the work of a stopped one with another name. A node that only shares the
// directory must leave that work to the other's next start.
func (m *Memory) Succeeds(name string) bool {
	m.mu.Lock()
	isPredecessor := name == m.next.Predecessor.Name
	m.mu.Unlock()
	other := readSet(m.own.dir, name)
	return !other.isRunning && (isPredecessor || (m.node.mayHaveWritten(other) && m.MayImport(name)))
}
