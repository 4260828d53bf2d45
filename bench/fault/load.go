package fault

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/bench/load"
)

// usualWait is how long a node may take for one check, unless it is told otherwise. One that takes
// patient times as long is gone.
const (
	usualWait = time.Second
	patient   = 4
)

// A Load asks all nodes that are up for all keys in use, and records every answer. Its methods are
// for the one goroutine that tells the story; the callers are its own.
type Load struct {
	// Wait is how long a node may take for one check. It is set before the load begins.
	Wait time.Duration

	zero    time.Time
	targets []*target
	keys    []*Key
	callers []*caller
	lapses  []lapse
	pace    *rate.Limiter // of all callers together
	stop    context.CancelFunc
	wg      sync.WaitGroup
	paused  bool
	gate    sync.RWMutex // held for reading by each caller while it asks, for writing while the load is paused

	mu sync.Mutex
	// protects following fields
	up      []*target // the callers ask these nodes
	inUse   []*Key    // for these keys
	brief   bool      // every second caller makes a connection for each check
	records []Record  // read while the load is paused or closed
}

// A target is a node to ask, from one start to the next: connections to what it was before are of
// no use.
type target struct {
	name string
	addr string
	at   uint8 // its place among the targets
	side int   // of a split
	// proxy: it is none of the nodes, but asks them about each request. Keys are those of a policy
	// then.
	proxy bool
}

// A lapse is a time in which a node could not answer: from is when it was killed or stopped.
type lapse struct {
	to         uint8
	from, till time.Duration
}

const forever = time.Duration(1<<63 - 1)

// NewLoad returns a load of so many callers at so many checks a second in all; 0 is as fast as they
// can. It is paused.
func NewLoad(callers int, perSecond int64) *Load {
	ctx, stop := context.WithCancel(context.Background())
	l := &Load{zero: time.Now(), stop: stop, Wait: usualWait, pace: rate.NewLimiter(0, 1)}
	l.Rate(perSecond)
	l.Pause()
	for i := range callers + 1 { // the last caller is the story's own: see Finish
		c := &caller{load: l, rand: rand.New(rand.NewPCG(uint64(i), 1)), conns: map[*target]*load.Conn{}, node: i, brief: i%2 == 1}
		l.callers = append(l.callers, c)
		if i < callers {
			l.wg.Go(func() { c.run(ctx) })
		}
	}
	return l
}

// Close ends the load, waits for its last answers and closes its connections. It may be called twice.
func (l *Load) Close() {
	l.stop()
	l.Resume()
	l.wg.Wait()
	for _, c := range l.callers {
		for _, conn := range c.conns {
			conn.Close()
		}
	}
}

// Now is the time since the load was made, by which all is recorded.
func (l *Load) Now() time.Duration { return time.Since(l.zero) }

// NewKeys makes n more keys; see newKeys. They are asked for once they are in use.
func (l *Load) NewKeys(prefix string, n int, mid uint32) []*Key {
	keys := newKeys(prefix, n, mid, len(l.keys))
	l.keys = append(l.keys, keys...)
	return keys
}

func (l *Load) Use(keys []*Key) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inUse = keys
}

// Brief has half of the callers make a connection for each check.
func (l *Load) Brief() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.brief = true
}

// Rate changes how many checks a second there are in all; 0 is as many as callers can.
func (l *Load) Rate(perSecond int64) {
	l.pace.SetLimit(rate.Limit(perSecond))
	if perSecond == 0 {
		l.pace.SetLimit(rate.Inf)
	}
}

// Pause waits until every check that is under way is answered, and lets none begin.
func (l *Load) Pause() {
	if !l.paused {
		l.gate.Lock()
		l.paused = true
	}
}

func (l *Load) Resume() {
	if l.paused {
		l.paused = false
		l.gate.Unlock()
	}
}

// Up has the callers ask this node, too, which has just started.
func (l *Load) Up(name, addr string) *target {
	t := &target{name: name, addr: addr, at: uint8(len(l.targets))}
	l.targets = append(l.targets, t)
	l.Back(name)
	return t
}

// Back has the callers ask this node again, over the connections that they have: it was stopped,
// and runs on.
func (l *Load) Back(name string) {
	l.Avoid(name)
	t := l.target(name)
	for i := range l.lapses {
		if l.lapses[i].to == t.at && l.lapses[i].till == forever {
			l.lapses[i].till = l.Now()
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.up = append(l.up, t)
}

// Avoid has the callers ask this node no more. What is on its way to it is to be answered.
func (l *Load) Avoid(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.up = slices.DeleteFunc(l.up, func(t *target) bool { return t.name == name })
}

// Lose has the callers ask this node no more, and says that from now on it can answer nothing: it
// is about to be killed or stopped.
func (l *Load) Lose(name string) {
	l.Avoid(name)
	l.Excuse(name, l.Now(), forever)
}

// Excuse says that between two moments this node may fail to answer: it has only begun. Hits that
// it admits are counted all the same.
func (l *Load) Excuse(name string, from, till time.Duration) {
	l.lapses = append(l.lapses, lapse{to: l.target(name).at, from: from, till: till})
}

// target returns the node as it was started last.
func (l *Load) target(name string) *target {
	for _, t := range slices.Backward(l.targets) {
		if t.name == name {
			return t
		}
	}
	return nil
}

// Finish asks for every key until all nodes that are up deny it, twice, and records that, too. Most
// of what is left of a large COUNT is taken in one check. The load is paused and stays so.
func (l *Load) Finish(ctx context.Context, keys []*Key) error {
	if len(l.up) == 0 {
		return errors.New("ask for the last hits: no node is up")
	}
	for i, k := range keys {
		if k.memory == nil { // else each answer was judged already
			l.callers[len(l.callers)-1].exhaust(ctx, k, l.up, i)
		}
	}
	return ctx.Err()
}
