package overrides

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/caller"
)

func TestABlockOfAPlainValueAppliesToItsHash(t *testing.T) {
	now, hashKey := time.Now(), []byte("the cluster's hash key")
	table := newKeyedTable(1, hashKey)
	ofCluster, ofPrograms := caller.NewHasher(hashKey), caller.NewHasher(nil)
	expectBlocked := func(when, value string, want bool) {
		t.Helper()
		for _, hash := range []string{ofCluster.Of([]byte(value)), ofPrograms.Of([]byte(value))} {
			if got := table.Find([]byte("api_key="+hash)).BlockAt(now) != nil; got != want {
				t.Errorf("%s, %s is blocked as %s: %t, want %t", when, value, hash, got, want)
			}
		}
	}
	put := func(r Record) {
		t.Helper()
		if _, err := table.Put(now, r); err != nil {
			t.Fatal(err)
		}
	}

	put(Record{Kind: Block, Key: "api_key=live-1"})
	expectBlocked("after a block", "live-1", true)
	expectBlocked("after a block of another value", "live-2", false)
	put(Record{Kind: Block, Key: "api_key=live-1", Removed: true})
	expectBlocked("after its removal", "live-1", false)
}
