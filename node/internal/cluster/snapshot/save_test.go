package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"reflect"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// A node that holds nothing, or does not know what it holds, leaves the snapshot as it is. If
// nothing has changed, nothing is written.
func TestOnlyChangesAreSaved(t *testing.T) {
	h := newHost(t)
	path := Path(h.dir, "n0")
	h.save()
	if st, err := os.Stat(path); err != nil || st.Size() > 0 {
		t.Errorf("saved nothing: %v, %v; want an empty file", st, err)
	}
	h.hold(1)
	h.take("k", "5/1h", 5)
	h.save()
	h.wall = h.wall.Add(time.Minute)
	h.save()
	if s := h.saver.Stats(); s.Saves != 1 || !s.Saved.Equal(h.wall) || s.Bytes == 0 {
		t.Errorf("Stats() without changes = %+v; want 1 save, and the snapshot up to date", s)
	}
	h.take("k2", "5/1h", 5)
	h.save()
	h.hold(2)
	h.save()
	if s := h.saver.Stats(); s.Saves != 3 {
		t.Errorf("%d saves, want one for the hit and one for the hold", s.Saves)
	}
	h.versions = nil
	h.saver.SaveFinal(context.Background())
	h.start(1000)
	h.saver.SaveFinal(context.Background())
	h.start(1000)
	if len(h.got) != parts {
		t.Errorf("%d partitions after a node that had nothing; want all", len(h.got))
	}
}

// A replica is saved with the version that it has. Of a partition that the node holds, the version
// includes the last hit.
func TestSavedVersions(t *testing.T) {
	h := newHost(t)
	h.hold(6)
	for i := range 30 {
		h.take(fmt.Sprint("k", i), "5/1h", 1)
	}
	h.table.Partition(0).SetState(table.Closed, 0)
	h.versions[0] = hold.Version{Epoch: 2, StartID: 9, Seq: 77}
	h.versions[1] = hold.Version{}
	h.table.Partition(1).SetState(table.Closed, 0)
	want := map[int]hold.Version{0: h.versions[0]}
	for i := 2; i < parts; i++ {
		want[i] = hold.Version{Epoch: 6, StartID: 5, Seq: h.table.Partition(i).Seq()}
		if want[i].Seq == 0 {
			t.Fatalf("nothing in partition %d", i)
		}
	}
	h.save()
	h.start(1000)
	if !reflect.DeepEqual(h.got, want) {
		t.Errorf("got  %v\nwant %v", h.got, want)
	}
}

func TestDiskThatFails(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	full := func(string, func(io.Writer) error) error { return syscall.ENOSPC }
	h.saver.replace = full
	h.save()
	h.save()
	if n := strings.Count(h.log.String(), "cannot save"); n != 1 {
		t.Errorf("the failure was logged %d times; want once", n)
	}
	if s := h.saver.Stats(); s.Failures != 2 || s.Saves != 0 || !s.Saved.IsZero() || !errors.Is(s.Failure, syscall.ENOSPC) {
		t.Errorf("Stats() = %+v; want 2 failures for lack of space, and no save", s)
	}
	h.saver.replace = datafile.Replace
	h.save()
	h.says("snapshot saving recovered")
	if err := h.saver.Stats().Failure; err != nil {
		t.Errorf("Stats().Failure = %v after a good save, want nil", err)
	}
	h.take("k", "5/1h", 1)
	h.saver.replace = full
	h.saver.SaveFinal(context.Background())
	if err := h.saver.FinalSaveError(); !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "since 2026-11-22T12:00:00Z in the 7 partitions") {
		t.Errorf("FinalSaveError() = %v; want ENOSPC, and what was lost", err)
	}
	h.says("final snapshot failed")
}

// If the new file cannot be written, the old snapshot stays, and the next save may replace it.
func TestFileThatCannotBeWritten(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	h.take("k", "5/1h", 3)
	h.save()
	h.take("k", "5/1h", 1)
	h.saver.replace = func(path string, write func(io.Writer) error) error {
		return datafile.Replace(path, func(io.Writer) error {
			_, w := io.Pipe()
			w.Close() // then writing fails
			return write(w)
		})
	}
	_ = h.saver.SaveNow()
	h.says("cannot save")
	if list, _ := os.ReadDir(h.dir); len(list) != 1 {
		t.Errorf("in the directory: %v; want one file", list)
	}
	h.saver.replace = datafile.Replace
	h.save()
	h.says("snapshot saving recovered")
	if list, _ := os.ReadDir(h.dir); len(list) != 1 {
		t.Errorf("in the directory: %v; want one file", list)
	}
	h.start(1000)
	h.hold(2)
	h.remaining("k", "5/1h", 1)
}
