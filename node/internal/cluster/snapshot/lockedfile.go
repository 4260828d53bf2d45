package snapshot

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/gofrs/flock"
)

// A lockedFile is a node's snapshot on disk, locked by this process.
//
// The lock is on the snapshot file itself. So no other process replaces this file, and this process
// replaces no other. If there is no snapshot yet, an empty file is created and locked. The system
// drops the lock when the process ends, however it ends.
//
// It is for one goroutine at a time.
type lockedFile struct {
	path string // where the snapshot is
	// lock is on the file that was at path when it was last checked; nil: none is locked.
	lock *flock.Flock
	// read: this process has read all of that file, or has written it. Only then may it be replaced.
	read bool
	// head is how that file began then. A copy over it, as by cp, keeps the lock but changes this.
	head string
}

// headSize covers the time at which a snapshot was written.
const headSize = headerFixed

// readHead returns "" if the file cannot be read.
func (p *lockedFile) readHead() string {
	f, err := os.Open(p.path)
	if err != nil {
		return ""
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, headSize))
	return string(head)
}

// wasOverwritten reports whether the locked file now has another snapshot.
func (p *lockedFile) wasOverwritten() bool {
	head := p.readHead()
	return head != "" && head != p.head
}

// acquireTries bounds how often acquire starts again because the file was replaced while it locked it.
const acquireTries = 10

// acquire locks the file at path, unless it is locked already, and creates the file and its
// directory if they are missing. The error is an *InUseError if another process has the lock.
func (p *lockedFile) acquire() error {
	if p.isCurrent() {
		return nil
	}
	p.unlock()
	if err := os.MkdirAll(filepath.Dir(p.path), 0o700); err != nil {
		return fmt.Errorf("create snapshot directory: %w", err)
	}
	for range acquireTries {
		if err := ensureExists(p.path); err != nil {
			return err
		}
		l, err := lockFile(p.path)
		if err != nil {
			return err
		}
		p.lock = l
		if p.isCurrent() {
			p.read, p.head = p.empty(), p.readHead()
			return nil
		}
		p.unlock()
	}
	return fmt.Errorf("lock %s: the file keeps being replaced", p.path)
}

// ensureExists creates an empty file if there is none. It refuses what cannot be a snapshot.
func ensureExists(path string) error {
	st, err := os.Stat(path)
	if err == nil && !st.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file: move it away, because the snapshot needs this name", path)
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return nil // if this is another error, opening the file will return it too
	}
	if target, err := os.Readlink(path); err == nil {
		return fmt.Errorf("%s is a broken symlink to %s: mount the target, or remove the link to start with empty counters",
			path, target)
	}
	f, err := os.OpenFile(path, os.O_RDONLY|os.O_CREATE, 0o600)
	if err != nil {
		return fmt.Errorf("create snapshot file: %w", err)
	}
	return f.Close()
}

// lockFile locks a file until it is unlocked, or the process ends. It opens the file for reading: a
// volume cannot be made read-only while a file on it is open for writing. File systems without
// locks are used without one.
func lockFile(path string) (*flock.Flock, error) {
	l := flock.New(path, flock.SetFlag(os.O_RDONLY))
	locked, err := l.TryLock()
	if closed := (*fs.PathError)(nil); errors.As(err, &closed) {
		return nil, readError(path, err)
	}
	if err == nil && !locked {
		return nil, &InUseError{Path: path, PID: lockHolder(path)}
	}
	return l, nil
}

func readError(path string, err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("cannot read the snapshot %s: %w; make user %d, which runs this node, the owner of the file, "+
			"or move the file away to start with empty counters",
			path, err, os.Geteuid())
	}
	return fmt.Errorf("cannot read the snapshot %s: %w; restart the node when the disk is available, "+
		"or move the file away to start with empty counters", path, err)
}

// isCurrent reports whether the file at path is still the one that this process has locked.
func (p *lockedFile) isCurrent() bool {
	if p.lock == nil {
		return false
	}
	mine, err := p.lock.Stat()
	there, missing := os.Stat(p.path)
	if err != nil || missing != nil {
		return false
	}
	// Some network file systems give a file a new number when it is looked up again. There, equal
	// size and time mean the same file.
	return os.SameFile(mine, there) || (mine.Size() > 0 && mine.Size() == there.Size() && mine.ModTime().Equal(there.ModTime()))
}

func (p *lockedFile) empty() bool {
	st, err := p.lock.Stat()
	return err == nil && st.Size() == 0
}

// adopt makes next the lock on the snapshot, if its file has been renamed to path. nil: there is no
// next file.
func (p *lockedFile) adopt(next *flock.Flock) {
	if next == nil {
		return
	}
	if now := (&lockedFile{path: p.path, lock: next}); !now.isCurrent() {
		next.Close()
		return
	}
	p.unlock()
	p.lock, p.read, p.head = next, true, p.readHead()
}

func (p *lockedFile) unlock() {
	if p.lock != nil {
		p.lock.Close()
	}
	p.lock, p.read = nil, false
}

// release unlocks the file, and removes it if it is empty.
func (p *lockedFile) release() {
	if p.isCurrent() && p.empty() {
		os.Remove(p.path)
	}
	p.unlock()
}
