package table

import (
	"fmt"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// openTable returns a table whose partitions are all open.
func openTable(parts, maxEntries int) *Table {
	t := NewTable(Config{Partitions: parts, MaxEntries: maxEntries})
	for i := range parts {
		t.Partition(i).SetState(Open, 1)
	}
	return t
}

// takeOn spends on the partition that the limit request belongs to.
func takeOn(t testing.TB, tab *Table, now bucket.Instant, hits uint32, w LimitRequest) bucket.Outcome {
	t.Helper()
	return take(t, tab.Partition(w.ID.Partition(len(tab.partitions))), now, hits, w)
}

// A small table with many partitions finds an entry to drop in whichever partition it is.
func TestEvictionFindsAnEvictableLineAnywhere(t *testing.T) {
	tab := openTable(4093, 10)
	for i := range 500 {
		if out := takeOn(t, tab, noon+bucket.Instant(i), 1, request(sliding(5, time.Minute), strconv.Itoa(i))); !out.Allowed {
			t.Fatalf("key %d: %+v", i, out)
		}
	}
	if s := tab.Stats(); s.Entries != 10 || s.Evicted != 490 || s.Full != 0 {
		t.Fatalf("%+v", s)
	}
}

func TestEvictionNeverDropsADenyingLine(t *testing.T) {
	tab := openTable(17, 100)
	var blocked []LimitRequest
	for i := range 60 {
		w := request(sliding(1, time.Hour), "blocked "+strconv.Itoa(i))
		takeOn(t, tab, noon, 1, w) // the limit is used up: the entry denies from here on
		blocked = append(blocked, w)
	}
	for i := range 3000 {
		if out := takeOn(t, tab, noon+bucket.Instant(i), 1, request(sliding(2, time.Hour), "flood "+strconv.Itoa(i))); !out.Allowed {
			t.Fatalf("flood key %d: %+v", i, out)
		}
	}
	for i, w := range blocked {
		if out := takeOn(t, tab, noon+minute, 1, w); out.Allowed || out.Full {
			t.Fatalf("blocked key %d was let through", i)
		}
	}
	if s := tab.Stats(); s.Entries > 100 || s.Evicted != 2960 {
		t.Fatalf("%+v", s)
	}
}

// If every entry denies, a new key finds no capacity, and finds that out without looking at each entry
// again. When an entry stops denying or expires, there is capacity.
func TestFullOfDenyingLines(t *testing.T) {
	const parts, entries = 7, 700
	tab := openTable(parts, entries)
	key := func(i int) LimitRequest { return request(sliding(1, time.Hour), strconv.Itoa(i)) }
	for i := range entries {
		if out := takeOn(t, tab, noon+bucket.Instant(i)*second, 1, key(i)); !out.Allowed {
			t.Fatalf("%d: %+v", i, out)
		}
	}
	full := func(now bucket.Instant, i int) {
		t.Helper()
		if out := takeOn(t, tab, now, 1, key(i)); !out.Full || out.Allowed || out.By != -1 {
			t.Fatalf("%+v", out)
		}
	}
	now := noon + entries*second
	full(now, 1000)
	if !tab.nothingToEvict(noon+hour-1) || tab.nothingToEvict(noon+hour) {
		t.Fatalf("until %v there is nothing to drop, not until %v", tab.evict.hint.Load().until-noon, hour)
	}
	for i := range parts {
		if tab.partitions[i].nothingToEvictUntil == 0 {
			t.Fatalf("partition %d will be looked through again", i)
		}
	}
	full(now, 1001)

	// A refund: the entry no longer denies. In fact it is removed.
	w := request(sliding(5, time.Hour), "17")
	refund(t, tab.Partition(w.ID.Partition(parts)), now, 1, 0, w)
	if out := takeOn(t, tab, now, 1, key(1002)); !out.Allowed {
		t.Fatalf("no room after a refund: %+v", out)
	}
	full(now, 1003)

	// A raised limit: the entry allows hits again, so it may be dropped.
	if out := takeOn(t, tab, now, 1, request(sliding(5, time.Hour), "18")); !out.Allowed {
		t.Fatalf("%+v", out)
	}
	if out := takeOn(t, tab, now, 1, key(1004)); !out.Allowed {
		t.Fatalf("no room after a limit was raised: %+v", out)
	}
	full(now, 1005)

	// The first hit no longer counts.
	full(noon+hour-1, 1006)
	if out := takeOn(t, tab, noon+hour, 1, key(1007)); !out.Allowed {
		t.Fatalf("no room for a fresh line's place: %+v", out)
	}
}

// No check looks through a whole large table. If it finds nothing among some thousands of entries,
// the table counts as full. Later checks search further on, until one finds the entry that can be
// dropped.
func TestSearchForRoomIsBounded(t *testing.T) {
	const parts, entries = 8, 4 * evictElsewhereEntries
	tab := openTable(parts, entries)
	key := uint64(0)
	in := func(part uint64, l bucket.Limit) LimitRequest { // a limit request in this partition
		key++
		return LimitRequest{ID: ID{Key: key*0x9e3779b97f4a7c15&^(parts-1) | part, Entry: uint64(l.Window) << hashBits}, Limit: l}
	}
	for i := range uint64(entries - 1) {
		takeOn(t, tab, noon, 1, in(i%parts, sliding(1, time.Hour)))
	}
	takeOn(t, tab, noon, 1, in(parts-1, sliding(5, time.Hour)))
	for i := range 20 {
		out := takeOn(t, tab, noon+second, 1, in(0, sliding(1, time.Hour)))
		barren := 0
		for i := range tab.partitions {
			if tab.partitions[i].nothingToEvictUntil > 0 {
				barren++
			}
		}
		switch {
		case i == 0 && (!out.Full || barren == 0 || barren > parts/2):
			t.Fatalf("%d of %d partitions were looked through at once: %+v", barren, parts, out)
		case out.Allowed && i > 1:
			return
		}
	}
	t.Fatal("the place that there is was not found")
}

func TestLineThatExpiresFirstIsDropped(t *testing.T) {
	tab := openTable(1, 3)
	p := tab.Partition(0)
	short := request(sliding(5, time.Minute), "short")
	long := request(sliding(5, time.Hour), "long")
	denying := request(sliding(1, time.Second), "denying")
	allowed(t, p, noon, 1, short)
	allowed(t, p, noon, 1, long)
	allowed(t, p, noon, 1, denying)
	allowed(t, p, noon, 1, request(sliding(5, 24*time.Hour), "new"))
	for _, c := range []struct {
		w    LimitRequest
		left uint64
	}{{short, 0}, {long, 1}, {denying, 1}} {
		if out := take(t, p, noon, 0, c.w); out.Current != c.left {
			t.Errorf("%v: %d hits left, not %d", c.w.Limit, out.Current, c.left)
		}
	}
}

func TestAttemptsAreDroppedFirst(t *testing.T) {
	p := openTable(1, 2).Partition(0)
	w := request(sliding(1, time.Hour), "k")
	w.CountDenied = true
	allowed(t, p, noon, 1, w)
	denied(t, p, noon, 1, w)
	if p.Len() != 2 {
		t.Fatal("no line for attempts")
	}
	allowed(t, p, noon, 1, request(sliding(5, time.Minute), "other"))
	if out := denied(t, p, noon, 1, w); out.Current != 1 || p.Len() != 2 {
		t.Fatalf("%+v, %d lines", out, p.Len())
	}
}

// A check that needs several new entries gets all of them or none.
func TestSeveralLinesOrNone(t *testing.T) {
	p := openTable(1, 4).Partition(0)
	for _, k := range []string{"a", "b"} {
		allowed(t, p, noon, 1, request(sliding(1, time.Hour), k))
	}
	ws := []LimitRequest{request(sliding(5, time.Second), "k"), request(sliding(5, time.Minute), "k"), request(sliding(5, time.Hour), "k")}
	if out := take(t, p, noon, 1, ws...); !out.Full || p.Len() != 2 {
		t.Fatalf("%+v, %d lines", out, p.Len())
	}
	ws[2].Shadow = true // a shadow limit request never denies, so it does not fail if there is no capacity
	if out := allowed(t, p, noon, 1, ws...); out.Full || p.Len() != 4 {
		t.Fatalf("%+v, %d lines", out, p.Len())
	}
	if n := p.table.Stats().Entries; n != 4 {
		t.Fatalf("%d lines counted", n)
	}
}

func TestFrozenLinesStay(t *testing.T) {
	tab := openTable(2, 2)
	var w [2]LimitRequest
	for i := 0; w[0].ID == (ID{}) || w[1].ID == (ID{}); i++ {
		k := request(sliding(5, time.Minute), strconv.Itoa(i))
		w[k.ID.Partition(2)] = k
	}
	takeOn(t, tab, noon, 1, w[0])
	takeOn(t, tab, noon, 1, request(sliding(5, time.Minute), "x"))
	tab.Partition(0).SetState(Frozen, 2)
	tab.Partition(1).Clear()
	takeOn(t, tab, noon, 1, w[1])
	takeOn(t, tab, noon, 1, w[1])
	if tab.Partition(0).Len() == 0 {
		t.Fatal("a frozen line was dropped")
	}
}

func TestClear(t *testing.T) {
	p := openPartition(10)
	w := request(sliding(1, time.Minute), "k")
	allowed(t, p, noon, 1, w)
	if n := p.Clear(); n != 1 || p.Len() != 0 || p.table.Stats().Entries != 0 || p.table.Stats().Bytes != 0 {
		t.Fatalf("%d dropped; %+v", n, p.table.Stats())
	}
	allowed(t, p, noon, 1, w)
}

// If a refund finds nothing to give back, or COUNT was lowered below what is left, the entry still
// denies and must not be dropped.
func TestRefundOfNothingKeepsTheLineDenying(t *testing.T) {
	p := openPartition(3)
	w := request(sliding(2, time.Hour), "k")
	old := take(t, p, noon, 1, w).Receipt
	take(t, p, noon+hour, 1, w)
	take(t, p, noon+hour, 1, w) // full
	var out bucket.Outcome
	if err := p.Refund(noon+hour+1, []LimitRequest{w}, 1, old, &out); err != nil || out.Remaining != 0 {
		t.Fatalf("%+v %v", out, err)
	}
	for i := range 20 {
		take(t, p, noon+hour+2, 1, request(sliding(5, 24*time.Hour), strconv.Itoa(i)))
	}
	if out := take(t, p, noon+hour+3, 1, w); out.Allowed {
		t.Fatal("memory pressure reset a line that denied")
	}
}

// Checks that search all partitions read their hints while others change them.
func TestConcurrentSearchForRoom(t *testing.T) {
	const parts = 3
	tab := openTable(parts, 30)
	for i := range 30 {
		takeOn(t, tab, noon, 2, request(sliding(2, time.Hour), strconv.Itoa(i)))
	}
	var wg sync.WaitGroup
	for g := range 3 {
		wg.Go(func() {
			for i := range 2000 {
				var out bucket.Outcome
				w := request(sliding(2, time.Hour), strconv.Itoa(i%30))
				p := tab.Partition(w.ID.Partition(parts))
				if g > 0 {
					p.Refund(noon+1, []LimitRequest{w}, 1, 0, &out)
					p.Take(noon+1, []LimitRequest{w}, 1, &out)
					continue
				}
				w = request(sliding(1, time.Hour), "new "+strconv.Itoa(i))
				tab.Partition(w.ID.Partition(parts)).Take(noon+1, []LimitRequest{w}, 1, &out)
			}
		})
	}
	wg.Wait()
}

// EvictFor drops no entry that denies, and begins with the partitions that the caller prefers.
func TestMakeRoomForKeepsDenyingLines(t *testing.T) {
	const parts, max = 8, 800
	table := NewTable(Config{Partitions: parts, MaxEntries: max})
	now := bucket.Instant(time.Date(2026, 12, 17, 0, 0, 0, 0, time.UTC).UnixMicro())
	hasher := NewHasher(nil)
	limit, err := bucket.Parse("2/1h")
	if err != nil {
		t.Fatal(err)
	}
	want := func(key string) []LimitRequest {
		return []LimitRequest{{ID: hasher.Key([]byte(key)).ID(limit.Window, 1), Limit: limit}}
	}
	for i := range parts {
		table.Partition(i).SetState(Open, 1)
	}
	var o bucket.Outcome
	for i := range max {
		hits := uint32(1)
		if i%4 == 0 {
			hits = 2 // it denies from now on
		}
		if err := table.Partition(i%parts).Take(now, want(fmt.Sprint("key", i)), hits, &o); err != nil || !o.Allowed {
			t.Fatalf("line %d: %+v, %v", i, o, err)
		}
	}
	const wanted = 100
	dropped := table.Partition(0).EvictFor(now.Add(time.Second), wanted, func(p int) bool { return p == 7 })
	if free := max - int(table.Stats().Entries); free < wanted || dropped < wanted || dropped > wanted+10 {
		t.Errorf("%d lines were dropped, and %d are free; want %d", dropped, free, wanted)
	}
	for i := 0; i < max; i += 4 {
		if err := table.Partition(i%parts).Take(now.Add(time.Second), want(fmt.Sprint("key", i)), 1, &o); err != nil || o.Allowed {
			t.Fatalf("key %d denied, and is allowed again: %v", i, err)
		}
	}
	if dropped := table.Partition(0).EvictFor(now.Add(time.Second), max, func(int) bool { return false }); int(table.Stats().Entries) < max/4 {
		t.Errorf("%d lines were dropped, and %d are left", dropped, table.Stats().Entries)
	}
}

// A fixed window that came from another node ends a little after our boundary, because it was on
// its way. It is not kept for a further window.
func TestEndedWindowsMakeRoom(t *testing.T) {
	const keys = 10
	from, p := openPartition(keys), openPartition(keys)
	for i := range keys {
		allowed(t, from, noon, 1, request(withAlgorithm(sliding(1, time.Hour), bucket.FixedWindow, 0), strconv.Itoa(i)))
	}
	p.Replace(prepare(t, p, noon+second, from.ExportAll(noon, false)))
	w := request(sliding(1, time.Hour), "new")
	if out := take(t, p, noon+hour, 1, w); !out.Full {
		t.Errorf("a second before the windows end: %+v", out)
	}
	allowed(t, p, noon+hour+second, 1, w)
}
