package overrides

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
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
	HashKey string `json:"hash_key,omitempty"` // see hashkey.go
}

// Path returns the name of a node's file in a directory.
func Path(dir, node string) string { return datafile.Overrides.Path(dir, node) }

// A journal has the records that have changed since the file was written.
type journal struct {
	// capacity is how many more records may be appended. With 0, the next save rewrites the file.
	capacity int
	pending  []json.RawMessage
}

// minRecordsToAppend is the size of a table below which its file is always rewritten.
const minRecordsToAppend = 1000

func (j *journal) add(e *entry) {
	if j.capacity == 0 || e.Kind == Policies || e.Kind == PastPolicies { // a rewrite removes the replaced files from the disk
		j.capacity, j.pending = 0, nil
		return
	}
	j.capacity--
	j.pending = append(j.pending, e.raw)
}

// Save writes all records. Only one goroutine at a time may call Save or SaveChanges.
func (t *Table) Save(path string, now time.Time) error {
	t.mu.Lock()
	records := t.rawRecords()
	t.journal = journal{}
	if len(records) >= minRecordsToAppend {
		t.journal.capacity = len(records) / 4
	}
	t.mu.Unlock()
	err := datafile.Replace(path, func(w io.Writer) error {
		if err := json.NewEncoder(w).Encode(fileHeader{1, now.UnixMilli(), len(records), t.hashKeyName}); err != nil {
			return err
		}
		return writeLines(w, records)
	})
	if err != nil {
		t.mu.Lock()
		t.journal = journal{}
		t.mu.Unlock()
	}
	return err
}

// rawRecords returns all records as they were received. The caller holds t.mu.
func (t *Table) rawRecords() []json.RawMessage {
	list := make([]json.RawMessage, 0, len(t.all))
	for _, e := range t.all {
		list = append(list, e.raw)
	}
	return list
}

// SaveChanges appends the changed records to the file of a large table. If that is not possible,
// it rewrites the file and returns true.
func (t *Table) SaveChanges(path string, now time.Time) (rewritten bool, err error) {
	t.mu.Lock()
	changes := t.journal
	t.journal.pending = nil
	t.mu.Unlock()
	if changes.capacity > 0 && appendLines(path, changes.pending) == nil {
		return false, nil
	}
	return true, t.Save(path, now)
}

func appendLines(path string, records []json.RawMessage) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(f)
	return errors.Join(writeLines(w, records), w.Flush(), f.Sync(), f.Close())
}

func writeLines(w io.Writer, records []json.RawMessage) error {
	for _, raw := range records {
		if _, err := w.Write(raw); err != nil {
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
func (t *Table) Load(path string, now time.Time) (n int, old []json.RawMessage, err error) {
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
	t.loadedHashKeyName = head.HashKey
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
	if now.Sub(time.UnixMilli(head.SavedMS)) > keepReplaced {
		return 0, records, nil
	}
	for batch := range slices.Chunk(records, 1000) { // Merge copies what it returns
		accepted, bad := t.Merge(now, batch)
		n += len(accepted)
		err = cmp.Or(err, bad)
	}
	return n, nil, err
}

// MergeFile is Load for a table that is in use. It refuses a file whose secrets were hashed with another key.
func (t *Table) MergeFile(path string, now time.Time) (accepted []Record, err error) {
	other, err := t.readOther(path, now)
	if err != nil {
		return nil, err
	}
	return t.Merge(now, other.rawRecords())
}

func (t *Table) readOther(path string, now time.Time) (*Table, error) {
	other := NewTable(0, func() {})
	_, stale, err := other.Load(path, now)
	if err == nil { // files may be set aside for longer than members keep tombstones
		_, err = other.Merge(now, stale)
	}
	if err != nil {
		return nil, err
	}
	if other.loadedHashKeyName != "" && other.loadedHashKeyName != t.hashKeyName {
		return nil, fmt.Errorf("%s was written with another --hash-key-file", path)
	}
	return other, nil
}
