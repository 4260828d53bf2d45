package denialservice

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage/denials"
)

var noon = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

// A storedLogs is the file of one start of a node.
type storedLogs struct {
	file
	t *testing.T
}

func openLogs(t *testing.T, path string, start uint64) *storedLogs {
	store := denials.NewStore(start, 16<<20, noon)
	return &storedLogs{file{path: path, store: store, log: slog.New(slog.DiscardHandler), loaded: make(chan struct{})}, t}
}

func (f *storedLogs) deny(from, to int) {
	for i := from; i < to; i++ {
		key := fmt.Appendf(nil, "user=%d", i)
		f.store.Add(key, []denials.Denial{{Key: key}}, noon)
	}
}

// saved saves, and returns the content of the file.
func (f *storedLogs) saved(now time.Time, isLast bool) []byte {
	f.t.Helper()
	if err := f.save(now, isLast); err != nil {
		f.t.Fatal(err)
	}
	content, err := os.ReadFile(f.path)
	if err != nil {
		f.t.Fatal(err)
	}
	return content
}

// logsIn returns how many logs the next start finds in a file.
func logsIn(t *testing.T, content []byte) (n int) {
	t.Helper()
	next := openLogs(t, filepath.Join(t.TempDir(), "n0.denials"), 2)
	if err := os.WriteFile(next.path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := next.load(noon); err != nil {
		t.Fatal(err)
	}
	for b := range next.store.All() {
		n += len(b.Logs)
	}
	return n
}

func TestASaveAppendsOnlyTheChangedLogs(t *testing.T) {
	const callers = 2000
	f := openLogs(t, filepath.Join(t.TempDir(), "n0.denials"), 1)
	f.deny(0, callers)
	first := f.saved(noon, false)
	f.deny(callers, callers+1)
	second := f.saved(noon, false)
	if !bytes.HasPrefix(second, first) || len(second)-len(first) > 300 {
		t.Errorf("one denial has taken the file from %d to %d bytes, want at most 300 appended", len(first), len(second))
	}
	if idle := f.saved(noon, false); !bytes.Equal(idle, second) {
		t.Error("a save without changes has changed the file")
	}
	if whole, torn := logsIn(t, second), logsIn(t, second[:len(second)-1]); whole != callers+1 || torn != callers {
		t.Errorf("the file has %d logs, and %d if its last save is torn; want %d and %d", whole, torn, callers+1, callers)
	}
}

func TestTheFileDoesNotOutgrowItsLogs(t *testing.T) {
	f := openLogs(t, filepath.Join(t.TempDir(), "n0.denials"), 1)
	for range 40 {
		f.deny(0, 1500)
		if content := f.saved(noon, false); len(content) > minJournal*5/4 {
			t.Fatalf("the file has %d bytes, want about %d at most", len(content), minJournal)
		}
	}
	later := noon.Add(denials.Retention + time.Minute)
	f.store.Expire(later)
	if n := logsIn(t, f.saved(later, false)); n != 0 {
		t.Errorf("the file has %d expired logs, want none", n)
	}
}

// The last release reads only lines.
func TestAStopLeavesLines(t *testing.T) {
	f := openLogs(t, filepath.Join(t.TempDir(), "n0.denials"), 1)
	f.deny(0, 3)
	f.saved(noon, false)
	content := f.saved(noon, true)
	var b denials.Batch
	if err := json.Unmarshal(content, &b); err != nil || len(b.Logs) != 3 || logsIn(t, content) != 3 {
		t.Errorf("the file has %q (%v), want a line with 3 logs", content, err)
	}
}

func TestABackupHasLines(t *testing.T) {
	f := openLogs(t, filepath.Join(t.TempDir(), "n0.denials"), 1)
	f.deny(0, 3)
	f.saved(noon, false)
	var backup bytes.Buffer
	var size int64
	if err := f.backUp(func(n int64) (io.Writer, error) { size = n; return &backup, nil }); err != nil {
		t.Fatal(err)
	}
	var b denials.Batch
	if err := json.Unmarshal(backup.Bytes(), &b); err != nil || len(b.Logs) != 3 || size != int64(backup.Len()) {
		t.Errorf("the backup of %d bytes has %q (%v), want a line with 3 logs", size, &backup, err)
	}
}
