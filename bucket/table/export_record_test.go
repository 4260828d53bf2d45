package table

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// Windows that began with their first hits overlap, and are compacted into one that is longer than two
// of them. Its record has its beginning as it is.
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
func TestATicketThatIsDroppedDuringAnExportIsRemovedFromTheReplica(t *testing.T) {
	p, replica, w := openPartition(10), openPartition(10), scoped(sliding(5, time.Hour), "k")
	do(t, p, noon, Job{bucket.Reserve, jobNumber(1)}, 1, w)
	replica.Replace(prepare(t, replica, noon, p.ExportAll(noon, false)))
	do(t, p, noon+second+1, Job{bucket.Settle, jobNumber(1)}, 1, w)
	replica.Apply(prepare(t, replica, noon+second, p.ExportChanges(noon+second, false)))
	if got := replica.Reserved(noon+second, &w); got != 0 {
		t.Errorf("Reserved() on the replica = %d, want 0", got)
	}
}
