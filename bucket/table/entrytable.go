package table

import (
	"math/bits"
	"sort"

	"github.com/stint-limiter/stint/bucket/table/internal/counter"
	"github.com/stint-limiter/stint/bucket/table/internal/offheap"
)

// An entryTable is the hash table of one generation: an array of entries, sorted by ID, with gaps.
// It uses ordered linear probing.
//
// A key's home is the index Key × homes / 2^64, so homes increase with the keys. An entry is at or
// after its home, with no gap in between. So the entries of one key are adjacent, a search passes
// only smaller IDs, and a miss ends at the first larger ID or gap. Removal shifts the following
// entries back, so there are no tombstones.
//
// The array does not wrap around, but has some slack after the last home. When it is 7/8 full, it
// grows in place by a sixteenth and is rehashed. An entry takes 75 bytes on average, including
// gaps.
//
// A check computes the address of its entry from the partition's first cache line, so the entry is
// its only cache miss.
//
// The hash of a key is secret (Hasher), so callers cannot force collisions between keys. But they
// can use any number of windows for one key, and those entries share a home. So a key has at most
// maxKeyEntries entries, and long runs use binary search.
type entryTable struct {
	offheap.Row[entry]        // the last element is always empty
	homes              uint64 // how many indexes are the home of some key; the rest is slack
	count              int    // number of entries
}

// maxKeyEntries bounds the entries of one key, and so the memory that one insertion moves (256 KiB,
// about 10 µs). A policy has at most 1,000 rules.
const maxKeyEntries = 4096

// size returns the length of the array, including gaps.
func (t *entryTable) size() int { return len(t.Items) }

func (t *entryTable) at(i int) *entry { return &t.Items[i] }

// home returns the first index at which an entry of this key may be.
func (t *entryTable) home(key uint64) int {
	hi, _ := bits.Mul64(key, t.homes)
	return int(hi)
}

func isBefore(e *entry, id ID) bool {
	return !e.IsEmpty() && (e.ID.Key < id.Key || (e.ID.Key == id.Key && e.ID.Entry < id.Entry))
}

// search returns the index of the entry with this ID, or the index at which it would be inserted.
func (t *entryTable) search(id ID) int {
	i := t.home(id.Key)
	for end := i + 8; isBefore(t.at(i), id); {
		i++
		if i == end {
			return t.binarySearch(i, id)
		}
	}
	return i
}

// binarySearch continues a search from index i. The predicate "is before id" is monotonic despite
// the gaps: an entry after a gap cannot be before id, because its home would then be before the
// gap.
func (t *entryTable) binarySearch(i int, id ID) int {
	return i + sort.Search(t.size()-1-i, func(k int) bool { return !isBefore(t.at(i+k), id) })
}

// find returns the entry with this ID and family, or nil. Any insertion or removal invalidates the
// pointer.
func (t *entryTable) find(id ID, f counter.Family) *entry {
	if t.count == 0 {
		return nil
	}
	for i := t.search(id); ; i++ {
		e := t.at(i)
		if e.IsEmpty() || e.ID != id {
			return nil
		}
		if e.Family() == f {
			return e
		}
	}
}

// insert adds an entry with this ID and kind. It must not exist yet, and the caller must have
// called grow(1).
func (t *entryTable) insert(id ID, k counter.Kind) *entry {
	for {
		i := t.search(id)
		end := i
		for !t.at(end).IsEmpty() {
			end++
		}
		if end == t.size()-1 {
			t.rehash(t.homes, 2*(uint64(t.size())-t.homes))
			continue
		}
		copy(t.Items[i+1:end+1], t.Items[i:end])
		e := t.at(i)
		*e = counter.New(id, k)
		t.count++
		return e
	}
}

// remove drops the entry at index i, and shifts back the following entries that are not at their home.
func (t *entryTable) remove(i int) {
	end := i + 1
	for e := t.at(end); !e.IsEmpty() && t.home(e.ID.Key) < end; e = t.at(end) {
		end++
	}
	copy(t.Items[i:end-1], t.Items[i+1:end])
	*t.at(end - 1) = entry{}
	t.count--
}

// removeEntry drops e, which must point into this table.
func (t *entryTable) removeEntry(e *entry) {
	for i := t.search(e.ID); ; i++ {
		if t.at(i) == e {
			t.remove(i)
			return
		}
	}
}

// grow ensures capacity for k more entries.
func (t *entryTable) grow(k int) {
	n := uint64(t.count + k)
	if t.Items != nil && n <= t.homes-t.homes/8 {
		return
	}
	size := max(t.homes+t.homes/16, n+n/6)
	t.rehash(size, slack(size))
}

// sizeFor returns the length of an array with the given number of homes.
func sizeFor(size uint64) int { return offheap.Round[entry](int(size + slack(size))) }

// slack returns how many elements should follow the last home. rehash adds more if they are too few.
func slack(size uint64) uint64 { return 4 + size/64 }

// rehash redistributes the entries in place, over at least `size` homes plus slack. It first packs
// all entries at the end of the array, and then moves each to its final index. The second step
// never increases an index, so it overwrites nothing.
func (t *entryTable) rehash(size, slack uint64) {
	for {
		n := offheap.Round[entry](int(size + slack))
		if n > t.size() {
			t.Resize(n)
		}
		to := t.size()
		for i := to - 1; i >= 0; i-- {
			if e := t.at(i); !e.IsEmpty() {
				to--
				if to != i {
					*t.at(to) = *e
					*e = entry{}
				}
			}
		}
		t.homes = uint64(n) - slack
		if t.putInOrder(to, n-1) {
			t.Resize(n)
			return
		}
		slack *= 2
	}
}

// putInOrder moves the packed entries from index i on to their final indexes, below end. If they do
// not fit, it stops and returns false.
func (t *entryTable) putInOrder(i, end int) bool {
	next := 0
	for ; i < t.size(); i++ {
		e := t.at(i)
		next = max(next, t.home(e.ID.Key))
		if next >= end || next > i {
			return false
		}
		if next != i {
			*t.at(next) = *e
			*e = entry{}
		}
		next++
	}
	return true
}

// newEntryTable builds a table from entries that are sorted by ID.
func newEntryTable(a []entry) entryTable {
	var t entryTable
	if len(a) == 0 {
		return t
	}
	size := uint64(len(a) + len(a)/6)
	t.Resize(sizeFor(size))
	copy(t.Items[t.size()-len(a):], a)
	t.count = len(a)
	t.rehash(size, slack(size))
	return t
}

// removeIf removes all entries for which drop returns true, in one pass, and returns how many there
// were.
func (t *entryTable) removeIf(drop func(*entry) bool) int {
	n, next := 0, 0
	for i := range t.size() {
		e := t.at(i)
		if e.IsEmpty() {
			continue
		}
		if drop(e) {
			*e = entry{}
			n++
			continue
		}
		// Removal only moves entries toward their homes, so `to` is never after i.
		if to := max(next, t.home(e.ID.Key)); to < i {
			*t.at(to) = *e
			*e = entry{}
			next = to + 1
		} else {
			next = i + 1
		}
	}
	t.count -= n
	return n
}

// ofKey returns the entries of a key, as a slice of the table.
func (t *entryTable) ofKey(key uint64) []entry {
	if t.count == 0 {
		return nil
	}
	first := t.search(ID{Key: key})
	end := first
	for !t.at(end).IsEmpty() && t.at(end).ID.Key == key {
		end++
	}
	return t.Items[first:end]
}

// eachBetween calls f, in order, with the entries whose keys are from first to last.
func (t *entryTable) eachBetween(first, last uint64, f func(*entry)) {
	if t.count == 0 {
		return
	}
	for i := t.search(ID{Key: first}); i < t.size(); i++ {
		switch e := t.at(i); {
		case e.IsEmpty():
		case e.ID.Key > last:
			return
		default:
			f(e)
		}
	}
}

const entrySize = 64

// bytes returns the size of the array in bytes.
func (t *entryTable) bytes() int64 { return int64(t.size()) * entrySize }

// drop empties the table and frees its memory immediately. The garbage collector does not account
// for off-heap memory, so it might not run for a long time.
func (t *entryTable) drop() {
	t.Resize(0)
	*t = entryTable{}
}
