package snapshot

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/gofrs/flock"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// PrepareDir creates the directory for snapshots if it is missing, for its owner only. It also
// checks that files can be written there.
func PrepareDir(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create snapshot directory: %w", err)
	}
	f, err := os.CreateTemp(dir, ".try-*")
	if err != nil {
		return fmt.Errorf("cannot write snapshots in %s: %w; give the node's user write permission, or use another directory",
			dir, err)
	}
	f.Close()
	if err := os.Remove(f.Name()); err != nil {
		return fmt.Errorf("cannot replace snapshots in %s: %w", dir, err)
	}
	return nil
}

// reserved has the files that Reserve has locked and that no Saver uses yet, by path. A lock
// belongs to the whole process, so this is global too.
var reserved sync.Map // string → *lockedFile

// lockRetryInterval is how often Reserve tries to lock a file that another process has locked.
const lockRetryInterval = 50 * time.Millisecond

// Reserve locks the snapshot of a node, and makes sure that all of it can be read. The Saver of the
// same directory and node takes the lock over. If Reserve returns an error, the node must not
// start: it would begin without the counts that are stored.
//
// If another process has the lock, it may be about to exit. So Reserve retries for up to wait, and
// calls onWait once when it begins to wait.
func Reserve(dir, node string, wait time.Duration, onWait func(*InUseError)) error {
	p := &lockedFile{path: Path(dir, node)}
	began := time.Now()
	err := p.acquire()
	for inUse := (*InUseError)(nil); errors.As(err, &inUse) && time.Since(began) < wait; err = p.acquire() {
		if onWait != nil {
			onWait(inUse)
			onWait = nil
		}
		time.Sleep(lockRetryInterval)
	}
	if err != nil {
		return err
	}
	if err := p.readAll(); err != nil {
		p.release()
		return err
	}
	reserved.Store(p.path, p)
	return nil
}

// Release undoes Reserve, for a node that could not be started. Once the node has its Saver, it
// does nothing.
func Release(dir, node string) {
	if p, ok := reserved.LoadAndDelete(Path(dir, node)); ok {
		p.(*lockedFile).release()
	}
}

// IsInUse reports whether a running node has locked its snapshot.
func IsInUse(dir, node string) bool {
	path := Path(dir, node)
	if st, err := os.Stat(path); err != nil || !st.Mode().IsRegular() {
		return false
	}
	// The lock is shared, so that two processes that ask do not take each other for the node.
	p := &lockedFile{path: path, lock: flock.New(path, flock.SetFlag(os.O_RDONLY))}
	defer p.unlock()
	isFree, err := p.lock.TryRLock()
	if err != nil { // the file system may have no locks
		return false
	}
	return !isFree || !p.isCurrent() // the node unlocks a file that it has just replaced
}

// readAll reads the whole snapshot and its journal, so that a broken disk shows before the node has started. It
// first removes the unfinished files that a crash may have left.
func (p *lockedFile) readAll() error {
	for _, path := range []string{p.path, datafile.JournalPath(p.path)} {
		if err := datafile.RemoveUnfinished(path); err != nil {
			return err
		}
		f, err := os.Open(path)
		if err == nil {
			_, err = io.Copy(io.Discard, f)
			f.Close()
		}
		if isAbsentJournal := path != p.path && errors.Is(err, fs.ErrNotExist); err != nil && !isAbsentJournal {
			return readError(path, err)
		}
	}
	return nil
}

// reservedOrNew returns the file that Reserve has locked, or one that is not locked yet.
func reservedOrNew(dir, node string) *lockedFile {
	path := Path(dir, node)
	if p, ok := reserved.LoadAndDelete(path); ok {
		return p.(*lockedFile)
	}
	return &lockedFile{path: path}
}

// An InUseError says that another process uses the snapshot: it runs a node of the same name with
// the same directory.
type InUseError struct {
	Path string
	PID  int // 0: not known, as the process runs on another host or in another container
}

func (e *InUseError) Error() string {
	by := "a process on another host or in another container"
	if e.PID != 0 {
		by = "process " + strconv.Itoa(e.PID)
	}
	return fmt.Sprintf("%s has locked the snapshot %s: nodes with the same name cannot share a directory; "+
		"stop that process, or give this node a different --name or --data", by, e.Path)
}
