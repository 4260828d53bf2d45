package table

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

func TestSeq(t *testing.T) {
	p := openPartition(10)
	w := request(sliding(2, time.Minute), "k")
	seq := p.Seq()
	rose := func(what string, want bool) {
		t.Helper()
		s := p.Seq()
		if (s > seq) != want || s < seq {
			t.Errorf("%s: Seq() went from %d to %d; want an increase: %t", what, seq, s, want)
		}
		seq = s
	}
	out := allowed(t, p, noon, 1, w)
	rose("a hit", true)
	allowed(t, p, noon, 5, request(sliding(100, time.Minute), "other"))
	rose("a hit elsewhere", true)
	allowed(t, p, noon, 0, w)
	rose("a peek", false)
	denied(t, p, noon, 2, w)
	rose("an entry begins to deny", true)
	denied(t, p, noon, 2, w)
	rose("it denies again", false)
	refund(t, p, noon, 1, out.Receipt, w)
	rose("a refund", true)
	allowed(t, p, noon, 1, request(sliding(2, MinReplicatedWindow-time.Millisecond), "k"))
	rose("a hit on a short window", false)
	allowed(t, p, noon, 1, request(sliding(2, MinReplicatedWindow), "k"))
	rose("a hit on one that is just long enough", true)
	p.SetSeq(seq - 1)
	rose("setting it lower", false)
	p.SetSeq(seq + 10)
	rose("setting it higher", true)
	for range 2 {
		p.ExportAll(noon, false)
		rose("an export", false)
		refund(t, p, noon, 1, 0, request(sliding(100, time.Minute), "other"))
		rose("the first change after it", true)
	}
	p.ExportAll(noon, false)
	p.SetGeneration(GenerationName{Epoch: 2})
	rose("a new generation", false)
	if !p.ExportChanges(noon, false).Full {
		t.Error("ExportChanges() after SetGeneration is partial, want a full export")
	}
	s := openPartition(10)
	s.SetGeneration(GenerationName{Epoch: 5})
	allowed(t, s, noon, 1, w)
	p.Merge(prepare(t, p, noon, s.Snapshot(noon, true)))
	rose("a generation that is absorbed", true)
	p.Merge(prepare(t, p, noon, s.Snapshot(noon, true)))
	rose("and once more", false)
	p.SetGeneration(GenerationName{Epoch: 5})
	rose("going on with an old generation", false)
	allowed(t, p, noon, 1, w)
	rose("a hit under it", true)
}

// Entries of short windows are only exported at the end of a handoff, entries of attempts never.
func TestShortWindowsAreOnlyExportedInAHandoff(t *testing.T) {
	p, q := openPartition(10), openPartition(10)
	short, long := request(sliding(5, time.Second), "k"), request(sliding(5, time.Minute), "k")
	short.CountDenied, long.CountDenied = true, true
	allowed(t, p, noon, 5, short)
	allowed(t, p, noon, 5, long)
	denied(t, p, noon, 1, short, long)
	if p.Len() != 4 {
		t.Fatalf("Len() = %d, want two entries and their attempts", p.Len())
	}
	for i, c := range []struct {
		ls   *Export
		want int
	}{
		{p.ExportAll(noon, false), 1}, {p.ExportChanges(noon, false), 0}, {p.ExportChanges(noon, true), 1}, {p.ExportChanges(noon+2*second, true), 0},
		{p.ExportAll(noon, true), 2}, {p.Snapshot(noon, true), 2}, {p.Snapshot(noon, false), 1},
	} {
		if n := c.ls.Len(); n != c.want {
			t.Errorf("%d: %d entries, want %d", i, n, c.want)
		}
	}
	q.Replace(prepare(t, q, noon, p.ExportAll(noon, false)))
	allowed(t, q, noon, 1, short)
	q.Replace(prepare(t, q, noon, p.ExportAll(noon, false)))
	q.Apply(prepare(t, q, noon, p.ExportChanges(noon, true)))
	denied(t, q, noon, 1, short)
	denied(t, q, noon, 1, long)
}

// A snapshot takes nothing from the next ExportChanges.
func TestSnapshotKeepsTheChanges(t *testing.T) {
	p := openPartition(10)
	p.ExportAll(noon, false)
	allowed(t, p, noon, 1, request(sliding(5, time.Minute), "k"))
	p.Snapshot(noon, true)
	if n := p.ExportChanges(noon, false).Len(); n != 1 {
		t.Fatalf("ExportChanges().Len() = %d, want 1", n)
	}
	if p.changedRanges != (keyRanges{}) {
		t.Error("changedRanges is set after an export, want it empty")
	}
	if n := p.ExportChanges(noon, false).Len(); n != 0 {
		t.Fatalf("second ExportChanges().Len() = %d, want 0", n)
	}
}

// If a refund empties an entry, that is replicated, even if Expire runs before the acknowledgment.
func TestReplicaDropsRefundedEntries(t *testing.T) {
	w := request(sliding(5, time.Minute), "k")
	for _, swept := range []bool{false, true} {
		p, q := openPartition(10), openPartition(10)
		out := allowed(t, p, noon, 5, w)
		q.Replace(prepare(t, q, noon, p.ExportAll(noon, false)))
		refund(t, p, noon, 5, out.Receipt, w)
		p.table.Expire(noon+second, 1)
		lost := p.ExportChanges(noon+second, false)
		if swept {
			p.table.Expire(noon+second, 1)
			if p.Len() != 0 {
				t.Fatalf("Len() = %d after the removal was exported, want 0", p.Len())
			}
		}
		p.MarkChangedAgain(lost)
		q.Apply(prepare(t, q, noon+2*second, p.ExportChanges(noon+2*second, false)))
		allowed(t, q, noon+2*second, 0, w)
		if q.Len() != 0 {
			t.Errorf("swept %v: the replica has %d entries, want 0", swept, q.Len())
		}
		p.table.Expire(noon+10*second, 1)
		if p.Len() != 0 || p.table.Stats().Entries != 0 {
			t.Errorf("swept %v: Len() = %d and Stats().Entries = %d, want 0", swept, p.Len(), p.table.Stats().Entries)
		}
	}
}

// Once another node is the holder, MarkChangedAgain does nothing: the changes are that holder's.
func TestMarkChangedAgainWhenClosed(t *testing.T) {
	p := openPartition(10)
	allowed(t, p, noon, 5, request(sliding(5, time.Minute), "k"))
	ls := p.ExportAll(noon, false)
	p.SetState(Closed, 1)
	seq := p.Seq()
	p.MarkChangedAgain(ls)
	if p.Seq() != seq {
		t.Errorf("Seq() went from %d to %d, want it unchanged", seq, p.Seq())
	}
}

// A token bucket refills its generations in turn, and the order changes when one is written. So the
// entries of all generations are exported together.
func TestTokenEntriesAreExportedTogether(t *testing.T) {
	p, q := openPartition(10), openPartition(10)
	w := request(withAlgorithm(sliding(30, time.Minute), bucket.TokenBucket, 60), "k")
	p.SetGeneration(GenerationName{Epoch: 2})
	allowed(t, p, noon, 20, w)
	s := openPartition(10)
	s.SetGeneration(GenerationName{Epoch: 1})
	allowed(t, s, noon, 20, w)
	p.Merge(prepare(t, p, noon+second, s.Snapshot(noon+second, false)))
	q.Replace(prepare(t, q, noon+11*second, p.ExportAll(noon+11*second, false))) // the own entry is refilled first
	allowed(t, p, noon+12*second, 1, w)                                          // now the other one is
	q.Apply(prepare(t, q, noon+12*second, p.ExportChanges(noon+12*second, false)))
	if a, b := take(t, q, noon+13*second, 0, w).Current, take(t, p, noon+13*second, 0, w).Current; a != b {
		t.Errorf("the replica counts %d, want the holder's %d", a, b)
	}
}

// An expired entry whose change is never exported is dropped soon, because there may never be
// another export.
func TestUnsentChangesExpire(t *testing.T) {
	p := openPartition(10)
	w := request(sliding(5, time.Minute), "k")
	p.ExportAll(noon, false)
	allowed(t, p, noon, 1, w)
	if n := p.table.Expire(noon+minute+second, 1); n != 0 {
		t.Fatal("Expire() dropped an entry with an unsent change, want it kept")
	}
	if n := p.table.Expire(noon+minute+keepChangedFor, 1); n != 1 {
		t.Fatal("Expire() kept the entry after keepChangedFor, want it dropped")
	}
}

// Every change reaches the replica, while others spend, refund and expire entries.
func TestConcurrentChangesReachTheReplica(t *testing.T) {
	p, q := openPartition(10000), openPartition(10000)
	p.SetGeneration(GenerationName{Epoch: 1})
	limits := []bucket.Limit{sliding(1<<30, time.Minute), withAlgorithm(sliding(1<<30, time.Hour), bucket.FixedWindow, 0), sliding(8, time.Minute)}
	q.Replace(prepare(t, q, noon, p.ExportAll(noon, false)))
	var takers sync.WaitGroup
	for g := range 3 {
		takers.Go(func() {
			r := rand.New(rand.NewPCG(uint64(g), 5))
			for range randomRuns(40000) {
				w := request(limits[r.IntN(len(limits))], strconv.Itoa(r.IntN(300)))
				var out bucket.Outcome
				p.Take(noon, []LimitRequest{w}, 1, &out)
				if r.IntN(5) == 0 && out.Allowed {
					p.Refund(noon, []LimitRequest{w}, 1, out.Receipt, &out)
				}
				if r.IntN(100) == 0 {
					p.table.Expire(noon, 1)
				}
			}
		})
	}
	done := make(chan struct{})
	go func() { takers.Wait(); close(done) }()
	r := rand.New(rand.NewPCG(9, 5))
	for running := true; running; {
		select {
		case <-done:
			running = false
		default:
		}
		p.Seq()
		ls := p.ExportChanges(noon, false)
		if running && r.IntN(3) == 0 {
			p.MarkChangedAgain(ls)
			continue
		}
		q.Apply(prepare(t, q, noon, ls))
	}
	for _, l := range limits {
		for k := range 300 {
			w := request(l, strconv.Itoa(k))
			if a, b := take(t, q, noon, 0, w).Current, take(t, p, noon, 0, w).Current; a != b {
				t.Fatalf("%v of key %d: the replica counts %d, want the holder's %d", l, k, a, b)
			}
		}
	}
	if q.Seq() != p.Seq() {
		t.Errorf("the replica's Seq() = %d, want the holder's %d", q.Seq(), p.Seq())
	}
}

func TestKeyRanges(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for range 200 {
		var m keyRanges
		var keys []uint64
		for range r.IntN(20) {
			k := r.Uint64()
			if r.IntN(10) == 0 {
				k = []uint64{0, 1<<64 - 1, 1 << 63, 1<<56 - 1}[r.IntN(4)]
			}
			keys = append(keys, k)
			m.set(k)
		}
		n, before := 0, uint64(0)
		m.each(func(first, last uint64) {
			if (n > 0 && first <= before) || last < first {
				t.Fatalf("range %x to %x follows %x, want ascending ranges", first, last, before)
			}
			before = last
			k := len(keys)
			keys = slices.DeleteFunc(keys, func(k uint64) bool { return first <= k && k <= last })
			if len(keys) == k {
				t.Fatalf("range %x to %x has no key, want at least one", first, last)
			}
			n++
		})
		if len(keys) > 0 {
			t.Fatalf("keys %x are in no range, want each in one", keys)
		}
	}
}

func TestASnapshotHasWhatStillCounts(t *testing.T) {
	p, tokens := openPartition(100), scoped(mustParse(t, "60/1m token_bucket"), "k")
	for epoch := range uint64(2) { // the two generations refill one after the other, in 40 s
		p.SetGeneration(GenerationName{epoch + 1, 1})
		allowed(t, p, noon, 20, tokens)
	}
	allowed(t, p, noon, 1, scoped(mustParse(t, "5/2s"), "k"))
	for age, want := range map[time.Duration]int{time.Second: 3, 30 * time.Second: 2, 40 * time.Second: 0} {
		export := p.Snapshot(noon, true)
		if export.DropExpired(age); export.Len() != want {
			t.Errorf("%d entries are left after %v, want %d", export.Len(), age, want)
		}
		if got := p.HasShortWindows(noon.Add(age)); got != (want == 3) {
			t.Errorf("HasShortWindows() = %v after %v", got, age)
		}
	}
}
