package table

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket/table/internal/counter"
)

func TestEntryTableAgainstMap(t *testing.T) {
	for seed := range uint64(randomRuns(200)) {
		r := rand.New(rand.NewPCG(seed, 2))
		var ls entryTable
		model := map[ID]bool{}
		spread, several := uint64(1)<<(r.IntN(8)*9), uint64(8)
		if r.IntN(4) == 0 {
			several = 300 // long runs
		}
		for range 400 * (1 + r.IntN(5)/4*9) {
			id := ID{Key: r.Uint64N(spread) * (1<<63/spread | 1), Entry: r.Uint64N(several)}
			switch {
			case ls.find(id, counter.SlidingFamily) != nil != model[id]:
				t.Fatalf("seed %d: find(%v) found = %v, want the opposite", seed, id, !model[id])
			case !model[id] && r.IntN(3) > 0:
				ls.grow(1)
				ls.insert(id, counter.Exact)
				model[id] = true
			case model[id] && r.IntN(2) == 0:
				ls.removeEntry(ls.find(id, counter.SlidingFamily))
				delete(model, id)
			case r.IntN(50) == 0:
				cut := r.Uint64N(8)
				ls.removeIf(func(l *entry) bool { return l.ID.Entry == cut })
				for id := range model {
					if id.Entry == cut {
						delete(model, id)
					}
				}
			case r.IntN(50) == 0:
				ls.rehash(uint64(ls.count+1), 2)
			}
			if err := ls.check(len(model)); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
		}
	}
}

// check returns an error unless all entries are sorted, at or behind their homes, and without gaps in
// between.
func (t *entryTable) check(n int) error {
	if t.count != n {
		return fmt.Errorf("%d entries, want %d", t.count, n)
	}
	var last ID
	gap := -1
	for i := range t.size() {
		l := t.at(i)
		if l.IsEmpty() {
			gap = i
			continue
		}
		n--
		if home := t.home(l.ID.Key); home > i || home <= gap {
			return fmt.Errorf("entry %v lies at %d; its home is %d, the last gap %d", l.ID, i, home, gap)
		}
		if l.ID.Key < last.Key || (l.ID.Key == last.Key && l.ID.Entry < last.Entry) {
			return fmt.Errorf("entry %v lies behind %v", l.ID, last)
		}
		last = l.ID
	}
	if n != 0 || (t.size() > 0 && gap != t.size()-1) {
		return fmt.Errorf("%d entries are missing; the last gap is at %d of %d", n, gap, t.size())
	}
	return nil
}

func TestMemoryPerEntry(t *testing.T) {
	p := openPartition(1 << 20)
	var sum float64
	n := 0
	for i := range 20000 {
		p.own.grow(1)
		p.own.insert(ID{Key: rand.Uint64(), Entry: 1}, counter.Exact)
		if i >= 2000 {
			sum += float64(p.own.bytes()) / float64(p.own.count)
			n++
		}
	}
	if b := sum / float64(n); b > 83 {
		t.Fatalf("%.1f bytes per entry, want at most 83", b)
	}
}

// A caller can name any number of windows for one key. That must not slow down other keys.
func TestEntriesOfOneKeyAreBounded(t *testing.T) {
	p := openPartition(1 << 20)
	for i := range maxKeyEntries {
		allowed(t, p, noon, 1, request(sliding(5, time.Hour+time.Duration(i)*time.Millisecond), "k"))
	}
	if out := take(t, p, noon, 1, request(sliding(5, time.Minute), "k")); !out.Full {
		t.Fatalf("Take() beyond maxKeyEntries = %+v, want Full", out)
	}
	allowed(t, p, noon, 1, request(sliding(5, time.Minute), "other"))
	if n := p.table.Stats().Entries; n != maxKeyEntries+1 {
		t.Fatalf("Stats().Entries = %d, want maxKeyEntries+1", n)
	}
}
