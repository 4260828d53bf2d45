package usage

import (
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"
	"time"
)

const (
	// SliceTime is how often Turn is to be called. A crash loses at most so much usage.
	SliceTime = 5 * time.Second
	// recentSlices are in a report beside the present one: together they are the last minute.
	recentSlices = 11
	// parts share the keys, so that callers rarely wait for each other.
	partsPerClass = 8
	parts         = partsPerClass * int(classes)
	// perPart is how many keys a part keeps of addresses. A part of customers begins smaller, and
	// grows.
	perPart        = 1024
	firstCustomers = 128
	// recentEntries bounds each of the slices that are kept for reports of the last minute.
	recentEntries = 4096
)

// An Decision is what is recorded of one decision.
type Decision struct {
	Key     []byte
	Rule    Rule
	Allowed bool
	// WouldDeny says that the rule is in the shadow, and would have denied the request.
	WouldDeny bool
	// Undone takes an answer back that was recorded as allowed, in this slice or the one before.
	Undone bool
	// Corrects says that this is no request: Hits are added to, or subtracted from, what earlier
	// ones cost.
	Corrects bool
	// IsUnknown says of a correction that only a bound is known. Hits are added to the key's error.
	IsUnknown        bool
	Hits             int64  // that the request costs if it is allowed
	Limit, Remaining uint32 // 0 and 0: not known
}

// A Recorder counts what this node answers. Its methods may be called from any goroutine.
type Recorder struct {
	seed  maphash.Seed
	parts [parts]part

	mu     sync.Mutex  // protects the rest
	ended  []Slice     // the newest last
	totals []RuleTotal // of all ended slices
	denied streaks
	began  time.Time // the present slice
}

type part struct {
	mu       sync.Mutex // protects present and before
	current  *summary
	previous *summary // the slice that ended last. Only its takenBack changes
	spare    *summary // is empty, and takes the place of the present one. Recorder.mu protects it
	_        [32]byte // the next part is in another cache line
}

// A Slice is what was asked from one moment to another.
type Slice struct {
	Begins, Ends time.Time
	Sums
}

// NewRecorder returns one whose first slice begins now. A slice is exact for so many entries of
// customers.
func NewRecorder(now time.Time, customerEntries int) *Recorder {
	r := newRecorder(now, perPart)
	share := customerEntries / partsPerClass
	for i := range partsPerClass {
		p := &r.parts[int(customers)*partsPerClass+i]
		for _, s := range []**summary{&p.current, &p.previous, &p.spare} {
			*s = newSummary(r.seed, firstCustomers)
			(*s).capacity = min(max(share+share/16, perPart), maxCounters) // keys do not spread evenly
		}
	}
	return r
}

func newRecorder(now time.Time, perPart int) *Recorder {
	r := &Recorder{seed: maphash.MakeSeed(), began: now, denied: streaks{}}
	for i := range r.parts {
		p := &r.parts[i]
		p.current, p.previous, p.spare = newSummary(r.seed, perPart), newSummary(r.seed, perPart), newSummary(r.seed, perPart)
	}
	return r
}

func partOf(key []byte, hash uint64) int {
	return int(classOf(key))*partsPerClass + int(hash%partsPerClass)
}

// Add records an answer.
func (r *Recorder) Add(a *Decision) {
	hash := maphash.Bytes(r.seed, a.Key)
	p := &r.parts[partOf(a.Key, hash)]
	p.mu.Lock()
	p.current.add(hash, a, p.previous)
	p.mu.Unlock()
}

// AddAll records the answers of a request. It takes the lock of each part once for up to 64 of them.
func (r *Recorder) AddAll(decisions []Decision) {
	if len(decisions) == 1 {
		r.Add(&decisions[0])
		return
	}
	for len(decisions) > 0 {
		some := decisions[:min(len(decisions), 64)]
		decisions = decisions[len(some):]
		var hashes [64]uint64
		var of [parts]uint64 // has a bit for each answer of a part
		for i := range some {
			hashes[i] = maphash.Bytes(r.seed, some[i].Key)
			of[partOf(some[i].Key, hashes[i])] |= 1 << i
		}
		for i, left := range of {
			if left == 0 {
				continue
			}
			p := &r.parts[i]
			p.mu.Lock()
			p.current.prefetch(&hashes, left)
			for ; left != 0; left &= left - 1 {
				k := bits.TrailingZeros64(left)
				p.current.add(hashes[k], &some[k], p.previous)
			}
			p.mu.Unlock()
		}
	}
}

// Rotate ends the present slice and returns it. Add never waits for more than the exchange of pointers.
func (r *Recorder) Rotate(now time.Time) Slice {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := Slice{Begins: r.began, Ends: now}
	r.began = now
	s.Sums = r.join(func(p *part) Sums {
		p.mu.Lock()
		ended, before := p.current, p.previous
		p.current, p.previous = p.spare, ended
		p.mu.Unlock()
		sums := ended.sums(before)
		before.clear()
		p.spare = before
		return sums
	})
	r.denied.annotate(&s)
	r.totals = addRules(r.totals, s.Rules)
	recent := Slice{s.Begins, s.Ends, s.heaviest(recentEntries)}
	recent.trim(MaxEntries)
	r.ended = append(r.ended, recent)
	if len(r.ended) > recentSlices {
		r.ended = append([]Slice(nil), r.ended[1:]...)
	}
	return s
}

// join puts the sums of all parts together. No key is in two of them.
func (r *Recorder) join(of func(*part) Sums) Sums {
	var all Sums
	var bounds [classes]Bound
	var entries [parts][]Entry
	var rules [parts][]RuleTotal
	for i := range r.parts {
		s := of(&r.parts[i])
		entries[i], rules[i] = s.Entries, s.Rules
		all.Refunds = append(all.Refunds, s.Refunds...)
		bound := &bounds[i/partsPerClass]
		*bound = bound.max(Bound{s.Unseen, s.UnseenHits})
	}
	all.setBounds(bounds)
	all.Entries, all.Rules = slices.Concat(entries[:]...), addRules(rules[:]...)
	return all
}

// Current returns what was counted since the last turn, and goes on counting.
func (r *Recorder) Current(now time.Time) Slice {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.currentLocked(now)
}

func (r *Recorder) currentLocked(now time.Time) Slice {
	s := Slice{r.began, now, r.join(func(p *part) Sums {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.current.sums(p.previous)
	})}
	r.denied.annotate(&s)
	return s
}
