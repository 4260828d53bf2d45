package table

import (
	"strconv"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
)

func TestExpire(t *testing.T) {
	tab := openTable(3, 10000)
	for i := range 3000 {
		takeOn(t, tab, noon, 1, request(sliding(5, time.Duration(1+i%10)*time.Minute), strconv.Itoa(i)))
	}
	full := tab.Stats().Bytes
	if n := tab.Expire(noon+minute-1, 3); n != 0 {
		t.Fatalf("Expire() before the first expiry = %d, want 0", n)
	}
	n := 0
	for range 3 {
		n += tab.Expire(noon+5*minute, 1)
	}
	if s := tab.Stats(); n != 1500 || s.Entries != 1500 || s.Expired != 1500 {
		t.Fatalf("Expire() = %d, Stats() = %+v; want 1500 expired and 1500 left", n, s)
	}
	tab.Expire(noon+9*minute, 3)
	if s := tab.Stats(); s.Entries != 300 || s.Bytes > full/4 {
		t.Fatalf("Stats() = %+v, want 300 entries in at most a quarter of %d bytes", s, full)
	}
	tab.Expire(noon+hour, 3)
	if s := tab.Stats(); s.Entries != 0 || s.Bytes != 0 {
		t.Fatalf("Stats() = %+v, want an empty table", s)
	}
}

// A token bucket's entry that would be expired by itself stays while the bucket still refills
// another generation, even if Expire moves the entry.
func TestExpireKeepsTokenEntriesThatWait(t *testing.T) {
	const keys = 200
	p := openPartition(10 * keys)
	tokens := withAlgorithm(sliding(60, time.Minute), bucket.TokenBucket, 60)
	for i := range keys {
		allowed(t, p, noon, 30, request(tokens, strconv.Itoa(i))) // refilled after 30 s
		allowed(t, p, noon, 1, request(sliding(5, 10*time.Second), strconv.Itoa(i)))
	}
	p.SetGeneration(GenerationName{Epoch: 2})
	for i := range keys {
		allowed(t, p, noon+second, 30, request(tokens, strconv.Itoa(i))) // refilled after the first: after 60 s
		allowed(t, p, noon+second, 1, request(sliding(5, 10*time.Second), strconv.Itoa(i)))
	}
	p.table.Expire(noon+45*second, 1)
	if n := p.Len(); n != 2*keys {
		t.Fatalf("Len() = %d, want the %d token entries that still refill", n, 2*keys)
	}
	for i := range keys {
		denied(t, p, noon+45*second, 46, request(tokens, strconv.Itoa(i)))
	}
	p.table.Expire(noon+60*second, 1)
	if p.Len() != 0 {
		t.Fatalf("Len() = %d, want 0", p.Len())
	}
}

// If the table may have fewer entries than before, Trim drops some of every partition, but none that
// denies, and frees their memory.
func TestTrimKeepsDenyingEntries(t *testing.T) {
	const parts, entries, maxEntries = 8, 8000, 3000
	tab := openTable(parts, entries)
	var denied []LimitRequest
	for i := range entries {
		limit := sliding(2, time.Hour)
		if i%4 == 0 {
			limit = sliding(1, time.Hour)
		}
		w := request(limit, strconv.Itoa(i))
		takeOn(t, tab, noon, 1, w)
		if i%4 == 0 {
			denied = append(denied, w)
		}
	}
	if n := tab.Trim(noon, parts); n != 0 {
		t.Fatalf("Trim() below the maximum = %d, want 0", n)
	}
	before := tab.Stats()
	tab.SetMaxEntries(maxEntries)
	for range 20 {
		tab.Trim(noon, parts)
	}
	after := tab.Stats()
	if after.Entries > maxEntries || after.Entries < maxEntries-parts*2 {
		t.Errorf("%d entries are left, want just under %d", after.Entries, maxEntries)
	}
	if after.Bytes*2 > before.Bytes {
		t.Errorf("memory went from %d to %d bytes, want at most half", before.Bytes, after.Bytes)
	}
	for _, w := range denied {
		if takeOn(t, tab, noon, 1, w).Allowed {
			t.Fatal("a key that denied is allowed again")
		}
	}
	tab.SetMaxEntries(len(denied) / 2)
	for range 20 {
		tab.Trim(noon, parts)
	}
	if n := tab.Stats().Entries; n != int64(len(denied)) {
		t.Errorf("%d entries are left, want the %d denying ones", n, len(denied))
	}
}

func TestNewKeysAreCountedWhileTheTableShrinks(t *testing.T) {
	const entries = 2000
	tab := openTable(8, entries)
	for i := range entries {
		takeOn(t, tab, noon, 1, request(sliding(2, time.Hour), strconv.Itoa(i)))
	}
	tab.SetMaxEntries(entries / 2)
	out := takeOn(t, tab, noon, 1, request(sliding(2, time.Hour), "new"))
	if got := tab.Stats().Entries; !out.Allowed || got >= entries {
		t.Errorf("Take of a new key = %+v with %d entries, want it allowed with fewer than %d", out, got, entries)
	}
}
