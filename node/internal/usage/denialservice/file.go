package denialservice

import (
	"bufio"
	"bytes"
	"compress/flate"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"iter"
	"log/slog"
	"os"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
)

const (
	// loadTimeout is how long a search waits for the file of a node that has just started.
	loadTimeout = 500 * time.Millisecond
	// minJournal is the size below which a journal has not outgrown its first record.
	minJournal = 256 << 10
	// rewriteEvery bounds how long expired denials stay in the file.
	rewriteEvery = denials.Retention / 4
)

// journalFormat takes the place of a base, which this journal does not have.
var journalFormat = []byte("denials 1")

var errLoading = errors.New("the node is still reading its stored denials")

// A file has the logs of a store. A node that has stopped leaves one denials.Batch in each line. While it runs, the file is
// a journal whose records are such lines, compressed. The first record has all logs, and each further one those that have
// changed.
//
// Only the saver's goroutine touches the disk, which may hang.
type file struct {
	path   string
	store  *denials.Store
	log    *slog.Logger
	loaded chan struct{} // closed by the first save

	isLoaded bool
	isStale  bool // the store has changes that no save has written
	// journal is nil unless the file is one, and lacks only what the store has as unsaved.
	journal     *datafile.Journal
	firstSize   int64 // of the journal
	rewrittenAt time.Time
	hasHistory  bool // the store has changed since rewrittenAt
}

// awaitLoaded returns an error unless the store has what the file had. f may be nil.
func (f *file) awaitLoaded() error {
	if f == nil {
		return nil
	}
	select {
	case <-f.loaded:
		return nil
	case <-time.After(loadTimeout):
		return errLoading
	}
}

func (f *file) save(now time.Time, isLast bool) (err error) {
	if !f.isLoaded {
		if err := f.load(now); err != nil && !errors.Is(err, fs.ErrNotExist) {
			f.log.Warn("cannot read the recent denials", "file", f.path, "error", err, "hint", "stint explain may lack some of the last day")
		}
		f.isLoaded = true
		close(f.loaded)
	}
	f.isStale = f.store.TakeChanged() || f.isStale
	switch {
	case isLast && (f.isStale || f.journal != nil):
		err = datafile.Replace(f.path, func(w io.Writer) error { return writeLines(w, f.store.All()) })
	case f.isStale && f.canAppend(now):
		f.hasHistory = true
		err = f.append(f.store.TakeUnsaved(false))
	case f.isStale || (f.hasHistory && !f.canAppend(now)):
		f.journal = datafile.NewJournal(f.path, journalFormat)
		err = f.append(f.store.TakeUnsaved(true))
		f.firstSize, f.rewrittenAt, f.hasHistory = f.journal.Size(), now, false
	}
	f.isStale = err != nil
	if err != nil {
		f.journal = nil
	}
	return err
}

func (f *file) canAppend(now time.Time) bool {
	if f.journal == nil || now.Sub(f.rewrittenAt) >= rewriteEvery {
		return false
	}
	return f.journal.Size() < max(2*f.firstSize, minJournal) && f.journal.IsIntact()
}

func (f *file) append(batches iter.Seq[*denials.Batch]) error {
	var record bytes.Buffer
	compressor, _ := flate.NewWriter(&record, flate.DefaultCompression) // the level is valid
	if err := errors.Join(writeLines(compressor, batches), compressor.Close()); err != nil {
		return err
	}
	return f.journal.Append(record.Bytes())
}

// backUp writes the logs as a stopped node leaves them. It calls begin with their size.
func (f *file) backUp(begin func(size int64) (io.Writer, error)) error {
	if err := f.awaitLoaded(); err != nil {
		return err
	}
	var lines bytes.Buffer
	if err := writeLines(&lines, f.store.All()); err != nil {
		return err
	}
	w, err := begin(int64(lines.Len()))
	if err == nil {
		_, err = lines.WriteTo(w)
	}
	return err
}

func writeLines(w io.Writer, batches iter.Seq[*denials.Batch]) error {
	lines := json.NewEncoder(w)
	for b := range batches {
		if err := lines.Encode(b); err != nil {
			return err
		}
	}
	return nil
}

func (f *file) load(now time.Time) error {
	stored, err := os.Open(f.path)
	if err != nil {
		return err
	}
	defer stored.Close()
	in := bufio.NewReader(stored)
	if first, err := in.Peek(1); err != nil || first[0] == '{' {
		return f.mergeLines(in, now)
	}
	f.isStale = true // so that a clean stop leaves lines, even if all logs have expired
	return datafile.NewJournal(f.path, journalFormat).Read(func(record []byte) error {
		return f.mergeLines(flate.NewReader(bytes.NewReader(record)), now)
	})
}

func (f *file) mergeLines(r io.Reader, now time.Time) error {
	for lines := json.NewDecoder(r); ; {
		var b denials.Batch
		if err := lines.Decode(&b); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		f.store.Merge(&b, now)
	}
}
