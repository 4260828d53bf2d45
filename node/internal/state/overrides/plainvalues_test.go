package overrides

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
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

// A limit in code sends its credentials in plain text while this holds, so only a wildcard that can match them counts.
func TestWhichWildcardsApplyToALimitInCode(t *testing.T) {
	api, rate := transport.Limit{Policy: transport.CodePolicy, Rule: "api"}, []string{"5/1m"}
	for name, c := range map[string]struct {
		record Record
		want   bool
	}{
		"a block":                      {Record{Kind: Block, Key: "key=corp-*", Group: true}, true},
		"an override for all rules":    {Record{Kind: Override, Key: "key=corp-*", Group: true, Limits: rate}, true},
		"an override for another rule": {Record{Kind: Override, Key: "key=corp-*", Group: true, Rule: "login", Limits: rate}, false},
		"a block of another attribute": {Record{Kind: Block, Key: "user=corp-*", Group: true}, false},
		"a block of one caller":        {Record{Kind: Block, Key: "key=corp-7"}, false},
	} {
		table := newTable(1)
		put(t, table, time.Now(), c.record)
		if got := table.HasWildcardInCode(&api); got != c.want {
			t.Errorf("HasWildcardInCode with %s = %t, want %t", name, got, c.want)
		}
	}
}
