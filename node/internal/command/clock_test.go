package command

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

func TestABlockEndsByTheClockOfTheCluster(t *testing.T) {
	w := newWorld(t, "name: api\nattributes: { user: { header: X-User } }\nkey: [user]\nrules: { all: { limits: 5/1h } }\n")
	records, clusterTime := w.records.State(), time.Now().Add(-time.Hour)
	block := overrides.Record{Kind: overrides.Block, Key: "user=7", Expires: clusterTime.Add(30 * time.Minute).UnixMilli()}
	if _, err := records.Overrides.Put(clusterTime, block); err != nil {
		t.Fatal(err)
	}
	records.Prune(records.Now())
	for _, c := range []struct {
		ahead     time.Duration
		isBlocked bool
	}{{0, false}, {time.Hour, true}, {20 * time.Minute, false}, {50 * time.Minute, true}} {
		records.SetClockAhead(c.ahead)
		_, shown := w.records.Find("user=7")
		if enforced := w.checker.Blocked([]byte("user=7")); enforced != c.isBlocked || (shown != nil) != c.isBlocked {
			t.Errorf("with the clock known to be %v ahead, the block is enforced: %v, and shown: %v; want %v", c.ahead, enforced, shown != nil, c.isBlocked)
		}
	}
}
