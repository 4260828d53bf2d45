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

// Up to fewRules rules are searched linearly, which is faster than a map.
const fewRules = 8

// A summary finds the heavy hitters of one slice. It is not safe for concurrent use.
//
// Each key hashes to a cell. A heavy key has a counter. For all its other keys, the cell keeps only
// an upper bound of their requests.
//
// A request of a key without a counter raises that bound by one. The key gets a counter once the
// bound has reached the threshold, and the counter's error starts at the bound. When all counters
// are in use, one at or below the threshold is evicted, and its cell's bound rises to cover it. If
// there is none, the threshold rises. So the threshold is 0, and all counts are exact, until there
// are more keys than counters. After that, a request of a rare key touches only a cell.
//
// This is Filtered Space-Saving (Homem and Carvalho 2010), except that the threshold rises in
// steps. That keeps keys of equal weight from constantly evicting each other.
type summary struct {
	seed  maphash.Seed
	cells []cell // a power of two
	// extraHits bounds, for each cell, by how much the hits of a key without a counter exceed its
	// requests. Most requests cost one hit and do not touch it.
	extraHits []int64
	counters  []counter     // up to its capacity
	keys      []counterText // of the counters; unused elements keep their memory for reuse
	spareText []byte        // the rest of the chunk from which keys get their first buffers
	repeats   repeatCounts
	// estimated has Counts.Estimated of the counters that have any, by their ID.
	estimated map[uint64]int64
	// lost has the part of their errors that comes from Decision.IsUnknown.
	lost map[uint64]Bound
	// assumed has their Detail.Assumed.
	assumed map[uint64][]Assumed
	// crowding chooses the rules that lose counters. It is nil if all do.
	crowding *crowding
	// isCrowded is set once all counters were protected. From then on none is.
	isCrowded bool
	threshold uint32
	capacity  int // the maximum number of counters
	hand      int // the clock hand of evict

	rules     []countedRule
	ruleIndex map[Rule]int
	last      int // the rule of the last decision, which is often that of the next one
}

// A cell is a hash bucket of IDs. Eight fit in a cache line.
type cell struct {
	requests uint32 // an upper bound for each of its keys without a counter
	first    uint16 // the index of its newest counter plus 1, or 0
	// filter is a small Bloom filter of its counters (filterBit), so that most misses read no counter.
	filter uint16
}

// A counter counts one key under one rule, with one calendar and the same columns. It fills a cache line.
type counter struct {
	id                    uint64
	allowed, denied, hits int64
	missedHits            int64  // an upper bound for the key's hits before it got this counter
	missed                uint32 // the same for requests
	rule                  uint32 // in summary.rules
	limit, remaining      uint32 // from the last decision
	wouldDeny             uint32 // as Entry.WouldDeny
	next                  uint16 // the next counter of the cell, as in cell.first
	calendar              Calendar
}

// counts returns the counts without Estimated.
func (c *counter) counts() Counts { return Counts{Allowed: c.allowed, Denied: c.denied, Hits: c.hits} }

type countedRule struct {
	RuleTotal
	counters int
	givesWay bool   // see summary.crowding
	isLossy  bool   // one of its requests has no counter
	salt     uint64 // makes the ids of a key differ by rule
}

// newSummary returns a summary for size keys. size must be a power of two.
func newSummary(seed maphash.Seed, size int) *summary {
	return &summary{
		seed:      seed,
		capacity:  size,
		cells:     make([]cell, cellsPerCounter*size),
		extraHits: make([]int64, cellsPerCounter*size),
		counters:  make([]counter, 0, size),
		keys:      make([]counterText, size),
		estimated: map[uint64]int64{},
		lost:      map[uint64]Bound{},
		assumed:   map[uint64][]Assumed{},
		ruleIndex: map[Rule]int{},
	}
}

// add counts a decision. hash is that of its key.
func (s *summary) add(hash uint64, a *Decision) {
	rule := s.rule(&a.Rule)
	total := &s.rules[rule]
	id := hash ^ total.salt ^ uint64(a.Calendar) // its low bits do not select the cell
	if len(a.Columns) > 0 {
		id ^= maphash.Bytes(s.seed, a.Columns) >> 32
	}
	n := Counts{Denied: 1}
	switch {
	case a.Undone:
		n = Counts{Allowed: -1, Hits: -a.Hits, Estimated: -a.Estimated}
	case a.IsUnknown:
		n = Counts{}
	case a.Corrects:
		n = Counts{Hits: a.Hits, Estimated: a.Estimated}
	case a.Allowed:
		n = Counts{Allowed: 1, Hits: a.Hits, Estimated: a.Estimated}
	}
	total.Counts.Add(&n)
	i := s.find(id)
	if i < 0 {
		at := s.cell(id)
		if cell := &s.cells[at]; cell.requests < s.threshold && !a.Corrects && !a.Undone && !s.isSpared(total) {
			total.isLossy = true
			cell.requests++
			if n.Hits > 1 {
				s.extraHits[at] += n.Hits - 1
			}
			return
		}
		i = s.insert(id, rule)
		s.setText(i, a)
		s.counters[i].calendar = a.Calendar
		s.repeats.reset(i)
	}
	c := &s.counters[i]
	c.allowed += n.Allowed
	c.denied += n.Denied
	c.hits += n.Hits
	if n.Estimated != 0 {
		s.estimated[id] += n.Estimated
	}
	if a.Assumption != nil {
		s.assumed[id] = AddAssumed(s.assumed[id], Assumed{*a.Assumption, n.Allowed, n.Estimated})
	}
	if a.IsUnknown {
		loss := Bound{Hits: a.Hits}
		if a.Allowed {
			loss.Requests = 1
		}
		c.missed += uint32(loss.Requests)
		c.missedHits += loss.Hits
		s.lost[id] = s.lost[id].plus(loss)
	}
	if a.IsRepeat {
		s.repeats.add(i, &n)
	}
	if a.WouldDeny {
		c.wouldDeny++
	}
	if a.Limit > 0 {
		c.limit, c.remaining = a.Limit, a.Remaining
	}
}

// setText stores the key and the columns of a new counter.
func (s *summary) setText(i int, a *Decision) {
	const granule = 16 // so that the buffer fits most later keys of the same form
	size := (len(a.Key) + len(a.Columns) + granule - 1) / granule * granule
	if s.keys[i].text == nil && size <= maxSharedText {
		if len(s.spareText) < size {
			s.spareText = make([]byte, keyChunk)
		}
		s.keys[i].text = s.spareText[:0:size]
		s.spareText = s.spareText[size:]
	}
	s.keys[i].set(a.Key, a.Columns)
}

// maxSharedText bounds the part of a chunk that is wasted when a counter outgrows its first buffer.
const maxSharedText = 64

// prefetchCounters loads the counters that add will read. of has a bit for each hash that will be
// added. It assumes that all decisions are of the last rule; a wrong guess is harmless.
func (s *summary) prefetchCounters(hashes *[64]uint64, of uint64) {
	if s.last >= len(s.rules) {
		return
	}
	salt := s.rules[s.last].salt
	for left := of; left != 0; left &= left - 1 {
		id := hashes[bits.TrailingZeros64(left)] ^ salt
		if cell := &s.cells[s.cell(id)]; cell.filter&filterBit(id) != 0 && cell.first > 0 {
			table.PrefetchAt(unsafe.Pointer(&s.counters[cell.first-1]))
		}
	}
}

// cell returns the index of an ID's cell.
func (s *summary) cell(id uint64) int { return cellOf(id, s.cells) }

func cellOf(id uint64, cells []cell) int { return int(id >> 32 & uint64(len(cells)-1)) }

// hits returns an upper bound for the hits of a cell's keys without a counter.
func (s *summary) hits(cell int) int64 { return int64(s.cells[cell].requests) + s.extraHits[cell] }

// filterBit returns the bit of an ID in cell.filter.
func filterBit(id uint64) uint16 { return 1 << (id >> 60) }

// find returns the index of an ID's counter, or -1.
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

// rule returns the index of a rule in s.rules, and adds the rule if necessary.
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
		s.rules = append(s.rules, countedRule{RuleTotal: RuleTotal{Rule: *r}, salt: maphash.Comparable(s.seed, *r)})
		s.ruleIndex[*r] = i
	}
	s.last = i
	return i
}

// insert returns the index of a new counter.
func (s *summary) insert(id uint64, rule int) int {
	i := len(s.counters)
	if i == cap(s.counters) && i < s.capacity {
		s.grow()
	}
	if i < cap(s.counters) {
		s.counters = s.counters[:i+1]
	} else {
		i = s.evict()
	}
	at := s.cell(id)
	cell := &s.cells[at]
	s.counters[i] = counter{id: id, rule: uint32(rule), next: cell.first}
	if s.rules[rule].isLossy {
		s.counters[i].missed, s.counters[i].missedHits = cell.requests, s.hits(at)
	}
	s.rules[rule].counters++
	cell.first, cell.filter = uint16(i+1), cell.filter|filterBit(id)
	return i
}

// maxCounters is the most that the 16-bit links of a cell's list can address.
const maxCounters = math.MaxUint16

// grow doubles the space for counters. None was evicted yet, so the cells have no bounds to keep.
func (s *summary) grow() {
	size := min(2*cap(s.counters), s.capacity)
	s.counters = append(make([]counter, 0, size), s.counters...)
	s.keys = append(s.keys, make([]counterText, size-len(s.keys))...)
	s.cells, s.extraHits = make([]cell, 2*len(s.cells)), make([]int64, 2*len(s.cells))
	for i := range s.counters {
		c := &s.counters[i]
		cell := &s.cells[s.cell(c.id)]
		c.next = cell.first
		cell.first = uint16(i + 1)
		cell.filter |= filterBit(c.id)
	}
}

// isSpared reports whether a rule is exact so far, and others make room for it.
func (s *summary) isSpared(r *countedRule) bool {
	return s.crowding != nil && !r.givesWay && !s.isCrowded
}

// chooseRules decides which rules give way.
func (s *summary) chooseRules() {
	if s.crowding == nil {
		return
	}
	loads := make([]ruleLoad, len(s.rules))
	for i := range s.rules {
		loads[i] = ruleLoad{s.rules[i].Rule, s.rules[i].counters, s.rules[i].isLossy}
	}
	chosen := s.crowding.rulesThatGiveWay(loads)
	for i := range s.rules {
		s.rules[i].givesWay = chosen[s.rules[i].Rule]
	}
}

// evict frees the counter of a key at or below the threshold, and returns its index. It spares
// credits and other rules' counters while there is another.
func (s *summary) evict() int {
	for isFirstPass := true; ; isFirstPass = false {
		lightest := uint32(math.MaxUint32)
		for range s.counters {
			if s.hand == 0 {
				s.chooseRules()
			}
			s.hand++
			if s.hand >= len(s.counters) {
				s.hand = 0
			}
			c := &s.counters[s.hand]
			counts, rule := c.counts(), &s.rules[c.rule]
			if (counts.isCredit() && !s.isCrowded) || s.isSpared(rule) {
				continue
			}
			requests := uint32(max(counts.Requests(), 0)) + c.missed
			if counts.isCredit() {
				requests = max(requests, 1) // so that its loss shows
			}
			if requests > s.threshold {
				lightest = min(lightest, requests)
				continue
			}
			at := s.cell(c.id)
			cell := &s.cells[at]
			cell.requests = max(cell.requests, requests)
			s.extraHits[at] = max(s.extraHits[at], c.hits+c.missedHits-int64(cell.requests))
			rule.counters--
			rule.isLossy = true
			delete(s.estimated, c.id)
			delete(s.lost, c.id)
			delete(s.assumed, c.id)
			s.unlink(cell, s.hand)
			return s.hand
		}
		if lightest == math.MaxUint32 && !s.isCrowded {
			s.isCrowded = !isFirstPass // the first pass may have begun before other rules gave way
			continue
		}
		s.threshold = max(lightest, s.threshold+s.threshold/2)
	}
}

// unlink removes a counter from its cell's list, and rebuilds the filter.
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

// sums returns what was counted. Its entries are appended to entries.
func (s *summary) sums(entries []Entry) Sums {
	out := Sums{Entries: entries, Rules: make([]RuleTotal, len(s.rules))}
	for i := range s.cells {
		out.Unseen, out.UnseenHits = max(out.Unseen, int64(s.cells[i].requests)), max(out.UnseenHits, s.hits(i))
	}
	var keys KeyArena
	for i := range s.counters {
		c := &s.counters[i]
		out.Entries = append(out.Entries, Entry{
			Key:       keys.String(s.keys[i].key()),
			Detail:    s.detailOf(i),
			Rule:      s.rules[c.rule].Rule,
			Calendar:  c.calendar,
			Counts:    c.counts(),
			Error:     int64(c.missed),
			HitsError: c.missedHits,
			Limit:     c.limit,
			Remaining: c.remaining,
			WouldDeny: int64(c.wouldDeny),
			Repeats:   s.repeats.of(i),
		})
		out.Entries[len(out.Entries)-1].Estimated = s.estimated[c.id]
	}
	for i := range s.rules {
		out.Rules[i] = s.rules[i].RuleTotal
		if s.rules[i].isLossy {
			out.Inexact = withRule(out.Inexact, s.rules[i].Rule)
		}
	}
	return out
}

// clear resets the summary, and keeps its memory.
func (s *summary) clear() {
	clear(s.cells)
	clear(s.extraHits)
	clear(s.rules)
	clear(s.ruleIndex)
	clear(s.estimated)
	clear(s.lost)
	clear(s.assumed)
	s.isCrowded = false
	s.counters = s.counters[:0]
	s.rules = s.rules[:0]
	s.last = 0
	s.threshold = 0
	s.hand = 0
}
