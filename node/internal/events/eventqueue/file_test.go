package eventqueue

import (
	"bytes"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

func TestAFileAppendsItsChanges(t *testing.T) {
	f := &File{Path: filepath.Join(t.TempDir(), "n0.notices")}
	s := Saved{Format: 1, SavedMS: 1, Waiting: []Event{{Key: "delivered"}, {Key: "recovers"}}}
	for window := range int64(1000) {
		s.Done = append(s.Done, Done{ID{Window: window}, 5})
	}
	saveAndCompare := func(save func(*Saved) error) (file, journal []byte) {
		t.Helper()
		s.SavedMS++
		if err := save(&s); err != nil {
			t.Fatal(err)
		}
		got, err := Read(f.Path)
		if err != nil || got.SavedMS != s.SavedMS || !reflect.DeepEqual(contentsOf(&got), contentsOf(&s)) {
			t.Errorf("Read() = %v with %d deliveries, %v; want %v with %d", got.Waiting, len(got.Done), err, s.Waiting, len(s.Done))
		}
		file, _ = os.ReadFile(f.Path)
		journal, _ = os.ReadFile(datafile.JournalPath(f.Path))
		return file, journal
	}
	first, _ := saveAndCompare(f.Save)

	s.Done = append(s.Done[1:], Done{s.Waiting[0].ID(), 9})
	s.Waiting = []Event{{Key: "recovers", RecoveredAt: 7}, {Key: "new"}}
	file, journal := saveAndCompare(f.Save)
	if !bytes.Equal(file, first) || len(journal) > 1000 {
		t.Errorf("the journal has %d bytes; want at most 1000, and the file unchanged", len(journal))
	}

	s.Waiting = nil
	if _, left := saveAndCompare(f.SaveWhole); left != nil {
		t.Error("SaveWhole() has left a journal")
	}
	if err := os.WriteFile(datafile.JournalPath(f.Path), journal, 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := Read(f.Path); err != nil || len(got.Waiting) > 0 {
		t.Errorf("beside the journal of an older file, Read() = %v, %v; want no event", got.Waiting, err)
	}
}
