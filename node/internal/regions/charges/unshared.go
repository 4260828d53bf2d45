package charges

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// A counter does not say which rule it belongs to. So the totals of local and fair limits are recognized by
// what a counter does say: its window, its algorithm and its key.

// A Class is the counters of one window and algorithm.
type Class struct {
	Window    bucket.Window    `json:"window"`
	Algorithm bucket.Algorithm `json:"algorithm"`
	// Key is table.ID.Key if only one key has such a counter, and otherwise 0.
	Key uint64 `json:"key,omitempty"`
}

// Classes has at most one Class for each window and algorithm.
type Classes []Class

// maxClasses bounds Classes, because a direct check can have any window.
const maxClasses = 1000

func (all Classes) index(c Class) int {
	return slices.IndexFunc(all, func(o Class) bool { return o.Window == c.Window && o.Algorithm == c.Algorithm })
}

func (all Classes) has(c Class) bool {
	i := all.index(c)
	return i >= 0 && (all[i].Key == 0 || all[i].Key == c.Key)
}

// Has reports whether a total belongs to one of the classes.
func (all Classes) Has(t *table.Total) bool {
	return all.has(Class{t.ID.Window(), t.Algorithm, t.ID.Key})
}

// With returns the union with more classes. It may change all.
func (all Classes) With(more ...Class) Classes {
	for _, c := range more {
		switch i := all.index(c); {
		case i >= 0 && all[i].Key != c.Key:
			all[i].Key = 0
		case i < 0 && len(all) < maxClasses && table.IsCompared(c.Window, c.Algorithm):
			all = append(all, c)
		}
	}
	return all
}

// Unshared collects classes on the path of a check. The zero value is empty. It is safe for concurrent use.
type Unshared struct {
	mu      sync.Mutex // serializes changes
	classes atomic.Pointer[Classes]
}

// Add adds a class, unless its window is too short to be compared.
func (u *Unshared) Add(c Class) {
	if known := u.Classes(); !table.IsCompared(c.Window, c.Algorithm) || known.has(c) || len(known) >= maxClasses {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.classes.Store(new(slices.Clone(u.Classes()).With(c)))
}

// Classes returns what was added. The caller must not change it.
func (u *Unshared) Classes() Classes {
	if all := u.classes.Load(); all != nil {
		return *all
	}
	return nil
}
