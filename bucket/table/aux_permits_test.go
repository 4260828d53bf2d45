package table

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Never more than 20 at once, and never fewer while callers ask, with random ends, renewals, and
// callers that die.
func TestPlaces(t *testing.T) {
	const most, lasts = 20, 30 * time.Second
	p, w := openPartition(100_000), scoped(concurrencyLimit(most, lasts), "k")
	r := rand.New(rand.NewPCG(1, 2))
	ends := map[bucket.JobID]bucket.Instant{}
	full := 0
	for i := range 100_000 {
		now := noon + bucket.Instant(i)*second/400
		for job, end := range ends {
			switch {
			case now >= end:
				delete(ends, job)
				if out := do(t, p, now, Job{bucket.Renew, job}, 0, w); out.Allowed {
					t.Fatalf("a place was renewed after its end: %+v", out)
				}
			case r.IntN(1000) == 0:
				do(t, p, now, Job{bucket.Renew, job}, 0, w)
				ends[job] = now.Add(lasts)
			case r.IntN(60) == 0:
				do(t, p, now, Job{bucket.Settle, job}, bucket.AsReserved, w)
				delete(ends, job)
			}
		}
		out := do(t, p, now, Job{bucket.Reserve, jobNumber(i)}, 1, w)
		if out.Allowed != (len(ends) < most) {
			t.Fatalf("allowed %v with %d that run: %+v", out.Allowed, len(ends), out)
		}
		if out.Allowed {
			ends[jobNumber(i)] = now.Add(lasts)
		} else if full++; out.Retry <= 0 || out.Retry > time.Second {
			t.Fatalf("a caller without a place is told to wait for %v", out.Retry)
		}
		if i%20 == 0 {
			p.ExportChanges(now, false) // a copy hears of the changes
		}
	}
	if full < 1000 {
		t.Errorf("only %d were denied", full)
	}
	if n := len(p.own.ofKey(permitKey(w.ID))); n > 1000 {
		t.Errorf("%d lines for %d places", n, most)
	}
}

// An operator who resets a key frees its places too, also those of a generation before a crash.
func TestResetFreesPlaces(t *testing.T) {
	p, w := openPartition(100), scoped(concurrencyLimit(3, time.Hour), "k")
	do(t, p, noon, Job{bucket.Reserve, 1}, 1, w)
	p.SetGeneration(GenerationName{Epoch: 1})
	do(t, p, noon, Job{bucket.Renew, 1}, 0, w)
	do(t, p, noon, Job{bucket.Reserve, 2}, 1, w)
	if out := refund(t, p, noon, 1, 0, w); out.Current != 1 {
		t.Errorf("%d places are taken after one was freed", out.Current)
	}
	if out := refund(t, p, noon, bucket.MaxHits, 0, w); out.Current != 0 || out.Remaining != 3 {
		t.Errorf("after a reset: %+v", out)
	}
}

// A reservation that comes after its settlement gets no place, also if the settlement found nothing
// to settle, and after marks were compacted.
func TestALateReservationGetsNoPlace(t *testing.T) {
	w := scoped(concurrencyLimit(1, time.Hour), "k")
	for _, reserved := range []bool{false, true} {
		p := openPartition(100)
		for i := range uint64(5) {
			p.SetGeneration(GenerationName{Epoch: i + 1})
			if reserved {
				p.dropAux(noon, jobRecordID(1))
				do(t, p, noon, Job{bucket.Reserve, 1}, 1, w)
			}
			do(t, p, noon, Job{bucket.Settle, 1}, 0, w)
		}
		if out := do(t, p, noon, Job{bucket.Reserve, 1}, 1, w); out.Allowed || out.Settled != reserved {
			t.Errorf("reserved before %v: %+v", reserved, out)
		}
		if out := do(t, p, noon, Job{bucket.Reserve, 2}, 1, w); !out.Allowed {
			t.Errorf("reserved before %v: another job: %+v", reserved, out)
		}
	}
	a, b := entry{id: jobRecordID(1)}, entry{id: jobRecordID(1)}
	for _, l := range []*entry{&a, &b} {
		l.clear(fixed)
		l.data[fixedHits], l.data[fixedEnds] = jobSettled, uint64(noon+minute)
	}
	a.compactFixed(&b)
	if a.data[fixedHits] < jobSettled {
		t.Errorf("two settled marks in one say %x", a.data[fixedHits])
	}
}

// A job that has a place can keep it while the table has no capacity for a new entry.
func TestRenewInAFullTable(t *testing.T) {
	p, w := openPartition(2), scoped(concurrencyLimit(1, time.Hour), "k")
	do(t, p, noon, Job{bucket.Reserve, 1}, 1, w)
	allowed(t, p, noon, 1, request(sliding(1, time.Hour), "full")) // in place of the mark
	if out := do(t, p, noon+second, Job{bucket.Renew, 1}, 0, w); !out.Allowed || out.Full || out.Reset != time.Hour {
		t.Errorf("%+v", out)
	}
}

// A shadow of a limit on what runs at once neither denies nor hides what the other limits count.
func TestShadowPlaces(t *testing.T) {
	p := openPartition(100)
	shadow := scoped(concurrencyLimit(1, time.Hour), "k")
	hits := scoped(sliding(100, time.Minute), "k")
	shadow.Shadow = true
	for i := range 3 {
		out := do(t, p, noon, Job{bucket.Reserve, jobNumber(i)}, 5, shadow, hits)
		if !out.Allowed || out.Repeat || out.Current != uint64(5*i+5) || out.Shadowed != uint64(min(i, 1)) {
			t.Errorf("job %d: %+v", i, out)
		}
	}
	if out := do(t, p, noon, Job{bucket.Reserve, jobNumber(0)}, 5, shadow, hits); !out.Repeat || out.Current != 15 {
		t.Errorf("a repeated check: %+v", out)
	}
}
