package table

import (
	"math/bits"
	"sort"

	"github.com/stint-limiter/stint/bucket/table/internal/offheap"
)

// A entryTable is the hash table of a history. The lines lie in one row of places, sorted by ID,
// with gaps between them.
//
// A key's home is the place Key × homes / 2^64, so homes rise with the keys. A line lies at its
// home or behind it, with no gap in between. So the lines of one key lie together, a search passes
// only smaller IDs, and a miss ends at the first larger one or at a gap. Removing a line moves the
// lines behind it back, so there are no tombstones.
//
// The row does not wrap round: it has some places behind the last home. When it is 7/8 full it
// grows by a sixteenth, in place, and the lines spread out within it. A line takes 75 bytes on
// average, gaps included.
//
// A check computes where its line lies from what is in the partition's first cache line. So the
// line is the only thing that it waits for memory for.
//
// The hash of a key is secret (Hasher), so callers cannot crowd one place with many keys. But they
// can name any number of windows for one key, and all of its lines share a home. Hence a key has at
// most maxKeyLines lines, and search goes on by halves in long runs.
type entryTable struct {
	offheap.Row[entry]        // the last place is always empty
	homes              uint64 // how many places are the home of some key; the rest is behind them
	count              int    // lines in the row
}

// maxKeyEntries bounds the lines of one key, and so the memory that one insertion moves (256 KiB,
// about 10 µs). A policy has at most 1,000 rules.
const maxKeyEntries = 4096

// size returns the length of the row.
func (t *entryTable) size() int { return len(t.Items) }

func (t *entryTable) at(i int) *entry { return &t.Items[i] }

// home returns the first place at which a line of this key may lie.
func (t *entryTable) home(key uint64) int {
	hi, _ := bits.Mul64(key, t.homes)
	return int(hi)
}

func (e *entry) before(id ID) bool {
	return !e.empty() && (e.id.Key < id.Key || (e.id.Key == id.Key && e.id.Entry < id.Entry))
}

// search returns the place of the line with this ID, or else the place where it belongs.
func (t *entryTable) search(id ID) int {
	i := t.home(id.Key)
	for end := i + 8; t.at(i).before(id); {
		i++
		if i == end {
			return t.binarySearch(i, id)
		}
	}
	return i
}

// binarySearch continues a search from place i. That works because "the line there is before id"
// is true for every place up to the one sought, and false after it: behind a gap no line is before
// id, as its home would be before the gap.
func (t *entryTable) binarySearch(i int, id ID) int {
	return i + sort.Search(t.size()-1-i, func(k int) bool { return !t.at(i + k).before(id) })
}

// find returns the line with this ID and family, or nil. The pointer is good until a line is
// inserted or removed.
func (t *entryTable) find(id ID, f family) *entry {
	if t.count == 0 {
		return nil
	}
	for i := t.search(id); ; i++ {
		e := t.at(i)
		if e.empty() || e.id != id {
			return nil
		}
		if e.family() == f {
			return e
		}
	}
}

// insert makes a line with this ID and kind. There must be none yet, and the caller must have
// called grow(1).
func (t *entryTable) insert(id ID, k kind) *entry {
	for {
		i := t.search(id)
		end := i
		for !t.at(end).empty() {
			end++
		}
		if end == t.size()-1 {
			t.rehash(t.homes, 2*(uint64(t.size())-t.homes))
			continue
		}
		copy(t.Items[i+1:end+1], t.Items[i:end])
		e := t.at(i)
		*e = entry{id: id, header: uint64(k)}
		t.count++
		return e
	}
}

// remove drops the line at place i. It moves back the lines behind it that are not at their home.
func (t *entryTable) remove(i int) {
	end := i + 1
	for e := t.at(end); !e.empty() && t.home(e.id.Key) < end; e = t.at(end) {
		end++
	}
	copy(t.Items[i:end-1], t.Items[i+1:end])
	*t.at(end - 1) = entry{}
	t.count--
}

// removeEntry drops the line that l points to, which must be in this table.
func (t *entryTable) removeEntry(e *entry) {
	for i := t.search(e.id); ; i++ {
		if t.at(i) == e {
			t.remove(i)
			return
		}
	}
}

// grow makes room for k more lines.
func (t *entryTable) grow(k int) {
	n := uint64(t.count + k)
	if t.Items != nil && n <= t.homes-t.homes/8 {
		return
	}
	size := max(t.homes+t.homes/16, n+n/6)
	t.rehash(size, slack(size))
}

// sizeFor returns how many places a row with so many homes has.
func sizeFor(size uint64) int { return offheap.Round[entry](int(size + slack(size))) }

// slack returns how many places there should be behind the last home. respread takes more if these
// are too few.
func slack(size uint64) uint64 { return 4 + size/64 }

// rehash spreads the lines over a row of at least `size` homes and `slack` places behind them. It
// first moves all lines to the end of the row, and from there to their places. A line never moves
// up in the second step, so none is overwritten.
func (t *entryTable) rehash(size, slack uint64) {
	for {
		n := offheap.Round[entry](int(size + slack))
		if n > t.size() {
			t.Resize(n)
		}
		to := t.size()
		for i := to - 1; i >= 0; i-- {
			if e := t.at(i); !e.empty() {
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

// putInOrder moves the lines that wait from place i on to their places before end. It returns false
// if they do not fit; then some still wait.
func (t *entryTable) putInOrder(i, end int) bool {
	next := 0
	for ; i < t.size(); i++ {
		e := t.at(i)
		next = max(next, t.home(e.id.Key))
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

// newEntryTable returns the table of lines that are sorted by ID.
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

// removeIf removes all lines for which drop returns true, in one pass, and returns how many there were.
func (t *entryTable) removeIf(drop func(*entry) bool) int {
	n, next := 0, 0
	for i := range t.size() {
		e := t.at(i)
		if e.empty() {
			continue
		}
		if drop(e) {
			*e = entry{}
			n++
			continue
		}
		// Removing lines moves others only towards their homes, so `to` is never behind i.
		if to := max(next, t.home(e.id.Key)); to < i {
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

// ofKey returns the lines of a key, which lie together.
func (t *entryTable) ofKey(key uint64) []entry {
	if t.count == 0 {
		return nil
	}
	first := t.search(ID{Key: key})
	end := first
	for !t.at(end).empty() && t.at(end).id.Key == key {
		end++
	}
	return t.Items[first:end]
}

const entrySize = 64

// bytes returns the memory of the row.
func (t *entryTable) bytes() int64 { return int64(t.size()) * entrySize }

// drop empties the table and frees its memory. Without it the memory would stay until the garbage
// collector runs, which does not know how much there is.
func (t *entryTable) drop() {
	t.Resize(0)
	*t = entryTable{}
}
