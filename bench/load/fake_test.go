package load

import (
	"errors"
	"fmt"
	"sync"
	"time"
)

// A fakeLimiter is an in-memory target that counts exactly, unless a test injects a fault.
type fakeLimiter struct {
	extra     uint64              // extra hits admitted per key
	denyAll   bool                // admits nothing
	burns     bool                // a denied check spends its hits in the limits that had capacity
	leased    uint64              // hits of each key that are leased out, until leasesEnd
	leasesEnd time.Time           //
	fail      func(n int) bool    // whether the n-th request gets no response
	before    func(caller, n int) // called before every request, n of this caller
	made      func(keys []uint32) // called with every request
	mu        sync.Mutex          // protects following fields
	w         *Workload           //
	spent     map[string]uint64   // by key and limit
	requested int                 // requests of all callers
	closed    int                 // callers closed
}

func (f *fakeLimiter) Refills() bool { return false }
func (f *fakeLimiter) Spends() bool  { return true }
func (f *fakeLimiter) Close()        {}

func (f *fakeLimiter) Caller(i int, w *Workload, _ string) (Caller, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.spent == nil {
		f.spent = map[string]uint64{}
	}
	f.w = w
	return &fakeCaller{f: f, i: i}, nil
}

// take uses only the COUNT of limits, because the windows outlast every test.
func (f *fakeLimiter) take(key uint32, hits uint64, limits []string) Reply {
	verdict := Admitted
	if f.denyAll {
		return Denied
	}
	var room []string
	for _, l := range limits {
		var count uint64
		if _, err := fmt.Sscanf(l, "%d/", &count); err != nil {
			panic(err)
		}
		if time.Now().Before(f.leasesEnd) {
			count -= f.leased
		}
		id := fmt.Sprint(key, " ", l)
		if f.spent[id]+hits > count+f.extra {
			verdict = Denied
		} else {
			room = append(room, id)
		}
	}
	if verdict == Admitted || f.burns {
		for _, id := range room {
			f.spent[id] += hits
		}
	}
	return verdict
}

type fakeCaller struct {
	f    *fakeLimiter
	i, n int
}

func (c *fakeCaller) Check(keys []uint32, other *Terms, replies []Reply, via *ViaCounts) error {
	f := c.f
	if other != nil { // from Finish
		f.mu.Lock()
		defer f.mu.Unlock()
		replies[0] = f.take(keys[0], uint64(other.Hits), other.Limits)
		return nil
	}
	if f.before != nil {
		f.before(c.i, c.n)
	}
	c.n++
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requested++
	if f.made != nil {
		f.made(keys)
	}
	for i, k := range keys {
		t := f.w.TermsOf(k)
		replies[i] = f.take(k, uint64(t.Hits), t.Limits)
		if f.leased > 0 {
			via[viaLease]++
		} else {
			via[0]++
		}
	}
	if f.fail != nil && f.fail(f.requested) {
		for i := range replies {
			replies[i] = Failed // counted, but the response was lost
		}
		return errors.New("no response")
	}
	return nil
}

func (c *fakeCaller) Close() {
	c.f.mu.Lock()
	defer c.f.mu.Unlock()
	c.f.closed++
}
