package overrides

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

func TestRemovedRecordsDoNotCrowdOutLiveOnes(t *testing.T) {
	const budget = 3 << 20
	now := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
	table, peer := newTable(1), newTable(2)
	table.SetBudget(func(bytes int64) error {
		if table.store.Bytes()+bytes > budget {
			return errors.New("not enough memory")
		}
		return nil
	}, func() int64 { return budget - table.store.Bytes() })
	put := func(r Record) {
		t.Helper()
		entries, err := table.Put(now, r)
		if err != nil {
			t.Fatalf("Put(%s) = %v", r.Key, err)
		}
		_, _ = peer.store.Merge(now, replica.Raws(entries))
	}
	put(Record{Kind: Block, Key: "user=stays"})
	const cycles = 10_000
	for i := range cycles {
		put(Record{Kind: Block, Key: fmt.Sprint("user=", i)})
		put(Record{Kind: Block, Key: fmt.Sprint("user=", i), Removed: true})
	}
	if table.store.Bytes() > budget*6/10 || table.store.Get(replica.Header{Kind: Block, Key: "user=stays"}) == nil || table.store.Get(replica.Header{Kind: Block, Key: fmt.Sprint("user=", cycles-1)}) == nil {
		t.Errorf("the table has %d bytes, want about half of %d at most, with the live block and the newest removal", table.store.Bytes(), budget)
	}
	_, _ = table.store.Merge(now, replica.Raws(peer.store.Entries()))
	_, _ = peer.store.Merge(now, replica.Raws(table.store.Entries()))
	if table.store.Checksum() != peer.store.Checksum() || table.store.Bytes() > budget*6/10 {
		t.Errorf("after a sync the tables have %d and %d records, want the same few", len(table.store.Entries()), len(peer.store.Entries()))
	}
}
