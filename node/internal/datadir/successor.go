package datadir

import (
	"os"
	"path/filepath"

	"github.com/gofrs/flock"
)

// A process that waits for the files of its name says so with a lock, which ends with the process. The one that has
// the files gives way if it is stopping.

func waitingPath(dir, name string) string { return filepath.Join(dir, name+".waiting") }

// Await says that this process waits for the files of a name, until done is called.
func Await(dir, name string) (done func()) {
	lock := flock.New(waitingPath(dir, name))
	_ = lock.Lock() // without it, the other process takes longer to give way
	return func() {
		_ = os.Remove(lock.Path())
		_ = lock.Close()
	}
}

// IsAwaited reports whether another process waits for the files of a name.
func IsAwaited(dir, name string) bool {
	lock := flock.New(waitingPath(dir, name), flock.SetFlag(os.O_RDONLY))
	defer lock.Close()
	isFree, err := lock.TryRLock()
	return err == nil && !isFree
}
