package history

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync"
	"syscall"
	"time"

	"go.etcd.io/bbolt"
	bbolterrors "go.etcd.io/bbolt/errors"

	"github.com/stint-limiter/stint/node/internal/datafile"
)

const (
	// MaxFile bounds the file of a node. When three quarters of it are full, the oldest blocks go before their time.
	MaxFile = 384 << 20
	// lockWait is how long a node waits for the process that has the file open. It may be about to end.
	lockWait = 5 * time.Second
)

// A disk keeps blocks in a file, a bbolt database with a bucket for each unit.
//
// Its methods may hang for as long as the disk does. So no caller of the node's may wait for them.
type disk struct {
	path string
	max  int64 // MaxFile, or less in tests
	log  *slog.Logger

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
	isNew := errors.Is(err, fs.ErrNotExist) || err == nil && !st.IsDir() && st.Size() == 0
	var db *bbolt.DB
	err = guard(func() (err error) {
		if !isNew {
			if err := verify(d.path); err != nil {
				return err
			}
		}
		// The list of free pages is an array, bbolt's default: it fills the first gap that is large enough. The map that bbolt also
		// offers fills any gap, and leaves many small ones.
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
	d.log.Error("usage history is corrupt", "file", d.path, "aside", aside, "error", why,
		"hint", "the file was moved aside and a new history started")
	return nil
}

// guard calls f. Where the file is damaged, or the disk cannot read it, bbolt panics or its mapped memory faults. guard makes that an error.
func guard(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%w: %v", errDamaged, r)
		}
	}()
	return f()
}

// write stores blocks, and drops those that are too old.
func (d *disk) write(blocks []*block, now time.Time) error {
	if err := d.open(now); err != nil {
		return err
	}
	update := func(blocks []*block, full bool) error {
		return guard(func() error {
			return d.db.Update(func(tx *bbolt.Tx) error { return d.update(tx, blocks, now, full || d.isFull(tx)) })
		})
	}
	err := update(blocks, false)
	for tries := 0; tries < 8 && errors.Is(err, bbolterrors.ErrMaxSizeReached); tries++ { // there is room, but in pieces that are too small
		if err = update(nil, true); err == nil {
			err = update(blocks, false)
		}
	}
	if errors.Is(err, errDamaged) {
		return errors.Join(err, d.setAside(now, err))
	}
	return err
}

// isFull reports whether three quarters of what the file may have are in use.
func (d *disk) isFull(tx *bbolt.Tx) bool {
	free := d.db.Stats()
	return tx.Size()-int64(free.FreePageN+free.PendingPageN)*int64(d.db.Info().PageSize) > d.max/4*3
}

// update stores blocks, and drops those that are too old. If the file is full, it drops a sixteenth of the others too.
func (d *disk) update(tx *bbolt.Tx, blocks []*block, now time.Time, full bool) error {
	for u := range unitCount {
		b, err := tx.CreateBucketIfNotExists([]byte(u.String()))
		if err != nil {
			return err
		}
		oldest := blockID{u, now.Add(-units[u].onDisk).Unix(), 0}.key()
		surplus := 0
		if full {
			surplus = b.Inspect().KeyN/16 + 1
		}
		c := b.Cursor()
		for k, _ := c.First(); k != nil && (string(k) < string(oldest) || surplus > 0); k, _ = c.First() {
			if err := c.Delete(); err != nil {
				return err
			}
			surplus--
		}
		for i := range blocks {
			if blocks[i].unit == u {
				if err := b.Put(blocks[i].key(), blocks[i].data); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// read calls visit for each block of the unit that began between two moments, in order. The data is good until visit returns.
func (d *disk) read(u Unit, from, to int64, visit func(id blockID, data []byte) error) error {
	d.mu.RLock()
	defer d.mu.RUnlock()
	if d.db == nil {
		if d.refused != nil {
			return d.refused
		}
		return errNotOpen
	}
	return guard(func() error {
		return d.db.View(func(tx *bbolt.Tx) error {
			b := tx.Bucket([]byte(u.String()))
			if b == nil {
				return nil
			}
			c := b.Cursor()
			end := string(blockID{u, to, 0}.key())
			for k, v := c.Seek(blockID{u, from, 0}.key()); k != nil && string(k) < end; k, v = c.Next() {
				if len(k) != blockKeySize {
					return fmt.Errorf("%w: invalid block name %x", errDamaged, k)
				}
				if err := visit(blockID{u, int64(binary.BigEndian.Uint64(k)), binary.BigEndian.Uint64(k[8:])}, v); err != nil {
					return err
				}
			}
			return nil
		})
	})
}

// oldest returns when the oldest block of each unit began. 0: there is none.
func (d *disk) oldest() (oldest [unitCount]int64) {
	for u := range unitCount {
		_ = d.read(u, 0, math.MaxInt64, func(id blockID, _ []byte) error {
			oldest[u] = id.start
			return errors.New("the first one is enough")
		})
	}
	return oldest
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
