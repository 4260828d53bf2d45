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

// defaultWait is the default timeout of a check. A node that takes giveUpFactor times as long is
// considered gone.
const (
	defaultWait  = time.Second
	giveUpFactor = 4
)

// A Load sends checks for the keys in use to all nodes that are up, and records every response.
// Only the goroutine that runs the scenario may call its methods. The callers run in their own
// goroutines.
type Load struct {
	// Wait is the timeout of a check. Set it before the load starts.
	Wait time.Duration
	// ToHolder makes the callers follow the holders that responses name, as the Go client does. Unlike
	// that client they never retry, so each failure shows. Set it before the load starts.
	ToHolder bool

	zero    time.Time
	targets []*target
	keys    []*Key
	callers []*caller
	outages []outage
	pace    *rate.Limiter // of all callers together
	stop    context.CancelFunc
	wg      sync.WaitGroup
	paused  bool
	gate    sync.RWMutex // read-locked by each caller during a check, write-locked while the load is paused

	mu sync.Mutex
	// protects following fields
	up         []*target // the nodes that get checks
	inUse      []*Key    // the keys that are checked
	shortConns bool      // every second caller opens a connection for each check
	records    []Record  // read while the load is paused or closed

	holders map[*Key]string // see ToHolder
}

// A target is one run of a node. A restart creates a new target, because the old connections are
// useless.
type target struct {
	name  string
	addr  string
	index uint8 // position in Load.targets
	side  int   // side of a network partition
	// proxy marks a proxy that calls the nodes for each request. Its keys come from a policy.
	proxy bool
}

// An outage is a period in which a node could not respond, starting when it was killed or stopped.
type outage struct {
	to         uint8
	from, till time.Duration
}

const forever = time.Duration(1<<63 - 1)

// NewLoad returns a paused load with the given number of callers and total rate. A rate of 0 is
// unlimited.
func NewLoad(callers int, perSecond int64) *Load {
	ctx, stop := context.WithCancel(context.Background())
	l := &Load{zero: time.Now(), stop: stop, Wait: defaultWait, pace: rate.NewLimiter(0, 1)}
	l.holders = map[*Key]string{}
	l.Rate(perSecond)
	l.Pause()
	for i := range callers + 1 { // the extra caller is for Finish
		c := &caller{load: l, rand: rand.New(rand.NewPCG(uint64(i), 1)), conns: map[*target]*load.Conn{}, node: i, shortConns: i%2 == 1}
		l.callers = append(l.callers, c)
		if i < callers {
			l.wg.Go(func() { c.run(ctx) })
		}
	}
	return l
}

// Close stops the load, waits for the last responses and closes the connections. It may be called
// twice.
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

// Now returns the time since the load was created. All records use this clock.
func (l *Load) Now() time.Duration { return time.Since(l.zero) }

// NewKeys adds n keys; see newKeys. They get checks once they are passed to Use.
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

// UseShortConnections makes half of the callers open a connection for each check.
func (l *Load) UseShortConnections() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shortConns = true
}

// Rate sets the total number of checks per second. 0 is unlimited.
func (l *Load) Rate(perSecond int64) {
	l.pace.SetLimit(rate.Limit(perSecond))
	if perSecond == 0 {
		l.pace.SetLimit(rate.Inf)
	}
}

// Pause waits for the checks in flight, and blocks new ones.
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

// Up adds a node that has just started to the load.
func (l *Load) Up(name, addr string) *target {
	t := &target{name: name, addr: addr, index: uint8(len(l.targets))}
	l.targets = append(l.targets, t)
	l.Back(name)
	return t
}

// Back sends checks to a node again, over the existing connections. Use it when a paused node resumes.
func (l *Load) Back(name string) {
	l.Avoid(name)
	t := l.target(name)
	for i := range l.outages {
		if l.outages[i].to == t.index && l.outages[i].till == forever {
			l.outages[i].till = l.Now()
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.up = append(l.up, t)
}

// Avoid stops sending checks to a node. The node must still respond to those in flight.
func (l *Load) Avoid(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.up = slices.DeleteFunc(l.up, func(t *target) bool { return t.name == name })
}

// Lose stops sending checks to a node that is about to be killed or paused, and excuses its
// failures from now on.
func (l *Load) Lose(name string) {
	l.Avoid(name)
	l.Excuse(name, l.Now(), forever)
}

// Excuse allows a node to fail checks during a period, such as its startup. Hits that it admits are
// still counted.
func (l *Load) Excuse(name string, from, till time.Duration) {
	l.outages = append(l.outages, outage{to: l.target(name).index, from: from, till: till})
}

// target returns the latest run of a node.
func (l *Load) target(name string) *target {
	for _, t := range slices.Backward(l.targets) {
		if t.name == name {
			return t
		}
	}
	return nil
}

// Finish sends and records checks for every key until each node that is up has denied it twice.
// Most of a large remainder is spent in one check. The load must be paused, and stays paused.
func (l *Load) Finish(ctx context.Context, keys []*Key) error {
	if len(l.up) == 0 {
		return errors.New("exhaust the keys: no node is up")
	}
	for i, k := range keys {
		if k.model == nil { // a modeled key is verified with each response
			l.callers[len(l.callers)-1].exhaust(ctx, k, l.up, i)
		}
	}
	return ctx.Err()
}
