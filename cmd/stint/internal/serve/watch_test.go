package serve

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

const watchedPolicy = "name: shop\nkey: ip\nrules: { all: { limits: 5/1m } }\n"

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}

// checkPolls polls until the watcher has settled, and compares all the files that it reported.
func checkPolls(t *testing.T, w *fileWatcher, after string, want ...string) {
	t.Helper()
	var got []string
	for range 4 {
		got = append(got, w.poll()...)
	}
	if !slices.Equal(got, want) {
		t.Errorf("after %s, poll reported %q, want %q", after, got, want)
	}
}

func TestWatcherReportsEachChangeOnce(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "shop.yaml", watchedPolicy)
	writeFile(t, "tokens", "one")
	w := newFileWatcher([]string{"shop.yaml"}, []string{"tokens", ""})
	writeFile(t, "tokens", "three")
	checkPolls(t, w, "a change before the first poll", "tokens")

	writeFile(t, "unrelated", "text")
	writeFile(t, "shop.yaml", watchedPolicy)
	checkPolls(t, w, "writing the same contents")

	writeFile(t, "shop.yaml", watchedPolicy+"tables: { plans: plans.csv }\n")
	checkPolls(t, w, "naming a missing table", "shop.yaml")

	writeFile(t, "plans.csv", "ip,plan\n")
	// The clock of a file system is too coarse to tell this write from the previous one.
	if err := os.Chtimes(".", time.Time{}, time.Unix(1, 0)); err != nil {
		t.Fatal(err)
	}
	checkPolls(t, w, "creating the table", "plans.csv")

	writeFile(t, "plans.csv", "ip,plan\n192.0.2.1,pro\n")
	checkPolls(t, w, "editing the table", "plans.csv")

	if err := os.Remove("tokens"); err != nil {
		t.Fatal(err)
	}
	checkPolls(t, w, "removing a file", "tokens")

	writeFile(t, "tokens", "three")
	checkPolls(t, w, "restoring the file", "tokens")
}

func TestWatcherWaitsForTheWriter(t *testing.T) {
	t.Chdir(t.TempDir())
	writeFile(t, "shop.yaml", watchedPolicy)
	w := newFileWatcher([]string{"shop.yaml"}, nil)
	checkPolls(t, w, "startup")
	for i := range 3 {
		writeFile(t, "shop.yaml", watchedPolicy+strings.Repeat("# more\n", i+1))
		if got := w.poll(); got != nil {
			t.Errorf("poll reported %q while the file was growing, want nothing", got)
		}
	}
	checkPolls(t, w, "the last write", "shop.yaml")
}

// The kubelet swaps a symlink. The new file can have the size and the time of the old one.
func TestWatcherFollowsASymlinkSwap(t *testing.T) {
	t.Chdir(t.TempDir())
	for dir, text := range map[string]string{"old": "one", "new": "two"} {
		writeFile(t, dir+"/tokens", text)
		if err := os.Chtimes(dir+"/tokens", time.Time{}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Symlink("old", "..data"), os.Symlink("..data/tokens", "tokens")); err != nil {
		t.Fatal(err)
	}
	w := newFileWatcher(nil, []string{"tokens"})
	checkPolls(t, w, "startup")
	if err := errors.Join(os.Symlink("new", "..data_tmp"), os.Rename("..data_tmp", "..data")); err != nil {
		t.Fatal(err)
	}
	checkPolls(t, w, "the swap", "tokens")
}

func TestReloadIntervalIsValidated(t *testing.T) {
	for interval, valid := range map[time.Duration]bool{0: true, time.Second: true, time.Millisecond: false, -time.Second: false} {
		f := serveFlags{reloadInterval: interval}
		if err := f.watchFiles(t.Context()); (err == nil) != valid {
			t.Errorf("watchFiles with --reload-interval %v = %v, want valid=%t", interval, err, valid)
		}
	}
}
