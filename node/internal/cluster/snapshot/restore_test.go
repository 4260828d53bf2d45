package snapshot

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

func TestSpentHitsAreRestored(t *testing.T) {
	h := newHost(t)
	h.says("no snapshot found")
	h.hold(3)
	for i := range 50 {
		h.take(fmt.Sprint("k", i), "100/1h", uint32(i))
	}
	h.take("fixed", "10/1d fixed_window", 4)
	h.take("token", "60/1h token_bucket", 60)
	h.take("few", "5/1h", 3)
	h.wall = h.wall.Add(5 * time.Minute)
	h.take("few", "5/1h", 2)
	h.save()

	h.wall = h.wall.Add(10 * time.Minute)
	h.start(1000)
	h.says("snapshot restored")
	if len(h.got) != parts || h.got[2].Epoch != 3 || h.got[2].StartID != 5 || h.got[0].Seq+h.got[1].Seq+h.got[2].Seq == 0 {
		t.Errorf("versions %v; want all partitions, with the saved epoch, start ID and changes", h.got)
	}
	h.hold(4)
	for i := range 50 {
		h.remaining(fmt.Sprint("k", i), "100/1h", uint32(100-i))
	}
	h.remaining("fixed", "10/1d fixed_window", 6)
	h.remaining("token", "60/1h token_bucket", 15) // a quarter of an hour later
	h.remaining("few", "5/1h", 0)
	h.wall = noon.Add(time.Hour - time.Second)
	h.remaining("few", "5/1h", 0)
	h.wall = noon.Add(time.Hour + time.Second)
	h.remaining("few", "5/1h", 3)
	h.wall = noon.Add(time.Hour + 5*time.Minute + time.Second)
	h.remaining("few", "5/1h", 5)
}

// However often a node is restarted, its windows end when they would have ended anyway.
func TestRestartsMoveNoWindow(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	h.take("k", "5/1h", 5)
	for i := range 50 {
		h.wall = h.wall.Add(time.Minute)
		h.saver.SaveFinal(context.Background())
		h.wall = h.wall.Add(10 * time.Second)
		h.start(1000)
		h.hold(uint64(2 + i))
		h.remaining("k", "5/1h", 0)
	}
	h.wall = noon.Add(time.Hour - time.Second)
	h.remaining("k", "5/1h", 0)
	h.wall = noon.Add(time.Hour + time.Millisecond)
	h.remaining("k", "5/1h", 5)
}

// Expired entries need no capacity in the table. If not all entries fit, the log says so.
func TestRestoreIntoASmallTable(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	for i := range 500 {
		h.take(fmt.Sprint("short", i), "5/1m", 5)
	}
	for i := range 100 {
		h.take(fmt.Sprint("long", i), "5/1h", 5)
	}
	h.save()
	h.wall = h.wall.Add(2 * time.Minute)
	h.start(100)
	if n := h.table.Stats().Entries; n != 100 || len(h.got) != parts {
		t.Errorf("%d entries of %d partitions, want 100 of all", n, len(h.got))
	}
	h.start(50)
	if n := h.table.Stats().Entries; n > 50 || n == 0 || len(h.got) == parts || len(h.got) == 0 {
		t.Errorf("%d entries of %d partitions; want 1 to 50 entries, of some partitions", n, len(h.got))
	}
	h.says("raise --max-counters")
	if s := h.saver.Stats(); s.Restored != len(h.got) || s.Lost != parts-len(h.got) {
		t.Errorf("Stats() = %+v; want each partition counted as restored or lost", s)
	}
	if _, err := os.Stat(Path(h.dir, "n0")); err != nil {
		t.Errorf("a good snapshot was set aside: %v", err)
	}
}

// If the entries of one partition are wrong although the checksum is right, only that partition is
// lost.
func TestBadEntriesWithGoodChecksum(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	h.take("k", "5/1h", 5)
	h.save()
	path := Path(h.dir, "n0")
	var ps []Partition
	good := 0
	_, err := Read(path, h.saver.cfg.Cluster, h.wall, func(p *Partition, _ time.Duration) error {
		q := *p
		q.Entries = bytes.Clone(p.Entries)
		if len(ps) > 0 && good == 0 {
			q.Entries = append(q.Entries, 0)
			good++
		}
		ps = append(ps, q)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := Create(path, Header{h.saver.cfg.Cluster, "n0", h.wall, false}, ps...); err != nil {
		t.Fatal(err)
	}
	h.start(1000)
	h.says("snapshot is corrupt")
	if s := h.saver.Stats(); s.Restored != parts-1 || s.Lost != 1 {
		t.Errorf("Stats() = %+v; want exactly 1 partition lost", s)
	}
	if st, err := os.Stat(path); err != nil || st.Size() > 0 {
		t.Errorf("not set aside: %v, %v", st, err)
	}
}

func TestOldForeignAndFromTheFuture(t *testing.T) {
	h := newHost(t)
	h.hold(1)
	h.take("k", "5/366d", 5)
	h.save()
	h.wall = h.wall.Add(-time.Hour)
	h.start(1000)
	h.says("in the future")
	h.hold(2)
	h.remaining("k", "5/366d", 0)
	h.wall = noon.Add(MaxAge + time.Hour)
	h.start(1000)
	h.says("older than any window")
	h.wall = noon
	h.saver.cfg.Cluster.HashKey++
	h.saver.Restore(func(int, hold.Version) { t.Error("restored what is foreign") })
	h.says("hash key differs")
	h.says("foreign-2026")
}

// After a restart a token bucket has an entry in two generations. They refill one after the other,
// so each counts for longer than it would alone.
func TestTokensOfTwoGenerationsAreRestored(t *testing.T) {
	const limit = "60/1h token_bucket"
	h := newHost(t)
	for epoch := range uint64(2) {
		h.hold(epoch + 1)
		h.take("k", limit, 30)
	}
	h.save()
	h.wall = h.wall.Add(40 * time.Minute)
	h.start(1000)
	h.hold(3)
	h.remaining("k", limit, 40)
}
