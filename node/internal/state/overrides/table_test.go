package overrides

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/state/replica/replicatest"
)

var noon = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

func newTable(node uint64) *Table { return newKeyedTable(node, nil) }

func newKeyedTable(node uint64, hashKey []byte) *Table {
	store := replica.New(replica.Config{Node: node})
	t := NewTable(store, hashKey)
	store.Register(t.Kinds()...)
	return t
}

// put stores an operator's change in a table.
func put(t testing.TB, at *Table, now time.Time, r Record) json.RawMessage {
	t.Helper()
	entries, err := at.Put(now, r)
	if err != nil {
		t.Fatal(err)
	}
	return entries[0].Raw()
}

// fill gives a table blocks of the keys 0, 1 and so on.
func fill(t testing.TB, x *Table, records int) {
	t.Helper()
	raws := make([]json.RawMessage, records)
	for i := range raws {
		raws[i] = fmt.Appendf(nil, `{"kind":"block","key":"%d","stamp":1,"node":1}`, i)
	}
	if accepted, err := x.store.Merge(noon, raws); err != nil || len(accepted) != records {
		t.Fatalf("Merge() = %d records, %v; want all accepted", len(accepted), err)
	}
}

func TestFind(t *testing.T) {
	x := newTable(1)
	if x.Find([]byte("user=42")) != nil {
		t.Error("an empty table has a record")
	}
	put(t, x, noon, Record{Kind: Override, Key: "user=42", Limits: []string{"10/1m"}})
	put(t, x, noon, Record{Kind: Override, Key: "user=42", Policy: "api", Rule: "search", Limits: []string{"20/1m", "100/1h"}})
	put(t, x, noon, Record{Kind: Override, Key: "user=42", Policy: "api", Limits: []string{"30/1m"}})
	put(t, x, noon, Record{Kind: Block, Key: "user=42", Expires: noon.Add(time.Minute).UnixMilli()})
	match := x.Find([]byte("user=42"))
	if match == nil || match.Block == nil || len(match.Overrides) != 3 || match.Overrides[0].Rule != "search" || match.Overrides[1].Policy != "api" || len(match.Overrides[0].Limits) != 2 {
		t.Fatalf("Find() = %+v; want a block and three overrides, the most specific first", match)
	}
	if !match.Block.IsActive(noon) || match.Block.IsActive(noon.Add(time.Minute)) {
		t.Error("a block does not end at its time")
	}
	put(t, x, noon, Record{Kind: Block, Key: "user=42", Removed: true})
	if match := x.Find([]byte("user=42")); match.Block != nil || len(match.Overrides) != 3 {
		t.Errorf("after the block was removed: %+v; want the three overrides and no block", match)
	}
}

func TestPutRefuses(t *testing.T) {
	x := newTable(1)
	for _, r := range []Record{
		{Kind: "other", Key: "k"},
		{Kind: Block},
		{Kind: Block, Key: strings.Repeat("k", 600)},
		{Kind: Block, Key: "k", Limits: []string{"1/1m"}},
		{Kind: Override, Key: "k"},
		{Kind: Override, Key: "k", Limits: []string{"1/fortnight"}},
		{Kind: Override, Key: "k", Limits: []string{"20 concurrent max=5m", "5 concurrent"}},
		{Kind: Override, Key: "k", Limits: []string{"unlimited"}, Extent: Extent{KeepOthers: true}},
		{Kind: Shadow, Key: ShadowKey}, // it has no end
		{Kind: Block, Key: "k", Reason: strings.Repeat("r", 300)},
		{Kind: Block, Key: "k", Removed: true}, // there is none
	} {
		if _, err := x.Put(noon, r); err == nil {
			t.Errorf("Put(%+v) succeeded; want an error", r)
		}
	}
	fill(t, x, MaxRecords)
	if _, err := x.Put(noon, Record{Kind: Block, Key: "one more"}); !errors.Is(err, ErrFull) {
		t.Errorf("Put() into a full table = %v; want ErrFull", err)
	}
	put(t, x, noon, Record{Kind: Block, Key: "7", Removed: true})
	if _, err := x.Put(noon, Record{Kind: Block, Key: "7", Removed: true}); !errors.Is(err, replica.ErrNone) {
		t.Errorf("second removal = %v; want ErrNone", err)
	}
	put(t, x, noon, Record{Kind: Block, Key: "in its place"})
	if _, err := x.Put(noon, Record{Kind: Block, Key: "7"}); !errors.Is(err, ErrFull) {
		t.Errorf("Put() of a removed key into a full table = %v; want ErrFull", err)
	}
	// A full table reaches another member in messages that fit.
	y := newTable(2)
	for i := 0; ; i++ {
		if _, differed := replicatest.Sync(t, noon, y.store, x.store); !differed {
			break
		}
		if i > 100 {
			t.Fatal("tables stay different")
		}
	}
	if y.Find([]byte("8")) == nil || y.Find([]byte("7")) != nil {
		t.Error("the synced table differs; want key 8 blocked and key 7 not")
	}
}

func BenchmarkFind(b *testing.B) {
	key := []byte("123456")
	for _, records := range []int{0, 10_000} {
		x := newTable(1)
		fill(b, x, records)
		b.Run(fmt.Sprint(records), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				x.Find(key)
			}
		})
	}
}

// BenchmarkFindAddress measures Find for an address with no address records, with one block, and
// with networks.
func BenchmarkFindAddress(b *testing.B) {
	key := []byte("ip=198.51.100.9")
	for _, keys := range [][]string{{"user=42"}, {"ip=192.0.2.1"}, {"ip=192.0.2.0/24", "ip=10.0.0.0/8"}} {
		x := newTable(1)
		for _, k := range keys {
			put(b, x, noon, Record{Kind: Block, Key: k, Group: true})
		}
		b.Run(keys[0], func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				x.Find(key)
			}
		})
	}
}
