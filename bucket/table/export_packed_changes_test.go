package table

import (
	"errors"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// For any input, Packed.Apply stores no entry that Prepare would reject, and changes nothing if it
// rejects the input.
func TestBadChangesAreRejectedAsAWhole(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 9))
	s := newSource(5, GenerationName{Epoch: 7, StartID: 1 << 60})
	q := openPartition(1000)
	q.SetState(Closed, 0)
	q.Replace(prepare(t, q, s.now, s.p.ExportAll(s.now, false)))
	s.spend(60)
	var good, bad Packed
	good.Reset(s.now)
	seq := good.AddChanges(s.p)
	if good.Len() < 4 {
		t.Fatalf("the fixture has %d entries, want at least 4", good.Len())
	}
	stored, refused := 0, 0
	for range randomRuns(20_000) {
		b := append([]byte(nil), good.Bytes(0)...)
		for range 1 + r.IntN(3) {
			b[r.IntN(len(b))] ^= 1 << r.IntN(8)
		}
		if r.IntN(10) == 0 {
			b = b[:r.IntN(len(b))]
		}
		if r.IntN(10) == 0 {
			b = append(b, b[len(b)/2:]...)
		}
		at := s.now
		if r.IntN(10) == 0 {
			at = bucket.Instant(r.Uint64())
		}
		bad.Reset(at)
		bad.AddBytes(b)
		var ls Export
		err := bad.ReadInto(&ls, 0)
		if err == nil {
			pr, badRecord := q.Prepare(s.now, &ls)
			pr.Discard()
			err = badRecord
		} else if !errors.Is(err, ErrBadExport) || ls.Len() > 0 {
			t.Fatalf("ReadInto() = %v with %d entries, want ErrBadExport and none", err, ls.Len())
		}
		to := openPartition(1000)
		to.SetState(Closed, 0)
		to.Replace(prepare(t, to, s.now, q.Snapshot(s.now, false)))
		before := dump(to)
		if bad.Apply(0, to, seq, s.now) {
			stored++
			if err != nil {
				t.Fatalf("Apply() stored changes that the general path rejects: %v", err)
			}
		} else if refused++; dump(to) != before {
			t.Fatal("Apply() rejected the changes but modified the replica")
		}
	}
	if stored == 0 || refused == 0 {
		t.Errorf("%d were stored and %d rejected, want some of each", stored, refused)
	}
}

// Where changes of a partition do not fit, none of them is stored.
func TestChangesWithoutCapacity(t *testing.T) {
	p, to := openPartition(10), openPartition(3)
	p.SetGeneration(GenerationName{Epoch: 1})
	allowed(t, p, noon, 1, request(sliding(20, time.Minute), "a"))
	to.SetState(Closed, 0)
	to.Replace(prepare(t, to, noon, p.ExportAll(noon, false)))
	for _, k := range []string{"a", "b", "c", "d"} {
		allowed(t, p, noon, 1, request(sliding(20, time.Minute), k))
	}
	var x Packed
	x.Reset(noon)
	seq, before := x.AddChanges(p), dump(to)
	if x.Apply(0, to, seq, noon) || dump(to) != before || to.table.Stats().Entries != 1 {
		t.Errorf("Apply() without capacity left %d entries:\n%s\nwant it rejected and\n%s", to.table.Stats().Entries, dump(to), before)
	}
	to.table.SetMaxEntries(4)
	if !x.Apply(0, to, seq, noon) || to.Len() != 4 || to.table.Stats().Entries != 4 {
		t.Errorf("Apply() with capacity: Len() = %d and Stats().Entries = %d, want 4", to.Len(), to.table.Stats().Entries)
	}
	if x.Apply(0, to, seq, noon) {
		t.Error("Apply() accepted the same changes twice, want false")
	}
}

// No input may cause a panic. The resulting entries can be spent on and exported.
func FuzzChanges(f *testing.F) {
	s := newSource(5, GenerationName{Epoch: 7, StartID: 1 << 60})
	s.spend(20)
	base := s.p.ExportAll(s.now, false)
	for range 3 {
		s.spend(20)
		var x Packed
		x.Reset(s.now)
		x.AddChanges(s.p)
		f.Add(x.Bytes(0), int64(s.now), int64(s.now+1000))
	}
	f.Fuzz(func(t *testing.T, b []byte, at, now int64) {
		var x Packed
		x.Reset(bucket.Instant(at))
		x.AddBytes(b)
		var ls Export
		if err := x.ReadInto(&ls, 0); err != nil {
			return
		}
		p := openPartition(1000)
		p.Replace(prepare(t, p, bucket.Instant(now), base))
		if !x.Apply(0, p, ls.Seq, bucket.Instant(now)) {
			return
		}
		for _, w := range lawRequests {
			take(t, p, bucket.Instant(now), 1, w)
		}
		x.Reset(bucket.Instant(now))
		x.AddChanges(p)
		if err := x.ReadInto(&ls, 0); err != nil {
			t.Fatalf("its own changes cannot be read: %v", err)
		}
		for _, again := range []*Export{&ls, p.ExportAll(bucket.Instant(now), false)} {
			q := openPartition(1000)
			if pr, err := q.Prepare(bucket.Instant(now), again); err != nil {
				t.Fatalf("its own export is refused: %v", err)
			} else {
				pr.Discard()
			}
		}
	})
}
