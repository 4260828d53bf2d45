package datafile

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

var records = []string{"one", "", "the third record"}

// journalWith returns a journal of the base "a", and the size of its file after each record.
func journalWith(t *testing.T, records ...string) (j *Journal, ends []int) {
	t.Helper()
	j = NewJournal(filepath.Join(t.TempDir(), "journal"), []byte("a"))
	for _, record := range records {
		mustAppend(t, j, record)
		ends = append(ends, int(j.Size()))
	}
	return j, ends
}

func mustAppend(t *testing.T, j *Journal, record string) {
	t.Helper()
	if err := j.Append([]byte(record)); err != nil {
		t.Fatal(err)
	}
}

func reopen(path, baseID string) (j *Journal, records []string, err error) {
	j = NewJournal(path, []byte(baseID))
	err = j.Read(func(record []byte) error {
		records = append(records, string(record))
		return nil
	})
	return j, records, err
}

func rewrite(t *testing.T, path string, change func([]byte) []byte) {
	t.Helper()
	data, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, change(data), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestJournalCutAtAnyByteLosesOnlyTheLastRecord(t *testing.T) {
	whole, ends := journalWith(t, records...)
	data, _ := os.ReadFile(whole.path)
	for cut := range len(data) + 1 {
		rewrite(t, whole.path, func([]byte) []byte { return data[:cut] })
		complete, _ := slices.BinarySearch(ends, cut+1)
		j, got, err := reopen(whole.path, "a")
		if want := records[:complete]; err != nil || !slices.Equal(got, want) {
			t.Fatalf("cut at byte %d: read %q, %v; want %q", cut, got, err, want)
		}
		mustAppend(t, j, "x")
		want := append(got, "x")
		if _, got, err := reopen(whole.path, "a"); err != nil || !slices.Equal(got, want) {
			t.Fatalf("cut at byte %d and continued: read %q, %v; want %q", cut, got, err, want)
		}
	}
}

func TestJournalTellsDamageFromACrash(t *testing.T) {
	_, ends := journalWith(t, records...)
	flip := func(at int) func([]byte) []byte {
		return func(b []byte) []byte { b[at] ^= 1; return b }
	}
	for name, c := range map[string]struct {
		change func([]byte) []byte
		want   []string
		err    error
	}{
		"zeros at the end":     {func(b []byte) []byte { return append(b, make([]byte, 100)...) }, records, nil},
		"in the last record":   {flip(ends[2] - 1), records[:2], nil},
		"in an earlier record": {flip(ends[0] - 1), nil, ErrJournalDamaged},
		"in a length":          {flip(ends[0] + 3), records[:1], ErrJournalDamaged},
		"in the magic":         {flip(0), nil, ErrJournalDamaged},
	} {
		j, _ := journalWith(t, records...)
		rewrite(t, j.path, c.change)
		if _, got, err := reopen(j.path, "a"); !errors.Is(err, c.err) || !slices.Equal(got, c.want) {
			t.Errorf("%s: read %q, %v; want %q, %v", name, got, err, c.want, c.err)
		}
	}
}

func TestJournalOfAnotherBaseIsIgnoredAndReplaced(t *testing.T) {
	old, _ := journalWith(t, records...)
	j, got, err := reopen(old.path, "b")
	if err != nil || got != nil {
		t.Fatalf("read %q, %v; want nothing", got, err)
	}
	mustAppend(t, j, "a record that is longer than all the records of the other base together")
	if _, got, err := reopen(old.path, "b"); err != nil || len(got) != 1 {
		t.Errorf("read %q, %v; want the new record", got, err)
	}
	if err := old.Append(nil); !errors.Is(err, ErrJournalGone) {
		t.Errorf("append to the replaced journal: %v; want ErrJournalGone", err)
	}
}

// A full disk leaves a part of a record behind.
func TestJournalContinuesAfterAFailedAppend(t *testing.T) {
	j, _ := journalWith(t, "one")
	rewrite(t, j.path, func(b []byte) []byte { return appendRecord(b, slices.Repeat([]byte("x"), 100))[:len(b)+80] })
	mustAppend(t, j, "two")
	if _, got, err := reopen(j.path, "a"); err != nil || !slices.Equal(got, []string{"one", "two"}) {
		t.Errorf("read %q, %v; want one and two", got, err)
	}
}
