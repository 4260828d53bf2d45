package snapshot

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// HasEntries reports whether a snapshot with its journal has an entry that has not expired. It changes no file.
func HasEntries(path string, now time.Time) bool {
	h, err := ReadHeader(path, now)
	if err != nil {
		return false
	}
	scratch := table.NewTable(table.Config{Partitions: 1}).Partition(0)
	defer scratch.Clear()
	_, _ = readWithJournal(path, h.Cluster, now, func(p *Partition, age time.Duration) error { // what is intact counts
		if scratch.Len() > 0 {
			return nil
		}
		return restore(scratch, p, bucket.Instant(now.UnixMicro()), age, (*table.Partition).Replace)
	})
	return scratch.Len() > 0
}
