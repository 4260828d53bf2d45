package usagehistory

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

const (
	// MaxFile bounds a node's file, for the default number of customers and without replicas. When it is three quarters
	// full, the oldest blocks are evicted early.
	MaxFile = 512 << 20
	// lockWait is how long a node waits for the file's lock. The process that has it may be about
	// to exit.
	lockWait = 5 * time.Second
)

// A disk keeps blocks in a bbolt database (records.go).
//
// Its methods block for as long as the disk does, so no check may wait for them.
type disk struct {
	path string
	node string // whose file it is
	max  int64  // the most bytes that it may have
	log  *slog.Logger
	// wasSetAside is only for the goroutine that writes.
	wasSetAside bool
	// journaled is fileIndex.journaled for a file that is open to be imported.
	journaled map[blockID][]byte

	mu      sync.RWMutex // protects the rest; read holds it shared
	db      *bbolt.DB    // nil: the file is not open
	refused error        // why it could not be opened; nil before the first attempt
}

// Path returns the name of a node's file in a directory.
func Path(dir, node string) string { return datafile.Usage.Path(dir, node) }

// errNotOpen is returned before the first attempt to open the file.
var errNotOpen = errors.New("the file is not open yet")

// errDamaged is wrapped by errors that a retry cannot fix.
var errDamaged = errors.New("the file is corrupt")

var errEmpty = fmt.Errorf("%w: it is empty", errDamaged)

// damaged is in the name of a file that was set aside.
const damaged = "damaged"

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
	if isNew && err == nil && st.Mode().IsRegular() {
		return errEmpty // bbolt would take it for a new one
	}
	if isNew && datafile.WasSetAside(d.path, damaged) { // the last run has stopped before it could replace the file
		d.wasSetAside = true
	}
	var db *bbolt.DB
	err = guard(func() (err error) {
		if !isNew {
			if err := verify(d.path); err != nil {
				return err
			}
		}
		// The freelist is an array, bbolt's default, which allocates first-fit. The hash map that
		// bbolt also offers picks any gap, and fragments the file.
		db, err = bbolt.Open(d.path, 0o600, &bbolt.Options{Timeout: lockWait, MaxSize: int(d.max)})
		return err
	})
	if errors.Is(err, bbolterrors.ErrTimeout) {
		return errors.New("the file is locked by another process")
	}
	if err != nil && isNew {
		_ = os.Remove(d.path) // a full disk left a partial file, which would later look corrupt
		return err
	}
	if refused := syscall.Errno(0); errors.As(err, &refused) {
		return err // an error of the operating system, so the file may be intact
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

// setAside renames a corrupt file, so that an operator can inspect it.
func (d *disk) setAside(now time.Time, why error) error {
	d.mu.Lock()
	if db := d.db; db != nil {
		d.db = nil
		go func() { _ = guard(db.Close) }() // it may wait forever for a transaction that panicked
	}
	d.mu.Unlock()
	aside, err := datafile.SetAside(d.path, damaged, now)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("move corrupt file aside: %w", err)
	}
	d.wasSetAside = true
	d.log.Error("usage history is corrupt", "file", d.path, "aside", aside, "error", why,
		"hint", "the file was moved aside and a new history started")
	return nil
}

// guard calls f, and turns a panic or a memory fault into an error. bbolt causes both on a corrupt
// or unreadable file.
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
