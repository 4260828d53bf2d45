package eventqueue

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// The file is a Saved in JSON. It remembers up to maxDone deliveries, so most saves only append a change to its journal.

// smallJournal is the size up to which a journal grows even if its file is smaller.
const smallJournal = 256 << 10

// A change is a record of the journal, in JSON.
type change struct {
	SavedMS int64   `json:"saved_ms"`
	Waiting []Event `json:"waiting,omitempty"` // new or changed
	Ended   []ID    `json:"ended,omitempty"`   // no longer waiting
	Done    []Done  `json:"done,omitempty"`    // new or changed
	Expired []ID    `json:"expired,omitempty"` // no longer remembered as done
}

// contents is a Saved by ID.
type contents struct {
	waiting map[ID]Event
	done    map[ID]Done
}

func contentsOf(s *Saved) contents {
	c := contents{make(map[ID]Event, len(s.Waiting)), make(map[ID]Done, len(s.Done))}
	c.apply(&change{Waiting: s.Waiting, Done: s.Done})
	return c
}

func (c contents) apply(next *change) {
	for _, id := range next.Ended {
		delete(c.waiting, id)
	}
	for _, id := range next.Expired {
		delete(c.done, id)
	}
	for _, event := range next.Waiting {
		c.waiting[event.ID()] = event
	}
	for _, d := range next.Done {
		c.done[d.ID] = d
	}
}

// compare returns the values that are new or have changed, and the IDs that are gone.
func compare[V comparable](before, after map[ID]V) (changed []V, gone []ID) {
	for id, value := range after {
		if was, found := before[id]; !found || was != value {
			changed = append(changed, value)
		}
	}
	for id := range before {
		if _, found := after[id]; !found {
			gone = append(gone, id)
		}
	}
	return changed, gone
}

func journalOf(path string, file []byte) *datafile.Journal {
	return datafile.NewJournal(datafile.JournalPath(path), fmt.Appendf(nil, "%x", xxh3.Hash(file)))
}

// A File stores the state of one machine. It is for one goroutine at a time.
type File struct {
	Path string

	journal *datafile.Journal // nil: the next save writes the whole file
	size    int64             // of the file
	stored  contents          // of both together
}

// HasJournal reports whether the file alone is out of date.
func (f *File) HasJournal() bool { return f.journal != nil && f.journal.Size() > 0 }

// Save appends what has changed, or else is SaveWhole.
func (f *File) Save(s *Saved) error {
	if _, err := os.Stat(f.Path); err != nil || f.journal == nil || f.journal.Size() > max(f.size, smallJournal) {
		return f.SaveWhole(s)
	}
	now, next := contentsOf(s), change{SavedMS: s.SavedMS}
	next.Waiting, next.Ended = compare(f.stored.waiting, now.waiting)
	next.Done, next.Expired = compare(f.stored.done, now.done)
	if record, err := json.Marshal(next); err != nil || f.journal.Append(record) != nil {
		return f.SaveWhole(s) // it may succeed, and otherwise its error says why
	}
	f.stored = now
	return nil
}

// SaveWhole replaces the file, so that it needs no journal. Release 0.12.0 reads none.
func (f *File) SaveWhole(s *Saved) error {
	text, err := json.Marshal(s)
	if err != nil {
		return err
	}
	err = datafile.Replace(f.Path, func(w io.Writer) error {
		_, err := w.Write(text)
		return err
	})
	if err != nil {
		return err
	}
	f.journal, f.size, f.stored = journalOf(f.Path, text), int64(len(text)), contentsOf(s)
	_ = f.journal.Remove() // it does not fit the new file, so it would only take space
	return nil
}

// Read returns what a File has saved. Without a file it returns a zero Saved, and so it does after an error in the
// file. After one in the journal, it returns the state before that point.
func Read(path string) (s Saved, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return s, nil
	}
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return Saved{}, fmt.Errorf("read webhook events from %s: %w", path, err)
	}
	if s.Format != 1 {
		return Saved{}, fmt.Errorf("read webhook events from %s: unsupported format, written by another release", path)
	}
	stored := contentsOf(&s)
	err = journalOf(path, text).Read(func(record []byte) error {
		var next change
		if err := json.Unmarshal(record, &next); err != nil {
			return err
		}
		stored.apply(&next)
		s.SavedMS = next.SavedMS
		return nil
	})
	s.Waiting, s.Done = slices.Collect(maps.Values(stored.waiting)), slices.Collect(maps.Values(stored.done))
	return s, err
}
