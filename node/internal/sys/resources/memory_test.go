package resources

import (
	"bytes"
	"log/slog"
	"runtime/debug"
	"strings"
	"testing"
)

// The collector does not see the entries. So the heap may have what they leave of the process's memory.
func TestHeapHasWhatEntriesLeave(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer func() { debug.SetMemoryLimit(before); ownLimit.Store(0) }()
	node := &Config{OwnsProcess: true}
	w := &Watch{cfg: node, limit: 1000 << 20}
	for _, x := range []struct{ lines, want int64 }{
		{0, 800 << 20}, {1 << 20, 800 << 20}, {500 << 20, 300 << 20}, {790 << 20, programBytes / 2}, {0, 800 << 20},
	} {
		w.limitHeap(x.lines)
		if got := debug.SetMemoryLimit(-1); got != x.want {
			t.Errorf("%d MiB of lines: the heap may have %d MiB, want %d", x.lines>>20, got>>20, x.want>>20)
		}
	}
	for _, w := range []*Watch{{cfg: node, hasGOMEMLIMIT: true, limit: 500 << 20}, {cfg: &Config{}, limit: 500 << 20}, {cfg: node}} {
		w.limitHeap(0)
		if got := debug.SetMemoryLimit(-1); got != 800<<20 {
			t.Errorf("%+v has set %d MiB; want 800", w, got>>20)
		}
	}
}

// A node that starts again in its process has as many entries as before: the limit that it told the
// collector is not an operator's.
func TestSecondStartHasTheSameEntries(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer func() { debug.SetMemoryLimit(before); ownLimit.Store(0) }()
	c := &Config{Open: fewPorts.Open, OwnsProcess: true, Log: slog.New(slog.DiscardHandler)}
	first := NewWatch(c)
	first.limit = 300 << 20
	first.limitHeap(200 << 20)
	if second := NewWatch(c); second.hasGOMEMLIMIT || second.MaxEntries() != first.MaxEntries() {
		t.Errorf("first %d entries, then %d; an operator's limit: %v; want the same capacity, and false", first.MaxEntries(), second.MaxEntries(), second.hasGOMEMLIMIT)
	}
	debug.SetMemoryLimit(299 << 20)
	if !NewWatch(c).hasGOMEMLIMIT {
		t.Error("the limit of an operator is taken for the node's own")
	}
}

// A node says so if it has less memory than it needs, and once if nothing changes.
func TestTooLittleMemoryIsWarnedOf(t *testing.T) {
	var log bytes.Buffer
	w := &Watch{cfg: &Config{Open: fewPorts.Open, Log: slog.New(slog.NewTextHandler(&log, nil))}}
	for _, x := range []struct {
		megabytes int64
		warned    bool
	}{{64, true}, {64, false}, {200, false}, {70, true}} {
		log.Reset()
		w.observeLimit(x.megabytes << 20)
		if got := strings.Contains(log.String(), "memory limit is too low"); got != x.warned {
			t.Errorf("%d MB: warned: %v; want the opposite", x.megabytes, got)
		}
	}
}
