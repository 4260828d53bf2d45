package steering

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	iradix "github.com/hashicorp/go-immutable-radix"
)

// MaxRecords bounds the records in force. There may be twice as many with those that are over and still kept. Only the node that an operator tells refuses more: if
// merging did, two full tables would never agree.
const MaxRecords = 100_000

// parts is for comparing tables: a record belongs to the part id % parts.
const parts = 256

var (
	// ErrFull is returned by Put when MaxRecords are in force.
	ErrFull = fmt.Errorf("the maximum of %d overrides and blocks is reached: remove some first", MaxRecords)
	// ErrNone is returned by Put for the removal of a record that is not there.
	ErrNone = errors.New("no such override or block")

	errStars    = fmt.Errorf("the maximum of %d wildcard overrides and blocks is reached: remove some first", maxStars)
	errManyOver = fmt.Errorf("the maximum of %d overrides and blocks, including expired and removed ones, is reached: nodes retain those for up to 90 days", 2*MaxRecords)
)

// A Table has the records of all operators. Its methods may be called from any goroutine.
type Table struct {
	node    uint64 // start ID, for versions
	changed func()

	mu      sync.Mutex          // protects the following fields
	all     map[uint64]*entry   // by id
	at      map[string][]*entry // the same by place
	touched []string            // places that have changed since the last publish
	names   map[string]int      // how many blocks have a key with these attribute names
	sums    [parts]uint64       // sum of the hashes of each part's records
	highest int64               // stamp
	pushes  int64               // highest Record.Push

	index atomic.Pointer[index] // written under mu
}

// NewTable returns an empty table of a node with a start ID. It calls changed after each change; changed must not block.
func NewTable(node uint64, changed func()) *Table {
	t := &Table{node: node, changed: changed, all: map[uint64]*entry{}, at: map[string][]*entry{}, names: map[string]int{}}
	t.index.Store(&index{places: iradix.New()})
	return t
}

// Put takes in what an operator says to this node, and returns the record with its version.
func (t *Table) Put(now time.Time, r Record) (raw []byte, err error) {
	if err := r.Valid(); err != nil {
		return nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	r.Stamp, r.Node, r.Kept, r.Push = max(now.UnixMilli(), t.highest+1), t.node, 0, t.pushOf(&r)
	old := t.all[hash(r.identity())]
	switch {
	case r.Removed && (old == nil || old.Removed):
		return nil, ErrNone
	case !r.Removed:
		if err := t.roomFor(now, old); err != nil {
			return nil, err
		}
		if !t.roomForStar(now, placeOf(&r)) {
			return nil, errStars
		}
	}
	if old != nil {
		r.Kept = min(old.forgetAfter().UnixMilli(), r.Stamp+keepReplaced.Milliseconds())
	}
	e, err := newEntry(&r)
	if err != nil {
		return nil, err
	}
	t.store(old, e)
	t.publish()
	return e.raw, nil
}

// Newer returns the record that has taken the place of one that Put has returned, or nil.
func (t *Table) Newer(than json.RawMessage) *Record {
	newer := t.newerThan([]json.RawMessage{than})
	if len(newer) == 0 {
		return nil
	}
	e, err := readEntry(newer[0])
	if err != nil {
		return nil
	}
	return &e.Record
}

// roomFor returns an error if there is no room for one more record in force, in the place of an old one, which may be nil.
func (t *Table) roomFor(now time.Time, old *entry) error {
	if len(t.all) < MaxRecords || old != nil && old.InForce(now) {
		return nil
	}
	inForce := 0
	for _, e := range t.all {
		if e.InForce(now) {
			inForce++
		}
	}
	switch {
	case inForce >= MaxRecords:
		return ErrFull
	case old == nil && len(t.all) >= 2*MaxRecords:
		return errManyOver
	}
	return nil
}

// roomForStar returns false if a place is that of a new group with a star, and maxStars others are in force.
func (t *Table) roomForStar(now time.Time, place string) bool {
	if !hasStar(place) || len(t.index.Load().groups) < maxStars {
		return true
	}
	t.forgetLocked(now)
	return len(t.index.Load().groups) < maxStars || t.said(place) != nil
}

// Merge takes in records of another member, or from disk, and returns those that were news. The error is that of the first one that cannot be read.
func (t *Table) Merge(now time.Time, raws []json.RawMessage) (news []Record, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, raw := range raws {
		e, bad := readEntry(raw)
		if bad != nil {
			err = cmp.Or(err, bad)
			continue
		}
		old := t.all[e.id]
		if old != nil && !e.version().newer(old.version()) || now.After(e.forgetAfter()) {
			continue
		}
		t.store(old, e)
		news = append(news, e.Record)
	}
	t.publish()
	return news, err
}

// store puts an entry in the place of an old one of its identity, which may be nil. Then publish.
func (t *Table) store(old, e *entry) {
	if old != nil {
		t.remove(old)
	}
	t.all[e.id], e.over = e, e.Removed
	t.at[e.place], t.touched = append(t.at[e.place], e), append(t.touched, e.place)
	t.sums[e.id%parts] += e.sum
	t.highest, t.pushes = max(t.highest, e.Stamp), max(t.pushes, e.Push)
}

// remove takes an entry out. Then publish.
func (t *Table) remove(e *entry) {
	delete(t.all, e.id)
	t.touched = append(t.touched, e.place)
	t.sums[e.id%parts] -= e.sum
	rest := slices.DeleteFunc(t.at[e.place], func(o *entry) bool { return o == e })
	if t.at[e.place] = rest; len(rest) == 0 {
		delete(t.at, e.place)
	}
}

// Forget drops records that are over for everybody. Those that are over and still kept leave the index.
func (t *Table) Forget(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.forgetLocked(now)
}

func (t *Table) forgetLocked(now time.Time) {
	for _, e := range t.all {
		switch over := !e.InForce(now); {
		case now.After(e.forgetAfter()):
			t.remove(e)
		case over != e.over:
			e.over, t.touched = over, append(t.touched, e.place)
		}
	}
	t.publish()
}

// get returns the last record of a kind about a key, also if it is a removal. Nil: there is none.
func (t *Table) get(kind, key string) *Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e := t.all[hash((&Record{Kind: kind, Key: key}).identity())]; e != nil {
		return &e.Record
	}
	return nil
}

// Policies returns what operators have said last about all policies: the files that they have pushed, or the removal of these. Nil: nothing.
func (t *Table) Policies() *Record { return t.get(Policies, PoliciesKey) }

// Revocation returns the stamp of the revocation of a key's links. 0: there is none.
func (t *Table) Revocation(key string) int64 {
	if r := t.get(Revocation, key); r != nil {
		return r.Stamp
	}
	return 0
}

// List returns the overrides and blocks that are in force at a time, by key.
func (t *Table) List(now time.Time) []Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []Record
	for _, e := range t.all {
		if (e.Kind == Override || e.Kind == Block) && e.InForce(now) {
			list = append(list, e.Record)
		}
	}
	slices.SortFunc(list, func(a, b Record) int {
		return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Policy, b.Policy), cmp.Compare(a.Rule, b.Rule))
	})
	return list
}
