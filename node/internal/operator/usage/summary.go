package usage

import (
	"hash/maphash"
	"math"
	"math/bits"
	"unsafe"

	"github.com/stint-limiter/stint/bucket/table"
)

// cellsPerCounter weighs memory against errors: with twice as many cells, errors are about half as
// large.
const cellsPerCounter = 2

// fewRules are compared quicker than looked up.
const fewRules = 8

// A summary has the heaviest keys of one slice. It is for one goroutine at a time.
//
// Each key belongs to a cell. A heavy key has a counter. Of all other keys only their cell knows
// something: the most requests that any one of them can have had.
//
// A request of a key without a counter raises that bound by one. A key gets a counter once the
// bound of its cell is above `light`, and the counter may have missed as much as the bound was.
// When all counters are taken, one that has had no more than light makes room, and its cell's bound
// rises to what it may have had. When none is so light, light rises. So light is 0 until there are
// more keys than counters, and until then all counts are exact. After that a request of a rare key
// changes a cell, and no more.
//
// This is Filtered Space-Saving (Homem and Carvalho 2010), except that light rises in steps. So
// equal keys do not take the counters from each other all the time.
type summary struct {
	seed  maphash.Seed
	cells []cell // a power of two
	// extraHits is, for each cell, how many more hits than requests one of its keys without a
	// counter can have had. Most requests cost one hit and do not touch it.
	extraHits []int64
	counters  []counter // up to its capacity
	keys      [][]byte  // of the counters. Those behind the last counter keep their memory
	threshold uint32
	capacity  int // to which counters may grow
	hand      int // the counter that drop has looked at last
	// refunds is what was taken back during the next slice from keys that have a counter here, by
	// the counter's place.
	refunds map[int]Counts

	rules     []countedRule
	ruleIndex map[Rule]int
	last      int // the rule of the last answer, which is often that of the next one
}

// A cell stands for all ids that have some bits in common. There are eight in a cache line.
type cell struct {
	requests uint32 // the most that one of its keys without a counter can have had
	first    uint16 // its newest counter, counted from 1. 0: it has none
	// has a bit for each of its counters (mark), so that most keys without one are known without a
	// look at counters
	filter uint16
}

// A counter is what is counted of one key under one rule. It fills a cache line.
type counter struct {
	id uint64
	Counts
	missedHits       int64  // the most that the key can have had before it came here
	missed           uint32 // the same of requests
	rule             uint32 // in summary.rules
	limit, remaining uint32 // as the last answer had them
	wouldDeny        uint32 // as Entry.WouldDeny
	next             uint16 // the next counter of the cell, as in cell.first
}

type countedRule struct {
	RuleTotal
	salt uint64 // makes the ids of a key differ by rule
}

// newSummary returns a summary with room for size keys, a power of two.
func newSummary(seed maphash.Seed, size int) *summary {
	return &summary{seed: seed, capacity: size, cells: make([]cell, cellsPerCounter*size), extraHits: make([]int64, cellsPerCounter*size), counters: make([]counter, 0, size), keys: make([][]byte, size), ruleIndex: map[Rule]int{}, refunds: map[int]Counts{}}
}

// add counts an answer. hash is that of its key. before is the summary of the slice before.
func (s *summary) add(hash uint64, a *Decision, before *summary) {
	rule := s.rule(&a.Rule)
	total := &s.rules[rule]
	id := hash ^ total.salt
	n := Counts{Denied: 1}
	switch {
	case a.Undone:
		total.Allowed--
		total.Hits -= a.Hits
		s.undo(id, a.Hits, before)
		return
	case a.IsUnknown:
		n = Counts{}
	case a.Corrects:
		n = Counts{Hits: a.Hits}
	case a.Allowed:
		n = Counts{Allowed: 1, Hits: a.Hits}
	}
	total.Counts.add(&n)
	i := s.find(id)
	if i < 0 {
		at := s.cell(id)
		if cell := &s.cells[at]; cell.requests < s.threshold && !a.Corrects {
			cell.requests++
			if n.Hits > 1 {
				s.extraHits[at] += n.Hits - 1
			}
			return
		}
		i = s.insert(id, rule, a.Key)
	}
	c := &s.counters[i]
	c.Counts.add(&n)
	if a.IsUnknown {
		c.missedHits += a.Hits
	}
	if a.WouldDeny {
		c.wouldDeny++
	}
	if a.Limit > 0 {
		c.limit, c.remaining = a.Limit, a.Remaining
	}
}

// prefetch loads what add will read into the processor's cache. of has a bit for each of the hashes
// that will be added. It takes all answers to be of the last rule: for those of another one it
// loads the wrong places, which does no harm.
func (s *summary) prefetch(hashes *[64]uint64, of uint64) {
	if s.last >= len(s.rules) {
		return
	}
	salt := s.rules[s.last].salt
	for left := of; left != 0; left &= left - 1 {
		table.PrefetchAt(unsafe.Pointer(&s.cells[s.cell(hashes[bits.TrailingZeros64(left)]^salt)]))
	}
	for left := of; left != 0; left &= left - 1 {
		id := hashes[bits.TrailingZeros64(left)] ^ salt
		if cell := &s.cells[s.cell(id)]; cell.filter&filterBit(id) != 0 && cell.first > 0 {
			table.PrefetchAt(unsafe.Pointer(&s.counters[cell.first-1]))
		}
	}
}

// undo takes an allowed answer back, of this slice or the one before. Its count must not stay,
// wherever it is.
//
// If the key had a counter at the end of the slice before, the answer may be in that one. So it is
// noted there until this slice ends: a counter of this slice may be dropped, and would forget it.
// Else the answer can only be in a counter of this slice. The bounds of cells stay: another key may
// have had as much.
func (s *summary) undo(id uint64, hits int64, before *summary) {
	refund := Counts{Allowed: 1, Hits: hits}
	if i := before.find(id); i >= 0 {
		n := before.refunds[i]
		n.add(&refund)
		before.refunds[i] = n
	} else if i := s.find(id); i >= 0 {
		c := &s.counters[i]
		isCounted := c.Allowed > 0
		if left := c.subtract(refund); isCounted && c.missed == 0 {
			c.Hits -= left.Hits // a refund of an earlier request has made the sum smaller than this one
		}
	}
}

// cell returns the place of an id's cell.
func (s *summary) cell(id uint64) int { return int(id >> 32 & uint64(len(s.cells)-1)) }

// hits returns the most hits that a key of a cell can have had without a counter.
func (s *summary) hits(cell int) int64 { return int64(s.cells[cell].requests) + s.extraHits[cell] }

// filterBit returns the bit of an id in cell.marks.
func filterBit(id uint64) uint16 { return 1 << (id >> 60) }

// find returns the place of an id's counter. -1: it has none.
func (s *summary) find(id uint64) int {
	cell := &s.cells[s.cell(id)]
	if cell.filter&filterBit(id) == 0 {
		return -1
	}
	i := int(cell.first) - 1
	for i >= 0 && s.counters[i].id != id {
		i = int(s.counters[i].next) - 1
	}
	return i
}

// rule returns the place of a rule in s.rules.
func (s *summary) rule(r *Rule) int {
	if s.last < len(s.rules) && s.rules[s.last].Rule == *r {
		return s.last
	}
	for i := range min(len(s.rules), fewRules) {
		if s.rules[i].Rule == *r {
			s.last = i
			return i
		}
	}
	i, ok := s.ruleIndex[*r]
	if !ok {
		i = len(s.rules)
		s.rules = append(s.rules, countedRule{RuleTotal{Rule: *r}, maphash.Comparable(s.seed, *r)})
		s.ruleIndex[*r] = i
	}
	s.last = i
	return i
}

// insert returns the place of a new counter.
func (s *summary) insert(id uint64, rule int, key []byte) int {
	i := len(s.counters)
	if i == cap(s.counters) && i < s.capacity {
		s.grow()
	}
	if i < cap(s.counters) {
		s.counters = s.counters[:i+1]
	} else {
		i = s.evict()
	}
	s.keys[i] = append(s.keys[i][:0], key...)
	at := s.cell(id)
	cell := &s.cells[at]
	s.counters[i] = counter{id: id, rule: uint32(rule), missed: cell.requests, missedHits: s.hits(at), next: cell.first}
	cell.first, cell.filter = uint16(i+1), cell.filter|filterBit(id)
	return i
}

// maxCounters is what the links of a cell can name.
const maxCounters = math.MaxUint16

// grow doubles the room for counters. None was dropped yet, so the cells have no bounds to keep.
func (s *summary) grow() {
	size := min(2*cap(s.counters), s.capacity)
	s.counters = append(make([]counter, 0, size), s.counters...)
	s.keys = append(s.keys, make([][]byte, size-len(s.keys))...)
	s.cells, s.extraHits = make([]cell, 2*len(s.cells)), make([]int64, 2*len(s.cells))
	for i := range s.counters {
		c := &s.counters[i]
		cell := &s.cells[s.cell(c.id)]
		c.next = cell.first
		cell.first = uint16(i + 1)
		cell.filter |= filterBit(c.id)
	}
}

// evict takes the counter from a light key, and returns its place.
func (s *summary) evict() int {
	for {
		lightest := uint32(math.MaxUint32)
		for range s.counters {
			s.hand++
			if s.hand >= len(s.counters) {
				s.hand = 0
			}
			c := &s.counters[s.hand]
			requests := uint32(c.Requests()) + c.missed
			if requests > s.threshold {
				lightest = min(lightest, requests)
				continue
			}
			at := s.cell(c.id)
			cell := &s.cells[at]
			cell.requests = max(cell.requests, requests)
			s.extraHits[at] = max(s.extraHits[at], c.Hits+c.missedHits-int64(cell.requests))
			s.unlink(cell, s.hand)
			return s.hand
		}
		s.threshold = max(lightest, s.threshold+s.threshold/2)
	}
}

// unlink takes a counter out of its cell.
func (s *summary) unlink(of *cell, counter int) {
	of.filter = 0
	for link := &of.first; *link > 0; {
		c := &s.counters[*link-1]
		if int(*link) == counter+1 {
			*link = c.next
			continue
		}
		of.filter |= filterBit(c.id)
		link = &c.next
	}
}

// sums returns what was counted. before is the summary of the slice before.
func (s *summary) sums(before *summary) Sums {
	out := Sums{Entries: make([]Entry, len(s.counters)), Rules: make([]RuleTotal, len(s.rules))}
	for i := range s.cells {
		out.Unseen, out.UnseenHits = max(out.Unseen, int64(s.cells[i].requests)), max(out.UnseenHits, s.hits(i))
	}
	for i := range s.counters {
		c := &s.counters[i]
		out.Entries[i] = Entry{Key: string(s.keys[i]), Rule: s.rules[c.rule].Rule, Counts: c.Counts, Error: int64(c.missed), HitsError: c.missedHits, Limit: c.limit, Remaining: c.remaining, WouldDeny: int64(c.wouldDeny)}
	}
	for i, n := range before.refunds {
		c := &before.counters[i]
		if k := s.find(c.id); k >= 0 {
			n = out.Entries[k].subtract(n)
		}
		if n != (Counts{}) {
			out.Refunds = append(out.Refunds, Refund{Key: string(before.keys[i]), Rule: before.rules[c.rule].Rule, Counts: n})
		}
	}
	for i := range s.rules {
		out.Rules[i] = s.rules[i].RuleTotal
	}
	return out
}

// clear forgets all, and keeps the memory.
func (s *summary) clear() {
	clear(s.cells)
	clear(s.extraHits)
	clear(s.rules)
	clear(s.ruleIndex)
	clear(s.refunds)
	s.counters = s.counters[:0]
	s.rules = s.rules[:0]
	s.last = 0
	s.threshold = 0
	s.hand = 0
}
