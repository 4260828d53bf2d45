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

// Some limits remember more than a count: lockouts, the values that came, and that an answer has
// forgiven the hits before it. One caller at a time asks for a key of such a limit, so what each
// answer must be follows from those before it.

// A remembered is what nodes may know of a key. The zero one is a key that nobody has asked for.
type remembered struct {
	// of a lockout, offences; of different values, one bit each; of hits that can be forgiven, how
	// many
	n         int
	hit, last time.Duration // when the latest hit was admitted, and when the latest offence was
	forgave   bool          // hits were forgiven since the cluster was split
}

// An ask is a check for such a key.
type ask struct {
	hits  int64
	value int
}

type saying uint8

const (
	passes  saying = iota
	waits          // denied for some seconds
	isOut          // denied for much longer
	unheard        // there was no answer: it may have been counted, or not
)

// A memoryKind is a kind of limit, with a model of it.
type memoryKind struct {
	name, limit string
	next        func(r *rand.Rand) ask
	// decide returns the answer to a check at a time, and what is remembered after it.
	decide func(m remembered, a ask, now time.Duration) (saying, remembered)
	// merge returns what may be remembered when the two sides of a split meet, that with the holder
	// first.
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
		// The other side adds what it has admitted since the split. If it has forgiven hits, these
		// may be what the holder knows.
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
	// forgive is the number of hits that takes back all that were spent, as `outcomes: { clear: 200
	// }` does.
	forgive = -(1<<32 - 1)
	// stale is how long a node may still answer from a denial that it has heard, though the hits
	// were forgiven or their count is on the other side of a split.
	stale = 1200 * time.Millisecond
	// early is by how much sooner a node may count a hit than the check began: it rounds times.
	early = 100 * time.Millisecond
)

// A memory is what the harness knows of a key that has such a limit.
type memory struct {
	*memoryKind
	begins time.Duration // nobody asks for it before
	asking sync.Mutex    // held by the caller that asks for it; protects the following fields

	// may has all that nodes may remember, on each side of a split. Without a split it is the first.
	may     [2][]remembered
	holder  int          // the side that had the holder
	past    []pastMemory // what they remembered before
	account memoryAccount
}

type pastMemory struct {
	remembered
	till time.Duration
}

// A memoryAccount says how the answers compare with the model.
type memoryAccount struct {
	answers, due uint64 // due is how many had to be admitted
	over, under  uint64 // admitted, or denied for too short, that was due to be denied; and the other way round
	example      string // the first wrong answer
}

func newMemory(kind *memoryKind, begins time.Duration) *memory {
	return &memory{memoryKind: kind, begins: begins, may: [2][]remembered{{{}}, nil}}
}

// heard compares an answer with the model, and keeps what may be remembered after it. The node
// decided at some time between two.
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

// loses says that what was remembered since a moment may be forgotten. It reports whether that is
// anything.
func (m *memory) loses(since time.Duration) bool {
	before := len(m.may[0])
	for _, was := range m.past {
		if was.till >= since {
			m.may[0] = appendNew(m.may[0], was.remembered)
		}
	}
	return len(m.may[0]) > before
}

// parts says that there are two sides from now on. Side `of` has the key's holder, and the other
// one may have its copy.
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

// meets says that the two sides are one again.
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

// recall asks a node for a key whose limit remembers more than a count.
func (c *caller) recall(k *Key, to *target) {
	m := k.memory
	if !m.asking.TryLock() {
		return // another caller does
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
	case r.Said == load.Failed:
		got = unheard
	case !d.Allowed && d.RetryMS > (2*firstOut).Milliseconds():
		got = isOut
	case !d.Allowed:
		got = waits
	}
	m.heard(to.side, a, r.Start, r.End, got)
}

// NewMemories makes n keys whose limits remember more than a count, of each kind as many. They come
// into use one after the other.
func (l *Load) NewMemories(prefix string, n int, within time.Duration) []*Key {
	for i := range n {
		m := newMemory(memoryKinds[i%len(memoryKinds)], l.Now()+within*time.Duration(i)/time.Duration(n))
		l.keys = append(l.keys, &Key{Name: fmt.Sprint(prefix, i), Limit: m.limit, At: len(l.keys), memory: m})
	}
	return l.keys[len(l.keys)-n:]
}
