package overrides

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

func TestTheCounterOfARemovedOverrideIsKnownAfterARestart(t *testing.T) {
	now, table, restarted := time.Now(), newTable(1), newTable(2)
	table.Put(now, Record{Kind: Override, Key: "k", Limits: []string{"5/1d"}})
	table.Put(now, Record{Kind: Override, Key: "k", Limits: []string{"9/1d"}})
	removal, _ := table.Put(now, Record{Kind: Override, Key: "k", Removed: true})
	restarted.store.Merge(now, replica.Raws(removal))
	if got := restarted.CounterKinds(); len(got) != 1 || got[0].String() != "9/1d" {
		t.Errorf("CounterKinds() = %v, want 9/1d", got)
	}
}
