package table

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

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
			if maxOffset := 2 * r.ID.Window().Micros(); r.Kind() == counter.Fixed && (bucket.Instant(d) < -maxOffset || bucket.Instant(d) > maxOffset) {
				t.Errorf("record %+v has a duration above two windows, which the previous release rejects", r)
			}
		}
	}
}
