package usagehistory

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

const (
	// MaxFile bounds the file of a node, for the default number of customers. When three quarters
	// of it are full, the oldest blocks go before their time.
	MaxFile = 384 << 20
	// lockWait is how long a node waits for the process that has the file open. It may be about to end.
	lockWait = 5 * time.Second
)

// A disk keeps blocks in a file, a bbolt database (records.go).
//
// Its methods may hang for as long as the disk does. So no caller of the node's may wait for them.
type disk struct {
	path string
	node string // whose file it is
	max  int64  // MaxFile, or less in tests
	log  *slog.Logger
	// wasSetAside is only for the goroutine that writes.
	wasSetAside bool

	mu      sync.RWMutex // protects the rest; read holds it shared
	db      *bbolt.DB    // nil: the file is not open
	refused error        // why it could not be opened; nil: nothing has tried yet
}

// Path returns the name of a node's file in a directory.
func Path(dir, node string) string { return filepath.Join(dir, node+".usage") }

// errNotOpen is returned for a file that nothing has tried to open yet.
var errNotOpen = errors.New("the file is not open yet")

// errDamaged is wrapped by the errors that no other try will mend.
var errDamaged = errors.New("the file is corrupt")

// open opens the file, if it is not open. A damaged file is renamed, and a new one takes its place.
func (d *disk) open(now time.Time) error {
	if d.db != nil {
		return nil
	}
	err := d.tryOpen()
	if errors.Is(err, errDamaged) {
		if err = d.setAside(now, err); err == nil {
			err = d.tryOpen()
		}
	}
	d.mu.Lock()
	d.refused = err
	d.mu.Unlock()
	return err
}

func (d *disk) tryOpen() error {
	st, err := os.Stat(d.path)
	isNew := errors.Is(err, fs.ErrNotExist) || (err == nil && !st.IsDir() && st.Size() == 0)
	var db *bbolt.DB
	err = guard(func() (err error) {
		if !isNew {
			if err := verify(d.path); err != nil {
				return err
			}
		}
		// The list of free pages is an array, bbolt's default: it fills the first gap that is large
		// enough. The map that bbolt also offers fills any gap, and leaves many small ones.
		db, err = bbolt.Open(d.path, 0o600, &bbolt.Options{Timeout: lockWait, MaxSize: int(d.max)})
		return err
	})
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return errors.New("the file is locked by another process")
	}
	if err != nil && isNew {
		_ = os.Remove(d.path) // a full disk took a part of it, which would pass for a damaged file
		return err
	}
	if refused := syscall.Errno(0); errors.As(err, &refused) {
		return err // by the system, so the file may be good
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errDamaged, err)
	}
	db.AllocSize = int(d.max / 24) // by which the file grows
	d.mu.Lock()
	d.db = db
	d.mu.Unlock()
	return nil
}

// setAside renames a damaged file, so that somebody may look at it.
func (d *disk) setAside(now time.Time, why error) error {
	d.mu.Lock()
	if db := d.db; db != nil {
		d.db = nil
		go func() { _ = guard(db.Close) }() // it may wait for ever for what the damage has interrupted
	}
	d.mu.Unlock()
	aside, err := datafile.SetAside(d.path, "damaged", now)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("move corrupt file aside: %w", err)
	}
	d.wasSetAside = true
	d.log.Error("usage history is corrupt", "file", d.path, "aside", aside, "error", why,
		"hint", "the file was moved aside and a new history started")
	return nil
}

// guard calls f. Where the file is damaged, or the disk cannot read it, bbolt panics or its mapped
// memory faults. guard makes that an error.
func guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", errDamaged, r)
		}
	}()
	return f()
}

// size returns the bytes of the file.
func (d *disk) size() int64 {
	st, err := os.Stat(d.path)
	if err != nil {
		return 0
	}
	return st.Size()
}

func (d *disk) close() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.db == nil {
		return nil
	}
	db := d.db
	d.db = nil
	return guard(db.Close)
}
