package server

import (
	"maps"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

func TestHandoffTime(t *testing.T) {
	for _, c := range []struct {
		leave    time.Duration
		patience float64
		want     time.Duration
	}{
		{10 * time.Second, 1, 4 * time.Second},
		{28 * time.Second, 1, 8 * time.Second},
		{10 * time.Minute, 1, 8 * time.Second},
		{10 * time.Minute, 0.5, 8 * time.Second},
		{10 * time.Minute, 5, 40 * time.Second},
		{10 * time.Second, 5, 4 * time.Second},
	} {
		config := Config{LeaveTimeout: c.leave, Patience: c.patience}
		if got := config.handoffTime(); got != c.want {
			t.Errorf("handoffTime() with LeaveTimeout %v and Patience %v = %v, want %v", c.leave, c.patience, got, c.want)
		}
	}
}

func TestNothingRunsOrWritesAfterStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		data := t.TempDir()
		before := goleak.IgnoreCurrent()
		s := start(t, Config{Name: "n0", Data: data, Network: simnet.New(1).Host("192.0.2.1"), Bind: "192.0.2.1", AdminBind: "192.0.2.1", MaxLines: 1 << 12})
		s.Allow("ann", "5/1h")
		s.manager.Put(overrides.Record{Kind: overrides.Block, Key: "eve"})
		// A task that is busy at the time of the Stop.
		s.tasks.Go(func() {
			<-s.tasks.Running.Done()
			time.Sleep(s.c.LeaveTimeout / 2)
			os.WriteFile(filepath.Join(data, "late"), []byte("x"), 0o600)
		})
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		atStop := readFiles(t, data)
		if atStop["late"] == "" {
			t.Error("Close() has returned before a background task")
		}
		synctest.Wait()
		// fasthttp ends its idle workers by a timer.
		if err := goleak.Find(before, goleak.IgnoreAnyFunction("github.com/valyala/fasthttp.(*workerPool).Start.func2")); err != nil {
			t.Errorf("after Close(): %v", err)
		}
		time.Sleep(time.Hour)
		if !maps.Equal(readFiles(t, data), atStop) {
			t.Error("the files under Data have changed after Close()")
		}
	})
}

// readFiles returns the content of each file in a directory, by its name.
func readFiles(t *testing.T, dir string) map[string]string {
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	contents := map[string]string{}
	for _, file := range files {
		content, _ := os.ReadFile(filepath.Join(dir, file.Name()))
		contents[file.Name()] = string(content)
	}
	return contents
}
