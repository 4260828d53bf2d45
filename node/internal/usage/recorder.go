package usage

import (
	"hash/maphash"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport/lifetime"
)

const (
	// SliceTime is how often to call Rotate. A crash loses at most this much usage.
	SliceTime = 5 * time.Second
	// recentSlices ended slices and the current one make up the last minute.
	recentSlices = 11
	// Keys are spread over parts, each with its own lock, to reduce contention.
	partsPerClass = 8
	parts         = partsPerClass * int(classes)
	// perPart is the capacity of a part for addresses. A part for customers starts at
	// firstCustomers, and grows.
	perPart        = 1024
	firstCustomers = 128
	// recentEntries bounds each of the slices that are kept for reports of the last minute.
	recentEntries = 4096
)

// A Decision is the outcome of one check under one rule.
type Decision struct {
	Key  []byte
	Rule Rule
	// Calendar is that of the rule's monthly limit, if it has one.
	Calendar Calendar
	// Columns are those of the check, if it has any.
	Columns []byte
	Allowed bool
	// WouldDeny says that a shadow rule would have denied the request.
	WouldDeny bool
	// IsRepeat says that another decision counts the same request under the same key.
	IsRepeat bool
	// Corrects says that this is not a request: Hits adjusts the cost of earlier ones.
	Corrects bool
	// Undone is a correction that takes back one allowed request, which cost Hits.
	Undone bool
	// IsUnknown says that only an upper bound of a correction is known. Hits is added to the key's
	// error, and with Allowed so is one request.
	IsUnknown        bool
	Hits             int64  // the cost of the request if it is allowed
	Estimated        int64  // the part of Hits that is an estimate
	Limit, Remaining uint32 // both 0 if unknown
	// Assumption is nil unless the cost rests on one.
	Assumption *lifetime.Assumption
}

// A Recorder counts this node's decisions. It is safe for concurrent use.
type Recorder struct {
	seed     maphash.Seed
	parts    [parts]part
	hints    [parts]atomic.Pointer[cellHint] // apart from the parts, whose cache lines change with each decision
	requests requestCounter
	crowding *crowding // of the parts for customers
	// isWatched makes the next decision send to woken.
	isWatched atomic.Bool
	woken     chan struct{}
	running   atomic.Int64

	mu     sync.Mutex  // protects the rest
	ended  []Slice     // the newest last
	totals []RuleTotal // of all ended slices
	denied streaks
	onsets onsets
	began  time.Time // the start of the current slice
}

type part struct {
	mu      sync.Mutex // protects current
	current *summary
	spare   *summary // empty, becomes current at the next Rotate; protected by Recorder.mu
	_       [40]byte // avoids false sharing with the next part
}

// A cellHint says what a part reads to count a decision of one rule. It is immutable, and may be
// outdated. Only the addresses of cells and total are used.
type cellHint struct {
	cells []cell
	total *Counts
	salt  uint64
}

// A Slice is the usage between two rotations.
type Slice struct {
	Begins, Ends time.Time
	Sums
	// HasRunning says that some requests had started, but were not counted yet, when the slice ended.
	HasRunning bool
}

// NewRecorder returns a recorder whose first slice begins now. A slice is exact for up to
// customerEntries entries of customers.
func NewRecorder(now time.Time, customerEntries int) *Recorder {
	r := newRecorder(now, perPart)
	share := customerEntries / partsPerClass
	capacity := min(max(share+share/16, perPart), maxCounters) // keys do not spread evenly
	// Rules that give way keep enough counters for their heaviest keys.
	r.crowding = &crowding{part: capacity * 5 / 4 / RulesPerCustomer, wanted: capacity / 8, needed: 1}
	for i := range partsPerClass {
		p := &r.parts[int(customers)*partsPerClass+i]
		for _, s := range []**summary{&p.current, &p.spare} {
			*s = newSummary(r.seed, firstCustomers)
			(*s).capacity, (*s).crowding = capacity, r.crowding
		}
	}
	return r
}

// DroppingFirst makes a new recorder drop the entries of login rules before any customer, and returns it.
func (r *Recorder) DroppingFirst(isLogin LoginTest) *Recorder {
	r.crowding.isLogin = isLogin
	return r
}

func newRecorder(now time.Time, perPart int) *Recorder {
	r := &Recorder{seed: maphash.MakeSeed(), began: now, denied: streaks{}, woken: make(chan struct{}, 1)}
	for i := range r.parts {
		p := &r.parts[i]
		p.current = newSummary(r.seed, perPart)
		p.spare = newSummary(r.seed, perPart)
	}
	return r
}

func partOf(key []byte, hash uint64) int {
	return int(classOf(key))*partsPerClass + int(hash%partsPerClass)
}

// Add records a decision.
func (r *Recorder) Add(a *Decision) {
	hash := maphash.Bytes(r.seed, a.Key)
	i := partOf(a.Key, hash)
	p := &r.parts[i]
	p.mu.Lock()
	p.current.add(hash, a)
	r.updateHint(i)
	p.mu.Unlock()
	r.wake()
}

// updateHint follows the cells of a part, which must be locked and must have counted a decision.
func (r *Recorder) updateHint(part int) {
	s := r.parts[part].current
	if hint := r.hints[part].Load(); hint == nil || &hint.cells[0] != &s.cells[0] {
		rule := &s.rules[s.last]
		r.hints[part].Store(&cellHint{s.cells, &rule.Counts, rule.salt})
	}
}

func (h *cellHint) prefetchCell(hash uint64) {
	table.PrefetchAt(unsafe.Pointer(&h.cells[cellOf(hash^h.salt, h.cells)]))
}

// Prefetch starts to load what Add will read for a key into the CPU cache, and does not wait for it.
// It assumes the first rule of the slice; a wrong guess is harmless.
func (r *Recorder) Prefetch(key []byte) {
	hash := maphash.Bytes(r.seed, key)
	i := partOf(key, hash)
	if hint := r.hints[i].Load(); hint != nil {
		hint.prefetchCell(hash)
		// Another processor has probably written these last.
		table.PrefetchAt(unsafe.Pointer(&r.parts[i]))
		table.PrefetchAt(unsafe.Pointer(hint.total))
	}
}

// Running adds to the number of requests whose decisions are yet to be added. Subtract a request only
// after its decisions, so that it is always in a slice or running.
func (r *Recorder) Running(delta int) {
	r.running.Add(int64(delta))
	if delta > 0 {
		r.wake()
	}
}

// Woken receives a value after the first decision or running request of each slice.
func (r *Recorder) Woken() <-chan struct{} { return r.woken }

// wake must follow the counting, and Rotate must set isWatched before it swaps. Then no decision is
// both missing from the ended slice and unannounced.
func (r *Recorder) wake() {
	if r.isWatched.Load() && r.isWatched.Swap(false) {
		select {
		case r.woken <- struct{}{}:
		default:
		}
	}
}

// AddAll records the decisions of a request. It locks each part once per 64 decisions.
func (r *Recorder) AddAll(decisions []Decision) {
	if len(decisions) == 1 {
		r.Add(&decisions[0])
		return
	}
	for len(decisions) > 0 {
		some := decisions[:min(len(decisions), 64)]
		decisions = decisions[len(some):]
		var hashes [64]uint64
		var of [parts]uint64 // has a bit for each decision of a part
		for i := range some {
			hashes[i] = maphash.Bytes(r.seed, some[i].Key)
			part := partOf(some[i].Key, hashes[i])
			of[part] |= 1 << i
			if hint := r.hints[part].Load(); hint != nil {
				hint.prefetchCell(hashes[i])
			}
		}
		for i, left := range of {
			if left == 0 {
				continue
			}
			p := &r.parts[i]
			p.mu.Lock()
			p.current.prefetchCounters(&hashes, left)
			for ; left != 0; left &= left - 1 {
				k := bits.TrailingZeros64(left)
				p.current.add(hashes[k], &some[k])
			}
			r.updateHint(i)
			p.mu.Unlock()
		}
		r.wake()
	}
}

// Rotate ends the current slice and returns it. It blocks Add only while it swaps pointers.
func (r *Recorder) Rotate(now time.Time) Slice {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := Slice{Begins: r.began, Ends: now}
	r.began = now
	r.isWatched.Store(true)
	s.HasRunning = r.running.Load() > 0 // before the swap, or a request that ends now could be in neither
	s.Sums = r.join(func(p *part, entries []Entry) Sums {
		p.mu.Lock()
		ended := p.current
		p.current = p.spare
		p.mu.Unlock()
		sums := ended.sums(entries)
		ended.clear()
		p.spare = ended
		return sums
	})
	r.requests.rotate(s.Begins, s.Ends)
	r.denied.annotate(&s)
	r.totals = addRules(r.totals, s.Rules)
	recent := Slice{Begins: s.Begins, Ends: s.Ends, Sums: s.heaviest(recentEntries)}
	recent.trim(MaxEntries)
	recent.compactKeys()
	r.onsets = r.onsets.next(&recent)
	r.ended = append(r.ended, recent)
	if len(r.ended) > recentSlices {
		r.ended = append([]Slice(nil), r.ended[1:]...)
	}
	return s
}

// join combines the sums of all parts, whose keys are disjoint. of appends a part's entries to those
// that it is given, because all of them together take megabytes.
func (r *Recorder) join(of func(*part, []Entry) Sums) Sums {
	var all Sums
	if n := r.countEntries(); n > 0 {
		all.Entries = make([]Entry, 0, n+n/16) // more may be added meanwhile
	}
	var bounds [classes]Bound
	var rules [parts][]RuleTotal
	for i := range r.parts {
		s := of(&r.parts[i], all.Entries)
		all.Entries, rules[i] = s.Entries, s.Rules
		bound := &bounds[i/partsPerClass]
		*bound = bound.max(Bound{s.Unseen, s.UnseenHits})
		if class(i/partsPerClass) == customers {
			for _, rule := range s.Inexact {
				all.Inexact = withRule(all.Inexact, rule)
			}
		}
	}
	all.setBounds(bounds)
	all.Rules = addRules(rules[:]...)
	return all
}

// countEntries returns how many entries the current slice has.
func (r *Recorder) countEntries() (n int) {
	for i := range r.parts {
		p := &r.parts[i]
		p.mu.Lock()
		n += len(p.current.counters)
		p.mu.Unlock()
	}
	return n
}

// Current returns the slice since the last Rotate, without ending it.
func (r *Recorder) Current(now time.Time) Slice {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.currentLocked(now)
}

func (r *Recorder) currentLocked(now time.Time) Slice {
	s := Slice{Begins: r.began, Ends: now, Sums: r.join(func(p *part, entries []Entry) Sums {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.current.sums(entries)
	})}
	r.denied.annotate(&s)
	return s
}

// Totals returns those of each rule, up to the last Rotate. The caller must not change them.
func (r *Recorder) Totals() []RuleTotal {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.totals
}
