package datawatch

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

var quiet = slog.New(slog.DiscardHandler)

// open locks the files of a single node with a default name.
func open(t *testing.T, data, name string) datadir.Dir {
	t.Helper()
	self := datadir.Node{Name: name, Port: 7070, DefaultPort: 7070, HasData: func(string) bool { return true }}
	dir, err := datadir.Open(data, self, quiet, func() error { return snapshot.Reserve(data, name, time.Minute, nil) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { snapshot.Release(data, name) })
	return dir
}

// watch returns the watch of a node that is ready and alone.
func watch(t *testing.T, data string, stores ...lifecycle.Store) *Watch {
	yes := func() bool { return true }
	return New(Config{
		Name: "new", Data: data, Dir: open(t, data, "new"), Stores: stores,
		IsReady: yes, IsAlone: yes, SetOverruledAside: func() error { return nil }, Log: quiet,
	})
}

func write(t *testing.T, path string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte("x"), 0o600)); err != nil {
		t.Fatal(err)
	}
}

func faults(w *Watch) (text string) {
	for _, f := range w.Faults(time.Now()) {
		text += f.Text
	}
	return text
}

func TestARepeatedTakeoverAddsTheCountersOnce(t *testing.T) {
	data := t.TempDir()
	open(t, data, "old")
	write(t, datafile.Overrides.Path(data, "old"))
	var mergeErr, flushErr error
	added := 0
	w := watch(t, data,
		lifecycle.Store{File: datafile.Snapshot, MergeOnce: func(string) { added++ }, Flush: func() error { return flushErr }},
		lifecycle.Store{File: datafile.Overrides, Merge: func(string) error { return mergeErr }})

	for _, step := range []struct {
		when      string
		change    func()
		wantAdded int
		wantFault string
	}{
		{"the old node runs", func() {}, 0, "it is still running"},
		{"a file is damaged", func() { snapshot.Release(data, "old"); mergeErr = errors.New("damaged") }, 0, "damaged"},
		{"the disk is full", func() { mergeErr, flushErr = nil, errors.New("no space") }, 1, "no space"},
		{"it is still full", func() {}, 1, "no space"},
		{"it has space", func() { flushErr = nil }, 1, ""},
	} {
		step.change()
		w.Poll()
		got := faults(w)
		if added != step.wantAdded || !strings.Contains(got, step.wantFault) || (got == "") != (step.wantFault == "") {
			t.Errorf("when %s: the counters were added %d times, and health says %q; want %d and %q", step.when, added, got, step.wantAdded, step.wantFault)
		}
	}
	if left := w.Overlapping(); len(left) > 0 {
		t.Errorf("Overlapping() = %q after the takeover", left)
	}
}

func TestFilesThatCannotBeAppliedAreSetAsideAgain(t *testing.T) {
	data := t.TempDir()
	var applied []string
	failure := errors.New("damaged")
	store := func(file datafile.Kind) lifecycle.Store {
		return lifecycle.Store{File: file, Apply: func(_, node string) error {
			applied = append(applied, node+file.Suffix)
			return failure
		}}
	}
	w := watch(t, data, store(datafile.Overrides), store(datafile.Usage))
	for _, file := range []string{"a.usage", "b.usage", "b.steering"} {
		write(t, filepath.Join(data, "apply", file))
	}
	w.Poll()
	if got := faults(w); len(w.Aside()) != 1 || !strings.HasSuffix(got, "has failed: damaged") {
		t.Fatalf("health says %q; want one directory, and the failure", got)
	}

	applied, failure = nil, nil
	if err := os.Rename(filepath.Join(data, "set-aside-failed"), filepath.Join(data, "apply")); err != nil {
		t.Fatal(err)
	}
	w.Poll()
	if got, want := faults(w), []string{"a.usage", "b.usage", "b.steering"}; !slices.Equal(applied, want) || got != "" {
		t.Errorf("applied %q, and health says %q; want %q, and nothing", applied, got, want)
	}
}

func TestAMemberTakesNoFilesOver(t *testing.T) {
	data := t.TempDir()
	open(t, data, "old")
	write(t, datafile.Overrides.Path(data, "old"))
	w := watch(t, data, lifecycle.Store{MergeOnce: func(string) { t.Error("a member has added counters that were handed off") }})
	if got := w.Overlapping(); !slices.Equal(got, []string{"old"}) {
		t.Errorf("Overlapping() = %q before the first poll, want old", got)
	}
	w.config.IsAlone = func() bool { return false }
	snapshot.Release(data, "old")
	w.Poll()
	if got := w.Overlapping(); len(got) > 0 {
		t.Errorf("Overlapping() = %q for a member, want none", got)
	}
}

func TestANameThatReturnsIsTakenOverAgain(t *testing.T) {
	data, added := t.TempDir(), 0
	w := watch(t, data, lifecycle.Store{MergeOnce: func(string) { added++ }})
	for range 2 {
		open(t, data, "other")
		write(t, datafile.Overrides.Path(data, "other"))
		w.Poll()
		snapshot.Release(data, "other")
		w.Poll()
	}
	if added != 2 {
		t.Errorf("the counters of two runs were added %d times, want 2", added)
	}
}

func TestHealthSaysIfOverruledRulesCannotBeSaved(t *testing.T) {
	w := watch(t, t.TempDir())
	w.config.SetOverruledAside = func() error { return errors.New("no space") }
	w.Poll()
	if got, want := faults(w), "cannot set them aside: no space."; !strings.Contains(got, want) {
		t.Errorf("health says %q, want it to contain %q", got, want)
	}
}
