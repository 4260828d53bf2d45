package datafile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

func text(s string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := io.WriteString(w, s)
		return err
	}
}

func TestReplace(t *testing.T) {
	path := filepath.Join(t.TempDir(), "made", "a.snapshot")
	if err := Replace(path, text("one")); err != nil {
		t.Fatal(err)
	}
	var killed []string
	_ = Replace(path, func(io.Writer) error { killed = Unfinished(path); return io.EOF })
	if len(killed) != 1 || !IsUnfinished(killed[0]) {
		t.Fatalf("Unfinished() = %q during a write; want its temporary file", killed)
	}
	for _, left := range append(killed, path+formerTempSuffix) {
		if err := os.WriteFile(left, []byte("a longer text, of a process that was killed"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := Replace(path, text("two")); err != nil {
		t.Fatal(err)
	}
	full := errors.New("the disk is full")
	if err := Replace(path, func(w io.Writer) error { return errors.Join(text("three")(w), full) }); !errors.Is(err, full) {
		t.Errorf("the error is %v; want the writer's", err)
	}
	if b, err := os.ReadFile(path); string(b) != "two" {
		t.Errorf("the file has %q, %v; want the previous contents", b, err)
	}
	if left, err := os.ReadDir(filepath.Dir(path)); len(left) != 1 {
		t.Errorf("the directory has %v, %v; want one file", left, err)
	}
}

func TestReplaceWithNothingEmptiesTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	err := errors.Join(Replace(path, text("one")), Replace(path, func(io.Writer) error { return nil }))
	if b, _ := os.ReadFile(path); err != nil || len(b) > 0 {
		t.Errorf("the file has %q, %v; want nothing", b, err)
	}
}

// Nodes share a directory, and the name of one's file may begin with that of another's.
func TestReplaceSparesTheWriteOfAnotherFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.usage")
	err := Replace(path+"1.usage", func(io.Writer) error { return Replace(path, text("one")) })
	if err != nil {
		t.Error(err)
	}
}

// SetAside never overwrites a file that was set aside in the same second.
func TestSetAside(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	now := time.Date(2026, 12, 22, 1, 2, 3, 0, time.UTC)
	names := []string{}
	for _, what := range []string{"one", "two", "three"} {
		if err := Replace(path, text(what)); err != nil {
			t.Fatal(err)
		}
		aside, err := SetAside(path, "damaged", now)
		if is, _ := os.ReadFile(aside); err != nil || string(is) != what {
			t.Fatalf("%s has %q, not %q: %v", aside, is, what, err)
		}
		names = append(names, filepath.Base(aside))
	}
	if want := []string{"file.damaged-20261222T010203Z", "file.damaged-20261222T010203Z-2", "file.damaged-20261222T010203Z-3"}; !slices.Equal(names, want) {
		t.Errorf("%q, want %q", names, want)
	}
	if _, err := SetAside(path, "damaged", now); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("no file: %v; want fs.ErrNotExist", err)
	}
}
