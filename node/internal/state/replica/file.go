package replica

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// The file has a header and then the records, each a line of JSON exactly as it was received. Later
// changes may be appended after the records that the header counts.

// A fileHeader is the first line.
type fileHeader struct {
	Format  int    `json:"stint_steering"` // 1
	SavedMS int64  `json:"saved_ms"`
	Records int    `json:"records"`
	HashKey string `json:"hash_key,omitempty"` // see Config.HashKeyName
}

// Path returns the name of a node's file in a directory.
func Path(dir, node string) string { return datafile.Overrides.Path(dir, node) }

// A journal has the records that have changed since the file was written.
type journal struct {
	// capacity is how many more records may be appended. With 0, the next save rewrites the file.
	capacity int
	pending  []*Entry
}

// minRecordsToAppend is the size of a store below which its file is always rewritten.
const minRecordsToAppend = 1000

// note is told that e takes the place of old. One of them may be nil.
func (j *journal) note(old, e *Entry) {
	switch {
	case j.capacity == 0, cmp.Or(e, old).kind.HasFiles:
		*j = journal{}
	case e != nil:
		j.capacity--
		j.pending = append(j.pending, e)
	}
}

// Save writes all records. Only one goroutine at a time may call Save or SaveChanges.
func (s *Store) Save(path string, now time.Time) error {
	s.mu.Lock()
	records := slices.Collect(maps.Values(s.all))
	s.journal = journal{}
	if len(records) >= minRecordsToAppend {
		s.journal.capacity = len(records) / 4
	}
	s.mu.Unlock()
	err := s.write(path, now, records)
	if err != nil {
		s.mu.Lock()
		s.journal = journal{}
		s.mu.Unlock()
	}
	return err
}

func (s *Store) write(path string, now time.Time, records []*Entry) error {
	return datafile.Replace(path, func(w io.Writer) error {
		if err := json.NewEncoder(w).Encode(fileHeader{1, now.UnixMilli(), len(records), s.HashKeyName}); err != nil {
			return err
		}
		return writeLines(w, records)
	})
}

// Entries returns all records, in no particular order.
func (s *Store) Entries() []*Entry {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Collect(maps.Values(s.all))
}

// SaveChanges appends the changed records to the file of a large store. If that is not possible,
// it rewrites the file and returns true.
func (s *Store) SaveChanges(path string, now time.Time) (rewritten bool, err error) {
	s.mu.Lock()
	changes := s.journal
	s.journal.pending = nil
	s.mu.Unlock()
	if changes.capacity > 0 && appendLines(path, changes.pending) == nil {
		return false, nil
	}
	return true, s.Save(path, now)
}

func appendLines(path string, records []*Entry) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	return errors.Join(writeLines(w, records), w.Flush(), f.Sync(), f.Close())
}

func writeLines(w io.Writer, records []*Entry) error {
	for _, e := range records {
		if _, err := w.Write(e.raw); err != nil {
			return err
		}
		if _, err := io.WriteString(w, "\n"); err != nil {
			return err
		}
	}
	return nil
}

// Load merges the file that Save wrote, and returns the number of records. A missing file is empty.
//
// A file older than 90 days is stale: the peers may have pruned the tombstones of its records. Load
// then merges nothing and returns the records in old. The caller may merge them if no member has
// run in the meantime.
func (s *Store) Load(path string, now time.Time) (n int, old []json.RawMessage, err error) {
	f, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil, nil
	}
	if err != nil {
		return 0, nil, err
	}
	defer f.Close()
	d := json.NewDecoder(f)
	var head fileHeader
	if err := d.Decode(&head); err != nil || head.Format != 1 {
		return 0, nil, fmt.Errorf("read overrides and blocks from %s: unrecognized format, possibly from a newer release (%v)", path, err)
	}
	s.loadedHashKeyName = head.HashKey
	var records []json.RawMessage
	for range head.Records {
		var raw json.RawMessage
		if err := d.Decode(&raw); err != nil {
			return 0, nil, fmt.Errorf("read overrides and blocks from %s: after %d of %d records: %w", path, len(records), head.Records, err)
		}
		records = append(records, raw)
	}
	for {
		var raw json.RawMessage
		if d.Decode(&raw) != nil { // a crash can cut off the last change
			break
		}
		records = append(records, raw)
	}
	if now.Sub(time.UnixMilli(head.SavedMS)) > KeepReplaced {
		return 0, records, nil
	}
	accepted, err := s.Merge(now, records) // all at once, because one may be obsolete without another
	return len(accepted), nil, err
}

// LoadedHashKeyName returns the name in the file that Load has read. It is "" if the file is from before that field.
func (s *Store) LoadedHashKeyName() string { return s.loadedHashKeyName }
