//go:build e2e && linux

package persistence

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// watchCounterFiles returns a function that waits until a snapshot or its journal is being written.
func watchCounterFiles(t *testing.T, dir string) (await func()) {
	t.Helper()
	fd, err := syscall.InotifyInit1(syscall.IN_CLOEXEC | syscall.IN_NONBLOCK)
	if err != nil {
		t.Fatal(err)
	}
	events := os.NewFile(uintptr(fd), "inotify")
	t.Cleanup(func() { events.Close() })
	if _, err := syscall.InotifyAddWatch(fd, dir, syscall.IN_MODIFY); err != nil {
		t.Fatal(err)
	}
	return func() {
		events.SetReadDeadline(time.Now().Add(time.Minute))
		for buf := make([]byte, 1<<16); ; {
			n, err := events.Read(buf)
			if err != nil {
				t.Fatalf("wait for a save: %v", err)
			}
			if bytes.Contains(buf[:n], []byte(".snapshot")) {
				return
			}
		}
	}
}

// awaitSave waits until the counters on disk have all hits so far.
func awaitSave(t *testing.T, n *proc.Node) {
	t.Helper()
	since := time.Now()
	kit.Within(t, time.Minute, func() error {
		elapsed := time.Since(since).Seconds()
		if kit.Metric(t, n, "stint_snapshot_saves_total") == 0 {
			return fmt.Errorf("%s has not saved", n.Name)
		}
		age := kit.Metric(t, n, "stint_snapshot_age_seconds")
		return kit.Unless(age < elapsed, "the counters on disk are %.1f s old", age)
	})
}

// A node's first periodic save writes a snapshot, its second begins the journal, and its third appends to it. A kill
// during any of them loses at most that save.
func TestKillsDuringSavesLeaveFilesThatOpen(t *testing.T) {
	t.Parallel()
	var nodes sync.WaitGroup // not subtests in parallel, of which only a few run at a time: these mostly wait
	for i := range 6 {
		nodes.Go(func() {
			saves := 1 + i%3
			t.Run(fmt.Sprint("save ", saves), func(t *testing.T) { killDuringSave(t, saves) })
		})
	}
	nodes.Wait()
}

func killDuringSave(t *testing.T, saves int) {
	const keys, count, limit = 1000, 100, "100/30d"
	dir := t.TempDir()
	c, n := startWithData(t, dir)
	awaitFirstSnapshot(t, dir)
	for range saves - 1 {
		kit.CheckManyKeys(t, c, n, "busy", keys, limit)
		awaitSave(t, n)
	}
	awaitWrite := watchCounterFiles(t, dir)
	kit.CheckManyKeys(t, c, n, "busy", keys, limit)
	awaitWrite()
	time.Sleep(rand.N(time.Millisecond))
	n.Kill()
	<-n.Done()
	if journals, _ := filepath.Glob(filepath.Join(dir, "*.snapshot.journal")); saves == 3 && len(journals) != 1 {
		t.Errorf("the node has left the journals %v, want one", journals)
	}

	restartNode(t, c)
	names := make([]string, keys)
	for k := range names {
		names[k] = fmt.Sprint("busy-", k)
	}
	got, err := kit.NewChecker(t, n.Checks(), true).Check(names, limit)
	if err != nil {
		t.Fatal(err)
	}
	for k, d := range got.Decisions {
		if restored := count - 1 - int(d.Remaining); restored < saves-1 || restored > saves {
			t.Fatalf("key %d has %d hits, want %d or %d\n%s", k, restored, saves-1, saves, n.Tail(20))
		}
	}
	stop(t, n)
	files, _ := os.ReadDir(dir)
	for _, file := range files {
		if name := file.Name(); name != "n0.snapshot" && strings.Contains(name, "snapshot") {
			t.Errorf("%s is left after a clean stop, want only n0.snapshot\n%s", name, n.Tail(20))
		}
	}
}
