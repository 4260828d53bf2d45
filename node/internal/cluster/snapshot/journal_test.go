package snapshot

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

const quota = "100/30d"

// hostWithQuotas has saved a snapshot in which so many keys, from k0, have spent one hit of their quota.
func hostWithQuotas(t *testing.T, keys int) *host {
	h := newHost(t)
	h.start(10 * keys)
	h.hold(1)
	for i := range keys {
		h.take(fmt.Sprint("k", i), quota, 1)
	}
	h.save()
	return h
}

func (h *host) journalPath() string { return datafile.JournalPath(Path(h.dir, "n0")) }

// contents returns nil for a file that does not exist.
func contents(path string) []byte {
	b, _ := os.ReadFile(path)
	return b
}

func (h *host) put(path string, b []byte) {
	h.Helper()
	if err := os.WriteFile(path, b, 0o600); err != nil {
		h.Fatal(err)
	}
}

// saveLater saves after the usual interval.
func (h *host) saveLater() {
	h.wall = h.wall.Add(Every)
	h.save()
}

// crash starts the next node, which holds all partitions, without a final save.
func (h *host) crash() {
	h.start(100_000)
	h.hold(9)
}

func (h *host) reset(key, limit string) {
	h.Helper()
	l, _ := bucket.Parse(limit)
	id := hasher.Key([]byte(key)).ID(l.Window, l.Scope("", "inline"))
	reqs := []table.LimitRequest{{ID: id, Limit: l}}
	if err := h.table.Partition(id.Partition(parts)).Refund(bucket.Instant(h.wall.UnixMicro()), reqs, bucket.MaxHits, 0, new(bucket.Outcome)); err != nil {
		h.Fatal(err)
	}
}

func TestAFewChangesAreAppended(t *testing.T) {
	h := hostWithQuotas(t, 3000)
	snapshot := contents(Path(h.dir, "n0"))
	h.take("k0", quota, 4)
	h.take("new", quota, 7)
	h.take("brief", "5/15s", 5)
	h.saveLater()
	h.take("k0", quota, 5)
	h.reset("k1", quota)
	h.saveLater()
	journal := contents(h.journalPath())
	h.saveLater()
	if !bytes.Equal(contents(Path(h.dir, "n0")), snapshot) || len(journal) == 0 || len(journal) > 1500 {
		t.Errorf("the journal has %d bytes; want at most 1500, and the snapshot unchanged", len(journal))
	}
	if !bytes.Equal(contents(h.journalPath()), journal) {
		t.Error("a save without changes has written to the journal")
	}
	want := map[int]hold.Version{}
	for i := range parts {
		want[i] = hold.Version{Epoch: 1, StartID: 5, Seq: h.table.Partition(i).Seq()}
	}
	h.crash()
	if !reflect.DeepEqual(h.got, want) {
		t.Errorf("restored the versions %v, want %v", h.got, want)
	}
	h.remaining("k0", quota, 90)
	h.remaining("k1", quota, 100)
	h.remaining("k2", quota, 99)
	h.remaining("new", quota, 93)
	h.remaining("brief", "5/15s", 5)
}

func TestJournalCutAtAnyByteRestoresACompleteSave(t *testing.T) {
	h := hostWithQuotas(t, 100)
	var ends []int
	var times []time.Time
	for range 3 {
		times = append(times, h.wall)
		h.take("k0", quota, 1)
		h.take("k1", quota, 2)
		h.saveLater()
		ends = append(ends, len(contents(h.journalPath())))
	}
	times = append(times, h.wall)
	journal := contents(h.journalPath())
	for cut := range len(journal) + 1 {
		h.put(h.journalPath(), journal[:cut])
		h.crash()
		saves, _ := slices.BinarySearch(ends, cut+1)
		h.remaining("k0", quota, uint32(99-saves))
		h.remaining("k1", quota, uint32(99-2*saves))
		if header, err := ReadHeader(Path(h.dir, "n0"), h.wall); err != nil || !header.Written.Equal(times[saves]) {
			t.Errorf("ReadHeader() has the time %v, %v; want %v", header.Written, err, times[saves])
		}
		if t.Failed() || strings.Contains(h.log.String(), "WARN") {
			t.Fatalf("cut at byte %d of %d:\n%s", cut, len(journal), h.log.String())
		}
	}
}

func TestADamagedJournalIsReportedAndKept(t *testing.T) {
	h := hostWithQuotas(t, 100)
	h.take("k0", quota, 1)
	h.saveLater()
	second := len(contents(h.journalPath()))
	for range 2 {
		h.take("k0", quota, 1)
		h.saveLater()
	}
	journal := contents(h.journalPath())
	journal[second+20] ^= 1
	h.put(h.journalPath(), journal)
	h.crash()
	h.says("journal is corrupt")
	h.remaining("k0", quota, 98)
	if !strings.Contains(h.loss, "n0.snapshot.journal.damaged-") || !datafile.WasSetAside(h.journalPath(), "damaged") {
		t.Errorf("the loss is %q; want it to name the journal, which is kept", h.loss)
	}
}

// Changes alone must not pass for a partition, or they would prevail over its complete replica on another node.
func TestChangesOfADamagedPartitionAreNotRestored(t *testing.T) {
	h := hostWithQuotas(t, 1000)
	for i := range 40 {
		h.take(fmt.Sprint("k", i), quota, 1)
	}
	h.saveLater()
	snapshot := contents(Path(h.dir, "n0"))
	snapshot[500] ^= 1 // in partition 0
	h.put(Path(h.dir, "n0"), snapshot)
	h.crash()
	if _, has := h.got[0]; has || h.saver.Stats().Lost != 1 || h.saver.Stats().Restored != parts-1 {
		t.Errorf("restored %v, with %+v; want all but partition 0", h.got, h.saver.Stats())
	}
	if !datafile.WasSetAside(h.journalPath(), "damaged") {
		t.Error("the journal was not kept with its snapshot")
	}
}

// That is what a crash just after a new snapshot leaves, or a rollback to a release that knows no journal.
func TestAJournalIsIgnoredBesideANewerSnapshot(t *testing.T) {
	h := hostWithQuotas(t, 100)
	h.take("k0", quota, 50)
	h.saveLater()
	stale := contents(h.journalPath())
	h.reset("k0", quota)
	h.saver.SaveFinal(context.Background())
	if contents(h.journalPath()) != nil {
		t.Error("a clean stop has left a journal")
	}
	h.put(h.journalPath(), stale)
	h.crash()
	h.remaining("k0", quota, 100)
	if h.loss != "" {
		t.Errorf("the loss is %q, want none", h.loss)
	}
}

func TestWhenASnapshotReplacesTheJournal(t *testing.T) {
	spend := func(h *host, keys int) {
		for i := range keys {
			h.take(fmt.Sprint("k", 1+i), quota, 1)
		}
		h.saveLater()
	}
	for name, cause := range map[string]func(h *host){
		"a stop without further changes": func(h *host) { h.saver.SaveFinal(context.Background()) },
		"a backup":                       func(h *host) { _ = h.saver.SaveNow() },
		"the change after a backup":      func(h *host) { _ = h.saver.SaveNow(); spend(h, 1) },
		"most counters change":           func(h *host) { spend(h, 900) },
		"a week passes":                  func(h *host) { h.wall = h.wall.Add(maxJournalAge); spend(h, 1) },
		"the journal is deleted":         func(h *host) { os.Remove(h.journalPath()); h.saveLater() },
		"the names change":               func(h *host) { h.saver.cfg.NamesByHash = func() bool { return true }; spend(h, 1) },
		"the journal is large": func(h *host) {
			for i := 0; i < 90 && contents(h.journalPath()) != nil; i++ {
				spend(h, 100)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := hostWithQuotas(t, 1000)
			h.take("k0", quota, 9)
			h.saveLater()
			cause(h)
			if files, _ := filepath.Glob(filepath.Join(h.dir, "*")); len(files) != 1 {
				t.Errorf("the directory has %v, want only the snapshot", files)
			}
			h.crash()
			h.remaining("k0", quota, 90)
		})
	}
}

// The changes that a failed save has taken from the table must be in the next.
func TestAFailedAppendLosesNothing(t *testing.T) {
	h := hostWithQuotas(t, 100)
	if err := os.Mkdir(h.journalPath(), 0o700); err != nil {
		t.Fatal(err)
	}
	h.saver.replace = func(string, func(io.Writer) error) error { return syscall.ENOSPC }
	h.take("k0", quota, 9)
	h.saveLater()
	h.says("cannot save")
	os.Remove(h.journalPath())
	h.saver.replace = datafile.Replace
	h.take("k1", quota, 4)
	h.saveLater()
	h.crash()
	h.remaining("k0", quota, 90)
	h.remaining("k1", quota, 95)
}

func TestPartitionsComeAndGoInTheJournal(t *testing.T) {
	h := hostWithQuotas(t, 1000)
	h.versions[0], h.versions[1] = hold.Version{}, hold.Version{}
	h.wall = h.wall.Add(maxJournalAge)
	h.save()
	snapshot := contents(Path(h.dir, "n0"))

	h.table.Partition(0).MarkSaved()
	h.versions[0] = hold.Version{Epoch: 3, StartID: 5}
	h.versions[2], h.versions[3] = hold.Version{}, hold.Version{}
	h.saveLater()
	h.table.Partition(3).SetState(table.Closed, 0)
	h.versions[3] = hold.Version{Epoch: 4, StartID: 6, Seq: 77}
	h.saveLater()
	if !bytes.Equal(contents(Path(h.dir, "n0")), snapshot) {
		t.Fatal("the snapshot was rewritten")
	}
	gained, regained := h.table.Partition(0).Len(), h.table.Partition(3).Len()

	h.start(10_000)
	if len(h.got) != parts-2 || h.got[0].Epoch != 3 || h.got[3] != (hold.Version{Epoch: 4, StartID: 6, Seq: 77}) || h.saver.Stats().Restored != parts-2 {
		t.Errorf("restored %v, with %+v; want all but partitions 1 and 2, with their last versions", h.got, h.saver.Stats())
	}
	for i, want := range []int{gained, 0, 0, regained} {
		if got := h.table.Partition(i).Len(); got != want {
			t.Errorf("partition %d has %d entries, want %d", i, got, want)
		}
	}
}

// The wall clock was an hour late when the snapshot was written.
func TestACorrectedWallClockEndsNoWindowEarly(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	h.saver.cfg.Wall = func() time.Time { return h.wall.Add(-time.Hour) }
	h.take("old", "5/1h", 5)
	h.save()
	h.saver.cfg.Wall = func() time.Time { return h.wall }
	h.take("new", "5/1h", 1)
	h.saveLater()
	if contents(h.journalPath()) == nil {
		t.Fatal("there is no journal")
	}
	h.crash()
	h.wall = noon.Add(time.Hour - time.Second)
	h.remaining("old", "5/1h", 0)
	h.wall = noon.Add(time.Hour + time.Second)
	h.remaining("old", "5/1h", 5)
}

func TestOtherReadersSeeTheJournal(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	h.save()
	path := Path(h.dir, "n0")
	h.take("k", quota, 3)
	if HasEntries(path, h.wall) {
		t.Error("HasEntries() is true for an empty snapshot")
	}
	h.saveLater()
	if contents(h.journalPath()) == nil || !HasEntries(path, h.wall) {
		t.Error("HasEntries() is false for a counter in the journal")
	}
	h.put(Path(h.dir, "other"), contents(path))
	h.put(datafile.JournalPath(Path(h.dir, "other")), contents(h.journalPath()))
	os.Remove(path)
	h.crash()
	h.take("k", quota, 1)
	if loss := h.saver.Merge("other"); loss != "" {
		t.Error(loss)
	}
	h.remaining("k", quota, 96)
}

func FuzzBatch(f *testing.F) {
	var b batch
	b.add(1, 5, appendOrigin(nil, hold.Version{Epoch: 1}, table.Patch{}), 3, []byte("sections"))
	b.add(1, 9, nil, 4, nil)
	f.Add(b.bytes)
	f.Fuzz(func(t *testing.T, encoded []byte) {
		c := changes{byPartition: make([][]byte, parts)}
		_ = c.addBatch(encoded)
		for i := range parts {
			p := Partition{Index: i}
			if isKept, err := c.moveTo(&p); err == nil && !isKept && p.patches != nil {
				t.Errorf("partition %d was given up, but has patches", i)
			}
		}
	})
}
