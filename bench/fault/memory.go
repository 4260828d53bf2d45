package fault

import (
	"fmt"
	"math/bits"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/transport/wire"
)

// Stateful limits store more than a count: lockouts, distinct values, and hits that a response has cleared. Only one caller at a time checks such a key, so a model can predict each decision from the previous ones.

// A limitState is a state that the nodes may hold for a key. The zero value is an unused key.
type remembered struct {
	// n counts violations for a lockout, is a bit set for distinct values, and counts hits otherwise.
	n         int
	hit, last time.Duration // times of the latest admitted hit and the latest violation
	forgave   bool          // hits were cleared since the network partition began
}

// A modelCheck is a check for such a key.
type ask struct {
	hits  int64
	value int
}

type saying uint8

const (
	passes  saying = iota
	waits          // denied for some seconds
	isOut          // denied for much longer
	unheard        // no response: the check may or may not have been counted
)

// A limitModel is a kind of stateful limit, with its reference model.
type memoryKind struct {
	name, limit string
	next        func(r *rand.Rand) ask
	// decide returns the outcome of a check at a given time, and the state after it.
	decide func(m remembered, a ask, now time.Duration) (saying, remembered)
	// merge returns the possible states after a network partition heals.
	merge func(holder, other remembered) []remembered
}

const (
	mostKnown = 3               // hits, or different values
	firstOut  = 5 * time.Second // the first lockout, and the window of the limit that has it
)

var memoryKinds = [...]*memoryKind{
	{
		name: "lockouts", limit: "1/5s lockout=5s/1h",
		next: func(*rand.Rand) ask { return ask{hits: 1} },
		decide: func(m remembered, _ ask, now time.Duration) (saying, remembered) {
			switch {
			case m.n > 1:
				return isOut, m
			case m.n == 1 && now < m.last+firstOut:
				return waits, m
			case m.hit == 0 || now >= m.hit+firstOut:
				m.hit = now
				return passes, m
			case m.n == 1:
				return isOut, remembered{n: 2}
			}
			return waits, remembered{n: 1, last: now}
		},
		merge: func(a, b remembered) []remembered {
			if a.n > 1 || b.n > 1 {
				return []remembered{{n: 2}}
			}
			return []remembered{{n: max(a.n, b.n), hit: max(a.hit, b.hit), last: max(a.last, b.last)}}
		},
	},
	{
		name: "different values", limit: fmt.Sprint(mostKnown, "/1h distinct"),
		next: func(r *rand.Rand) ask { return ask{1, 1 + r.IntN(2*mostKnown)} },
		decide: func(m remembered, a ask, _ time.Duration) (saying, remembered) {
			if bits.OnesCount(uint(m.n&^(1<<a.value))) >= mostKnown {
				return isOut, m
			}
			return passes, remembered{n: m.n | 1<<a.value}
		},
		merge: func(a, b remembered) []remembered { return []remembered{{n: a.n | b.n}} },
	},
	{
		name: "forgiven hits", limit: fmt.Sprint(mostKnown, "/1h"),
		next: func(r *rand.Rand) ask { return ask{hits: []int64{1, 1, 1, 1, forgive}[r.IntN(5)]} },
		decide: func(m remembered, a ask, _ time.Duration) (saying, remembered) {
			switch {
			case a.hits < 0:
				return passes, remembered{forgave: true}
			case m.n >= mostKnown:
				return isOut, m
			}
			return passes, remembered{n: m.n + 1, forgave: m.forgave}
		},
		// The other side adds what it admitted during the network partition. If it cleared hits, that may also clear the holder's.
		merge: func(a, b remembered) (all []remembered) {
			if b.forgave {
				return []remembered{{n: b.n}, {n: a.n + b.n}}
			}
			for n := a.n; n <= a.n+b.n; n++ {
				all = append(all, remembered{n: n})
			}
			return all
		},
	},
}

const (
	// clearAll is the number of hits that refunds everything spent, as `outcomes: { clear: 200 }` does.
	forgive = -(1<<32 - 1)
	// staleDenial is how long a node may still use a cached denial after the hits were cleared, or their counter ended up on the other side of a network partition.
	stale = 1200 * time.Millisecond
	// timeRounding is how much earlier than the start of a check a node may count its hit, because nodes round times.
	early = 100 * time.Millisecond
)

// A keyModel tracks the possible states of one key with a stateful limit.
type memory struct {
	*memoryKind
	begins time.Duration // the key gets no checks before this time
	asking sync.Mutex    // held during a check; protects the following fields

	// possible has the possible states on each side of a network partition. Without one, only side 0 is used.
	may     [2][]remembered
	holder  int          // the side that had the holder
	past    []pastMemory // earlier states, to which a crash may revert
	account memoryAccount
}

type pastMemory struct {
	remembered
	till time.Duration
}

// A modelAccount compares the decisions with the model.
type memoryAccount struct {
	answers, due uint64 // due counts the checks that had to be admitted
	over, under  uint64 // decisions that were more lenient, and stricter, than the model
	example      string // the first wrong decision
}

func newMemory(kind *memoryKind, begins time.Duration) *memory {
	return &memory{memoryKind: kind, begins: begins, may: [2][]remembered{{{}}, nil}}
}

// observe compares a decision with the model, and updates the possible states. The node decided at some time between from and till.
func (m *memory) heard(side int, a ask, from, till time.Duration, got saying) {
	var fits, all, before []remembered
	least, most := isOut, passes
	for _, was := range m.may[side] {
		for _, at := range [...]time.Duration{max(from-early, 1), till} {
			due, now := m.decide(was, a, at)
			least, most = min(least, due), max(most, due)
			all = appendNew(all, now)
			if due == got || got == unheard {
				fits = appendNew(fits, now)
				if now != was {
					before = appendNew(before, was)
				}
			}
		}
	}
	if got == unheard {
		m.changed(before, till)
		for _, was := range m.may[side] {
			fits = appendNew(fits, was)
		}
		m.may[side] = fits
		return
	}
	m.account.answers++
	if a.hits > 0 && least == passes && (got == passes || most == passes) {
		m.account.due++
	}
	if len(fits) == 0 {
		fits = all
		if got > most {
			m.account.under++
		} else {
			m.account.over++
		}
		if m.account.example == "" {
			m.account.example = fmt.Sprintf("%s, %s: %+v asked at %.2f s: %v, want %v; remembered was one of %+v", m.name, m.limit, a, from.Seconds(), got, most, m.may[side])
		}
	}
	m.changed(before, till)
	m.may[side] = fits
	if a.hits < 0 {
		m.begins = till + stale
	}
}

func (m *memory) changed(before []remembered, at time.Duration) {
	for _, was := range before {
		m.past = append(m.past, pastMemory{was, at})
	}
	m.past = m.past[max(0, len(m.past)-32):]
}

func appendNew(list []remembered, m remembered) []remembered {
	if slices.Contains(list, m) {
		return list
	}
	return append(list, m)
}

// allowLoss makes the states since a given time possible again, because a crash may lose the later changes. It reports whether that added any state.
func (m *memory) loses(since time.Duration) bool {
	before := len(m.may[0])
	for _, was := range m.past {
		if was.till >= since {
			m.may[0] = appendNew(m.may[0], was.remembered)
		}
	}
	return len(m.may[0]) > before
}

// split starts a network partition. Side `of` has the key's holder, and the other side may have its replica.
func (m *memory) parts(of int, copied bool) {
	known := slices.Clone(m.may[0])
	for i := range known {
		known[i].forgave = false
	}
	m.holder = of
	m.may[of], m.may[1-of] = known, []remembered{{}}
	if copied {
		m.may[1-of] = slices.Clone(known)
	}
}

// heal ends the network partition.
func (m *memory) meets() {
	var all []remembered
	for _, a := range m.may[m.holder] {
		for _, b := range m.may[1-m.holder] {
			for _, both := range m.merge(a, b) {
				all = appendNew(all, both)
			}
		}
	}
	m.may = [2][]remembered{all, nil}
}

// checkModeled sends one check for a key with a stateful limit, and verifies the decision.
func (c *caller) recall(k *Key, to *target) {
	m := k.memory
	if !m.asking.TryLock() {
		return // another caller is checking it
	}
	defer m.asking.Unlock()
	if c.load.Now() < m.begins {
		return
	}
	a := m.next(c.rand)
	check := wire.Check{Key: k.Name, Limits: []string{m.limit}, Hits: &a.hits}
	if a.value > 0 {
		check.Value = fmt.Sprint("value ", a.value)
	}
	r, d := c.exchange(k, check, to, false)
	got := passes
	switch {
	case r.Reply == load.Failed:
		got = unheard
	case !d.Allowed && d.RetryMS > (2*firstOut).Milliseconds():
		got = isOut
	case !d.Allowed:
		got = waits
	}
	m.heard(to.side, a, r.Start, r.End, got)
}

// NewModeledKeys adds n keys with stateful limits, equally many of each kind. They come into use one after another.
func (l *Load) NewMemories(prefix string, n int, within time.Duration) []*Key {
	for i := range n {
		m := newMemory(memoryKinds[i%len(memoryKinds)], l.Now()+within*time.Duration(i)/time.Duration(n))
		l.keys = append(l.keys, &Key{Name: fmt.Sprint(prefix, i), Limit: m.limit, Index: len(l.keys), memory: m})
	}
	return l.keys[len(l.keys)-n:]
}
