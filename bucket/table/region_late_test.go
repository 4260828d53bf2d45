package table

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// A counter has spent 2 hits at noon. A charge then arrives for hits from 64 s before.
func TestALateChargeExpiresWithItsHitsOnHolderAndReplica(t *testing.T) {
	for _, c := range []struct {
		limit            string
		hits             int64
		atOnce, after70s uint64
	}{
		{"10/128s", 3, 5, 2},
		{"10/128s", 30, 32, 2},
		{"200/128s", 30, 32, 2},
		{"200/128s first_hit_window", 30, 32, 0},
		{"128/128s token_bucket", 30, 2, 0},
		{"128/128s token_bucket", 100, 39, 0},
	} {
		p, replica, req := openPartition(100), openPartition(100), scoped(mustParse(t, c.limit), "k")
		allowed(t, p, noon, 2, req)
		replica.Replace(prepare(t, replica, noon, p.ExportAll(noon, false)))
		do(t, p, noon, Job{LateInSeries(&req.Limit, 64*time.Second), JobInSeries(1, 1)}, c.hits, req)
		replica.Apply(prepare(t, replica, noon, p.ExportChanges(noon, false)))
		for name, q := range map[string]*Partition{"holder": p, "replica": replica} {
			for at, want := range map[bucket.Instant]uint64{noon: c.atOnce, noon + 70*second: c.after70s} {
				if got := take(t, q, at, 0, req).Current; got != want {
					t.Errorf("%s, %d late hits: the %s counts %d after %v, want %d", c.limit, c.hits, name, got, at.Sub(noon), want)
				}
			}
		}
	}
}

func TestALateChargeOfAFirstHitWindowThatHasEndedHereIsDropped(t *testing.T) {
	p, req := openPartition(100), scoped(mustParse(t, "200/12800ms first_hit_window"), "k")
	allowed(t, p, noon, 2, req)
	if out := do(t, p, noon, Job{LateInSeries(&req.Limit, 13*time.Second), JobInSeries(1, 1)}, 30, req); out.Current != 2 {
		t.Errorf("Current = %d, want 2", out.Current)
	}
}

func TestALateChargeAddsToOtherGenerations(t *testing.T) {
	p, req := openPartition(100), scoped(mustParse(t, "200/128s first_hit_window"), "k")
	allowed(t, p, noon, 2, req)
	p.SetGeneration(GenerationName{Epoch: 2})
	if out := do(t, p, noon+minute, Job{LateInSeries(&req.Limit, 10*time.Second), JobInSeries(1, 1)}, 30, req); out.Current != 32 {
		t.Errorf("Current = %d, want 32", out.Current)
	}
	if got := take(t, p, noon+128*second, 0, req).Current; got != 0 {
		t.Errorf("%d hits count after the window of the first generation, want 0", got)
	}
}
