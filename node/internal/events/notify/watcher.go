package notify

import (
	"cmp"
	"hash/maphash"
	"math/bits"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/events/eventqueue"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
)

// The record of every request is compared with the triggers of the policies' webhooks. That happens on the path
// of a check, so it only records observations. The notifier turns them into events a few times a
// second.

const (
	maxObservations = 2000 // between two steps of the notifier
	// reobserveInterval is how often the same state of a key is recorded again, because the event
	// may have been lost with a node.
	reobserveInterval = 10 * time.Second
	// dedupeTableSize is the number of slots in the table of recent observations.
	dedupeTableSize = 1 << 14
	// minEventWindow is the minimum time between equal events. Otherwise a key that stays over a
	// limit of 10/1s would cause one every second.
	minEventWindow = time.Minute
	day            = 24 * time.Hour
)

// A Watcher compares decisions with the triggers of a fixed set of policies. It is safe for
// concurrent use.
type Watcher struct {
	policies []watchedPolicy
	percent  bool // a policy has a trigger such as 80%
	now      func() time.Time
	seed     maphash.Seed
	recent   [dedupeTableSize]atomic.Uint64

	full         atomic.Bool
	mu           sync.Mutex // protects observations
	observations []observation
}

// A watchedPolicy is a policy with webhooks for key events.
type watchedPolicy struct {
	name    string
	salt    uint64 // separates a key's observations by policy
	to      []policy.Notification
	percent []int // of all webhooks, sorted
	denied  bool
	shadow  bool // a webhook has the trigger would-deny
	blocked bool
	dropped *atomic.Uint64 // observations dropped because the buffer was full
}

// An observation is a state of a key that may cause events.
type observation struct {
	policy           *watchedPolicy
	eventqueue.Event // the fields that all its events share
	limit            bucket.Limit
	denied, shadow   bool
	isOpen           bool      // Used includes open reservations
	at               time.Time // of the state, which decides its window; zero: now
	block            uint64    // the stamp of the operator's block; 0: none
}

// newWatcher returns nil if no policy has webhooks for its keys.
func newWatcher(policies []*policy.Policy) *Watcher {
	var watch []watchedPolicy
	percent := false
	for _, p := range policies {
		of := watchedPolicy{name: p.Name, salt: rand.Uint64(), to: p.Notify(), dropped: new(atomic.Uint64)}
		for _, to := range of.to {
			of.percent = append(of.percent, to.Percent...)
			of.denied = of.denied || to.Denied
			of.shadow = of.shadow || to.WouldDeny
			of.blocked = of.blocked || to.Blocked
		}
		slices.Sort(of.percent)
		if len(of.percent) > 0 || of.denied || of.shadow || of.blocked {
			percent = percent || len(of.percent) > 0
			watch = append(watch, of)
		}
	}
	if len(watch) == 0 {
		return nil
	}
	return &Watcher{policies: watch, percent: percent, now: time.Now, seed: maphash.MakeSeed()}
}

func (w *Watcher) find(policy string) *watchedPolicy {
	for i := range w.policies {
		if w.policies[i].name == policy {
			return &w.policies[i]
		}
	}
	return nil
}

// Check passes a request to a checker, so that its decisions have the states that Observe needs.
func (w *Watcher) Check(by transport.Checker, r *transport.Request) {
	if !w.percent {
		by.Check(r)
		return
	}
	changed := w.requestAllStates(r.Checks)
	by.Check(r)
	for i := range r.Checks[:min(len(r.Checks), transport.MaxChecks)] {
		if changed[i/64]&(1<<(i%64)) != 0 {
			r.Checks[i].Each = false
		}
	}
}

// checkSet has a bit for each check of a request.
type checkSet [(transport.MaxChecks + 63) / 64]uint64

// requestAllStates sets Check.Each where a policy has a trigger such as 80%. The state of the
// deciding limit is not enough: of 100/1m and 5000/1d, that is nearly always the first.
func (w *Watcher) requestAllStates(checks []transport.Check) (changed checkSet) {
	for i := range checks[:min(len(checks), transport.MaxChecks)] {
		c := &checks[i]
		if len(c.Limits) < 2 || c.Each || !mayCount(c) {
			continue
		}
		for k := range c.Limits {
			if p := w.find(c.Limits[k].Policy); p != nil && len(p.percent) > 0 {
				c.Each = true
				changed[i/64] |= 1 << (i % 64)
				break
			}
		}
	}
	return changed
}

// mayCount reports whether a check can leave hits spent.
func mayCount(c *transport.Check) bool {
	keepsEstimate := c.Op == bucket.Settle && c.Hits == bucket.AsReserved
	return (c.Hits > 0 && c.Op != bucket.Undo) || c.Op == bucket.Reserve || keepsEstimate
}

// Observe compares the record of a request with the triggers. Hits that were rolled back or only
// estimated reach none.
func (w *Watcher) Observe(r *lifetime.Record) {
	keepsHits := r.Ending.Price() != lifetime.Nothing
	for i := range r.Checks {
		c, d := &r.Checks[i], &r.Decisions[i]
		if !mayCount(c) || caller.OriginOf(c).IsOfProgram() || d.Blocked || d.Turn == bucket.Queued {
			continue
		}
		if r.Ending.WasAllowed() && d.Allowed {
			for shadowed := d.Shadowed; shadowed != 0; shadowed &= shadowed - 1 {
				w.shadowed(c, &c.Limits[bits.TrailingZeros64(shadowed)])
			}
		}
		// The state of a rate then includes open reservations. A settlement has the final one.
		isEstimate := (len(r.Costs) > 0 || !d.Allowed) && c.Op == bucket.Reserve && c.Refundable != bucket.RefundableNothing
		if d.Allowed && !keepsHits {
			continue
		}
		w.compareAll(c, d, r.DecidedAt, isEstimate)
	}
	for i := range r.Settlements {
		if c := &r.Settlements[i]; mayCount(c) {
			w.compareAll(c, &r.Settled[i], time.Time{}, false)
		}
	}
}

// compareAll compares the states that a decision has. The zero time means now.
func (w *Watcher) compareAll(c *transport.Check, d *transport.Decision, at time.Time, isEstimate bool) {
	if d.By < 0 || d.By >= len(c.Limits) || d.Via == transport.ViaUnavailable || d.Via == transport.ViaFull {
		return
	}
	for k := range c.Limits {
		state := &d.State
		if len(d.Each) == len(c.Limits) {
			state = &d.Each[k]
		} else if k != d.By {
			continue
		}
		w.compare(c, k, state, comparison{
			at:      at,
			denied:  !d.Allowed && k == d.By,
			isFinal: !isEstimate || c.Limits[k].Unit == bucket.Slots,
		})
	}
}

// A comparison says what is known about the state of a limit.
type comparison struct {
	at      time.Time
	denied  bool // the limit has denied the request
	isFinal bool // what is used stays used, so it can reach a trigger such as 80%
}

// compare records the state of one limit if it has reached a trigger.
func (w *Watcher) compare(c *transport.Check, limit int, s *bucket.State, of comparison) {
	l := &c.Limits[limit]
	p := w.find(l.Policy)
	// A limit of 0 was not evaluated: this side of a network partition has no share of another limit.
	if p == nil || l.Shadow || s.Limit == 0 {
		return
	}
	used := s.Limit - min(s.Remaining, s.Limit)
	if !l.LocksOut() {
		used = uint32(min(uint64(used), s.Current)) // Remaining lacks what is due to waiters and other tenants
	}
	reached := 0 // the number of triggers
	for of.isFinal && reached < len(p.percent) && uint64(used)*100 >= uint64(p.percent[reached])*uint64(s.Limit) {
		reached++
	}
	denied := of.denied && p.denied
	if denied {
		reached += 100
	}
	if reached > 0 {
		w.record(c.Key, l.Scope^uint64(l.Count)<<32^uint64(reached), l.Rule, observation{
			policy: p,
			limit:  l.Limit,
			denied: denied,
			at:     of.at,
			isOpen: !of.isFinal,
			Event:  eventqueue.Event{Limit: l.Text, Max: s.Limit, Used: used},
		})
	}
}

// shadowed records that a shadow limit would have denied a check.
func (w *Watcher) shadowed(c *transport.Check, l *transport.Limit) {
	if p := w.find(l.Policy); p != nil && p.shadow {
		w.record(c.Key, l.Scope^uint64(l.Count)<<32, l.Rule, observation{
			policy: p,
			shadow: true,
			Event:  eventqueue.Event{Limit: l.Text},
		})
	}
}

// Blocked records that a block has denied a check.
func (w *Watcher) Blocked(c *transport.Check, key []byte, b *overrides.Record) {
	for k := range c.Limits {
		l := &c.Limits[k]
		if k > 0 && c.Limits[k-1].Policy == l.Policy {
			continue
		}
		if p := w.find(l.Policy); p != nil && p.blocked {
			w.record(key, uint64(b.Stamp), l.Rule, observation{policy: p, block: uint64(b.Stamp)})
		}
	}
}

// record buffers an observation, unless the same state of the key was recorded recently. If the
// buffer is full, it counts the observation as dropped.
func (w *Watcher) record(key []byte, state uint64, rule string, s observation) {
	now := w.now()
	h := maphash.Bytes(w.seed, key) ^ s.policy.salt ^ state*0x9e3779b97f4a7c15
	known := &w.recent[h%dedupeTableSize]
	tag := h + uint64(now.Unix())/uint64(reobserveInterval/time.Second)*0xbf58476d1ce4e5b9
	if known.Load() == tag {
		return
	}
	known.Store(tag)
	if w.full.Load() {
		s.policy.dropped.Add(1)
		return
	}
	s.Policy = s.policy.name
	s.Rule = rule
	s.Key = string(key)
	s.Seen = cmp.Or(s.at, now).UnixMilli()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.observations = append(w.observations, s)
	if len(w.observations) >= maxObservations {
		w.full.Store(true)
	}
}

// drain returns the observations since the last call.
func (w *Watcher) drain() []observation {
	w.mu.Lock()
	defer w.mu.Unlock()
	seen := w.observations
	w.observations = nil
	w.full.Store(false)
	return seen
}

// events returns the events that an observation causes.
func (s *observation) events() (list []eventqueue.Event) {
	at := time.UnixMilli(s.Seen)
	for _, to := range s.policy.to {
		n := s.Event
		n.Target, n.Instance = eventqueue.TargetOf(to.URL), s.block
		add := func(trigger string) {
			n.Trigger = trigger
			list = append(list, n)
		}
		if s.block != 0 || s.shadow {
			n.Window, n.Until = sliding(day, at)
			if s.shadow && to.WouldDeny {
				add(policy.MarkWouldDeny)
			}
			if s.block != 0 && to.Blocked {
				add(policy.MarkBlocked)
			}
			continue
		}
		n.Window, n.Until = windowOf(s.limit, at)
		if to.Recovered {
			n.Below = 100
			if len(to.Percent) > 0 {
				n.Below = to.Percent[0]
			}
		}
		for _, p := range to.Percent {
			if !s.isOpen && uint64(s.Used)*100 >= uint64(p)*uint64(s.Max) {
				add(strconv.Itoa(p) + "%")
			}
		}
		if s.denied && to.Denied {
			add(policy.MarkDenied)
		}
	}
	return list
}

// windowOf returns the number of the limit's window, and until when equal events are suppressed.
func windowOf(l bucket.Limit, at time.Time) (number, until int64) {
	if l.Algorithm == bucket.FixedWindow && l.Window.Longest() >= minEventWindow {
		number, end := l.Aligned(at)
		return number, end.UnixMilli()
	}
	return sliding(max(l.Window.Longest(), minEventWindow), at)
}

// sliding is windowOf for a window that begins with the event.
func sliding(window time.Duration, at time.Time) (number, until int64) {
	return at.UnixMilli() / window.Milliseconds(), at.Add(window).UnixMilli()
}
