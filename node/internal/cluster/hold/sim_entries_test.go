package hold_test

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/stint-limiter/stint/bucket/table"
)

// entries are a node's counters of one partition: for each generation, the hits on each key. They
// model package table: no window ends, nothing is full, and a newer export of a generation replaces
// an older one.
type entries struct {
	own   table.GenerationName
	past  map[table.GenerationName]*past
	seq   uint64 // count of changes
	dirty changed
}

type past struct {
	seq uint64
	n   [2]int // by key
}

// changed says which keys of the node's own generation have changed, and whether other generations
// have.
type changed struct {
	keys   [2]bool
	others bool
}

// exported are the entries in a message.
type exported struct {
	seq  uint64
	past []exportedGeneration // sorted by name
}

// exportedBatch has the entries of a batch, by the index of its list. They are so large that a
// batch has few full syncs.
type exportedBatch []*exported

func (exportedBatch) Bytes(int) []byte { return largeExport[:] }

var largeExport [60_000]byte

type exportedGeneration struct {
	name table.GenerationName
	seq  uint64
	keys [2]bool // the keys that are included
	n    [2]int
}

func (x *exported) String() string {
	s := fmt.Sprintf("seq %d", x.seq)
	for _, h := range x.past {
		s += fmt.Sprintf(" %d/%d@%d", h.name.Epoch, h.name.StartID, h.seq)
		for k, told := range h.keys {
			if told {
				s += fmt.Sprintf(" %d", h.n[k])
			} else {
				s += " -"
			}
		}
	}
	return s
}

func newEntries() *entries { return &entries{past: map[table.GenerationName]*past{}} }

func (l *entries) names() []table.GenerationName {
	return slices.SortedFunc(maps.Keys(l.past), func(a, b table.GenerationName) int {
		return cmp.Or(cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.StartID, b.StartID))
	})
}

func (l *entries) total(key int) int {
	n := 0
	for _, h := range l.past {
		n += h.n[key]
	}
	return n
}

func (l *entries) totals() [2]int { return [2]int{l.total(0), l.total(1)} }

// common returns how many of the hits in l are also in o.
func (l *entries) common(o *entries, key int) int {
	n := 0
	for name, h := range l.past {
		if g := o.past[name]; g != nil {
			n += min(h.n[key], g.n[key])
		}
	}
	return n
}

func (l *entries) take(key int) {
	h := l.past[l.own]
	h.n[key]++
	h.seq++
	l.seq++
	l.dirty.keys[key] = true
}

func (l *entries) setGeneration(name table.GenerationName) {
	l.own = name
	if l.past[name] == nil {
		l.past[name] = &past{}
	}
}

func (l *entries) whole() *exported {
	l.dirty = changed{}
	return l.copy()
}

// copy exports everything, without noting that it was sent.
func (l *entries) copy() *exported {
	x := &exported{seq: l.seq}
	for _, name := range l.names() {
		h := l.past[name]
		x.past = append(x.past, exportedGeneration{name, h.seq, [2]bool{true, true}, h.n})
	}
	return x
}

func (l *entries) changes() *exported {
	x, dirty := l.copy(), l.dirty
	l.dirty = changed{}
	if !dirty.others {
		x.past = slices.DeleteFunc(x.past, func(h exportedGeneration) bool { return h.name != l.own })
	}
	for k := range x.past {
		if h := &x.past[k]; h.name == l.own {
			h.keys = dirty.keys
		}
	}
	return x
}

// unacknowledged marks what was exported as changed again.
func (l *entries) unacknowledged(x *exported) {
	for _, h := range x.past {
		for k := range h.keys {
			l.dirty.keys[k] = l.dirty.keys[k] || (h.keys[k] && h.name == l.own)
		}
		l.dirty.others = l.dirty.others || h.name != l.own
	}
	l.seq++
}

func (l *entries) clear() { *l = *newEntries() }

// replace applies a full sync.
func (l *entries) replace(x *exported) {
	l.clear()
	l.apply(x)
}

// apply applies an incremental update.
func (l *entries) apply(x *exported) {
	for _, h := range x.past {
		g := l.past[h.name]
		if g == nil {
			g = &past{}
			l.past[h.name] = g
		}
		if h.seq < g.seq {
			continue
		}
		g.seq = h.seq
		for k := range h.n {
			if h.keys[k] {
				g.n[k] = h.n[k]
			}
		}
	}
	l.seq = max(l.seq, x.seq)
}

// absorb merges returned entries into those of the holder. It returns what is wrong, "" if nothing is.
func (l *entries) absorb(x *exported) (wrong string) {
	for _, h := range x.past {
		g := l.past[h.name]
		switch {
		case g == nil:
			l.past[h.name] = &past{h.seq, h.n}
		case h.seq <= g.seq:
			continue
		case h.name == l.own:
			return fmt.Sprintf("generation %v is written here, but a newer version of it is returned: %v", h.name, x)
		default:
			g.seq, g.n = h.seq, h.n
		}
		l.seq++
		l.dirty.others = true
	}
	return ""
}
