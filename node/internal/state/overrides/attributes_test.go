package overrides

import (
	"fmt"
	"testing"
	"time"
)

func TestAttributesAreBlockedOnlyWhileABlockNamesThem(t *testing.T) {
	now := time.Now()
	table := newTable(1)
	for _, step := range []struct {
		record Record
		want   string
	}{
		{Record{Kind: Override, Key: "user=1", Limits: []string{"9/1m"}}, "map[]"},
		{Record{Kind: Block, Key: "account:7"}, "map[]"},
		{Record{Kind: Block, Key: "user=1"}, "map[user:[[user]]]"},
		{Record{Kind: Block, Key: "user=2"}, "map[user:[[user]]]"},
		{Record{Kind: Block, Key: `user="a,b=c",seller=7`, Expires: now.Add(time.Hour).UnixMilli()}, "map[user:[[user] [user seller]]]"},
		{Record{Kind: Block, Key: "user=1", Removed: true}, "map[user:[[user] [user seller]]]"},
		{Record{Kind: Block, Key: "user=2", Removed: true}, "map[user:[[user seller]]]"},
	} {
		if _, err := table.Put(now, step.record); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(table.BlockedAttributes()); got != step.want {
			t.Errorf("after %+v, BlockedAttributes() = %s, want %s", step.record, got, step.want)
		}
	}
	table.store.Prune(now.Add(2 * time.Hour))
	if got := table.BlockedAttributes(); len(got) > 0 {
		t.Errorf("after the last block has expired, BlockedAttributes() = %v, want none", got)
	}
}
