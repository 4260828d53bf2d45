package table

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// With any clock skew, imported slots count as on the holder, and expire at most a fraction of a
// slot later.
func TestSlotsSurviveExport(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 7))
	for range randomRuns(40_000) {
		l, sent, ahead := randomSlots(r)
		record := l.record(sent)
		here, ok := record.entry(sent + ahead)
		if !ok {
			t.Fatalf("Record.entry() rejected %+v, want it accepted", record)
		}
		checkTransferred(t, &l, &here, sent, ahead)
	}
}

// randomSlots returns an entry with slots, the time of its export, and how far the other node's
// clock is ahead.
func randomSlots(r *rand.Rand) (l entry, sent, ahead bucket.Instant) {
	l = entry{id: ID{Key: 1, Entry: uint64(r.Int64N(int64(time.Hour/time.Millisecond))+int64(bucket.MinWindow)) << hashBits}, header: uint64(slots1) + r.Uint64N(3)}
	l.setParam(r.Uint64N(paramMask + 1))
	g, last := l.layout(), noon+bucket.Instant(r.Int64N(int64(24*hour)))
	if r.IntN(2) == 0 {
		last = g.Start(g.Slot(last)) + bucket.Instant(r.IntN(3)) // the last hit came right after its slot began
	}
	l.setExpiry(last + l.span())
	for s := g.Slot(last) - g.SlotCount() + 1; s <= g.Slot(last); s++ {
		g.SetHits(&l.data, s, r.Uint64N(3))
	}
	return l, last + bucket.Instant(r.Int64N(int64(l.span()))), bucket.Instant(r.Int64N(int64(48*hour))) - 24*hour
}

// checkTransferred compares what counts of an entry at its holder and on a node whose clock is ahead.
func checkTransferred(t *testing.T, l, here *entry, sent, ahead bucket.Instant) {
	t.Helper()
	width, last := bucket.Instant(l.layout().Width), l.expiry()-l.span()
	late := 3*width/256 + 2
	for at := sent; at < l.expiry(); at += width/3 + 1 {
		got := here.used(at+ahead, 0)
		want := l.used(at, 0)
		before := l.used(max(at-late, last), 0)
		if got < want || got > before {
			t.Fatalf("kind %d, span %d, %d after the last hit, %d ahead: %d hits count, want %d to %d", l.kind(), l.span(), at-last, ahead, got, want, before)
		}
	}
}

// Windows that began with their first hits overlap, and are compacted into one that is longer than two
// of them. Earlier releases have stored its beginning as it is.
func TestStoredWindowThatBeganLongAgo(t *testing.T) {
	p, w := openPartition(10), request(withAlgorithm(sliding(5, time.Hour), bucket.FirstHitWindow, 0), "k")
	allowed(t, p, noon, 5, w)
	ls := p.ExportAll(noon, false)
	ls.Generations[0].Records[0].Data[2] = uint64(2*hour + minute)
	p.Replace(prepare(t, p, noon, ls))
	if out := denied(t, p, noon, 1, w); out.Retry != time.Hour {
		t.Errorf("Take() = %+v, want Retry 1h", out)
	}
}

// An export reads the clock before it locks. A settlement may come between, and drop a ticket at a
// later instant.
func TestRecordOfADroppedTicketFitsTheReleaseBefore(t *testing.T) {
	p, w := openPartition(10), scoped(sliding(5, time.Hour), "k")
	do(t, p, noon, Job{bucket.Reserve, jobNumber(1)}, 1, w)
	p.ExportAll(noon, false)
	do(t, p, noon+second+1, Job{bucket.Settle, jobNumber(1)}, 1, w)
	for _, r := range p.ExportChanges(noon+second, false).Generations[0].Records {
		for _, d := range r.Data[1:3] {
			if maxOffset := 2 * r.ID.Window().Micros(); r.kind() == fixed && (bucket.Instant(d) < -maxOffset || bucket.Instant(d) > maxOffset) {
				t.Errorf("record %+v has a duration above two windows, which the previous release rejects", r)
			}
		}
	}
}
