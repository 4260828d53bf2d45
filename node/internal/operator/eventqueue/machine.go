package eventqueue

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Bounds of what a node keeps and does at once.
const (
	maxPerTarget = 1000    // notices that wait for one webhook, and as many that wait until a key has room
	maxWaiting   = 10_000  // notices that wait in all
	maxDone      = 100_000 // notices that are known to be delivered
)

// A Machine decides for one node what it does about notices (doc.go shows the messages between
// nodes). It has no clock and no network. It is not safe for concurrent use.
type Machine struct {
	self        Member
	random      *rand.Rand
	others      []Member  // all other live members
	stopping    []Member  // those of them that are about to stop, and take no notices
	leaving     bool      // this node is about to stop
	ranking     ranking   // of the members that take notices
	settleUntil time.Time // until then, the others may still be telling this node what they delivered before it came
	restored    Saved     // what was waiting before a restart, until the node has settled
	changes     uint64    // grows with everything that a restart must not forget
	counts      map[string]map[string]uint64

	waiting map[ID]*waiting
	done    map[ID]done
	targets map[string]*target

	// By the name of a member:
	calls       map[string]*Call // the question that it has yet to answer
	pendingDone map[string][]ID  // notices that were delivered, and it does not know yet
}

// A waiting notice is not delivered yet, as far as this node knows.
type waiting struct {
	Delivery
	next time.Time // when to do the next thing about it

	// Another member must have a copy of the notice: the one that is to deliver it, or if that is
	// this node, the second one.
	attempts   int       // how often this node has asked it to take the copy
	replica    Member    // it has the copy
	yieldUntil time.Time // it is about to deliver the notice, and this node does not before

	// If this node delivers it:
	sending bool
	tries   int

	// If the notice says that a key has room again, this node peeks at the key's count until that
	// is so:
	peeking bool
	pause   time.Duration // between two peeks
}

// resetReplica makes this node look for a member that has a copy.
func (w *waiting) resetReplica(now time.Time) { w.next, w.attempts, w.replica = now, 0, Member{} }

type done struct {
	until   int64     // as in Notice
	expires time.Time // copies of the notice may be on their way until then
}

// New returns the machine of a node.
func New(self Member, random *rand.Rand) *Machine {
	return &Machine{
		self: self, random: random, ranking: newRanking([]Member{self}),
		waiting: map[ID]*waiting{}, done: map[ID]done{}, targets: map[string]*target{}, calls: map[string]*Call{}, pendingDone: map[string][]ID{}, counts: map[string]map[string]uint64{},
	}
}

// SetMembers tells which other members are live, sorted by name.
func (m *Machine) SetMembers(now time.Time, others []Member) {
	m.others = slices.Clone(others)
	m.stopping = slices.DeleteFunc(m.stopping, func(o Member) bool { return !slices.Contains(others, o) })
	maps.DeleteFunc(m.pendingDone, func(name string, _ []ID) bool {
		return !slices.ContainsFunc(others, func(o Member) bool { return o.Name == name })
	})
	m.rank(now)
}

// rank finds out which members take notices now. New ones must hear what was delivered, and notices
// may be for another member to deliver.
func (m *Machine) rank(now time.Time) {
	all := slices.DeleteFunc(slices.Clone(m.others), func(o Member) bool { return slices.Contains(m.stopping, o) })
	if !m.leaving {
		all = append(all, m.self)
	}
	if slices.Equal(m.ranking.members, all) {
		return
	}
	if wasAlone := len(m.ranking.members) == 1; wasAlone && len(all) > 1 {
		m.settleUntil = later(m.settleUntil, now.Add(settleTime))
	}
	old := m.ranking
	m.ranking = newRanking(all)
	for id := range m.done {
		was, is := old.of(id.Subject), m.ranking.of(id.Subject)
		for _, o := range []Member{is.first, is.second} {
			if !was.has(o) {
				m.announceDone(o, id)
			}
		}
	}
	for _, w := range m.waiting {
		if old.of(w.ID.Subject) != m.ranking.of(w.ID.Subject) {
			w.resetReplica(now)
		}
	}
}

// Leave makes this node hand all that it has to the others. It begins no delivery any more.
func (m *Machine) Leave(now time.Time) {
	m.leaving = true
	m.rank(now)
	for _, w := range m.waiting {
		w.resetReplica(now) // members that have a copy may leave too
	}
}

// Remaining returns the notices that would be lost with this node, after Leave. busy is true while
// others may still take them.
func (m *Machine) Remaining() (rest []Delivery, busy bool) {
	for _, w := range m.waiting {
		handed := slices.Contains(m.ranking.members, w.replica)
		busy = busy || w.sending || (!handed && len(m.ranking.members) > 0)
		if !handed && w.deliverable() {
			rest = append(rest, w.Delivery)
		}
	}
	return rest, busy || len(m.pendingDone) > 0
}

// Add takes in a notice that this node has a reason for, unless it is known.
func (m *Machine) Add(now time.Time, n Event) {
	id := n.ID()
	if _, known := m.doneUntil(id, &n); !known && m.waiting[id] == nil && m.enqueue(now, id, n) == nil {
		m.Count(n.Policy, "dropped", 1)
	}
}

// doneUntil reports whether a notice was delivered, or comes too early after the one of the window
// before, which was delivered or waits. A window that slides has no beginning, but the number in
// the ID changes at fixed times. So a key that stays near its limit could otherwise get two notices
// in a moment.
func (m *Machine) doneUntil(id ID, n *Event) (until int64, known bool) {
	before := ID{id.Subject, id.Window - 1}
	until = max(m.done[id].until, m.done[before].until)
	if w := m.waiting[before]; w != nil {
		until = max(until, w.Until)
	}
	return until, until > n.Seen
}

// enqueue has a notice wait. It returns nil if there is no room.
func (m *Machine) enqueue(now time.Time, id ID, n Event) *waiting {
	if n.Trigger == Recovered { // a key that stays near its limit for long is to recover once
		if w := m.waiting[ID{id.Subject, id.Window - 1}]; w != nil {
			m.finish(now, w.ID, w.Until)
		}
	}
	t := m.target(n.Target)
	if t.waiting[n.Trigger == Recovered] >= maxPerTarget || len(m.waiting) >= maxWaiting {
		return nil
	}
	m.changes++
	delete(m.done, id)
	w := &waiting{Delivery: Delivery{id, n}, next: now}
	m.waiting[id] = w
	t.waiting[n.Trigger == Recovered]++
	return w
}

// drop forgets a waiting notice.
func (m *Machine) drop(id ID) {
	m.changes++
	w := m.waiting[id]
	delete(m.waiting, id)
	m.target(w.Target).waiting[w.Trigger == Recovered]--
}

// finish forbids notices with this ID for reasons that were seen before a time: one was delivered
// or given up, or it comes too early.
func (m *Machine) finish(now time.Time, id ID, until int64) {
	w := m.waiting[id]
	if w != nil && w.Seen >= until {
		return // the reason of this one came later
	}
	d, known := m.done[id]
	if !known && len(m.done) >= maxDone {
		for other := range m.done { // a small chance that a notice comes twice is better than no bound
			delete(m.done, other)
			break
		}
	}
	d.until = max(d.until, until)
	d.expires = later(now, time.UnixMilli(d.until)).Add(replicaLifetime)
	m.done[id] = d
	m.changes++
	if w == nil {
		return
	}
	m.drop(id)
	if w.Below > 0 && w.Trigger != Recovered { // the webhook also wants to hear when the key has room again
		m.Add(now, w.recovery())
	}
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// announceDone has a member hear that a notice was delivered.
func (m *Machine) announceDone(o Member, id ID) {
	if o.Name != "" && o != m.self && len(m.pendingDone[o.Name]) < maxDone {
		m.pendingDone[o.Name] = append(m.pendingDone[o.Name], id)
	}
}

// maxCounts bounds the policies that are counted. Operators may push policies with ever new names.
const maxCounts = 1000

// Count counts notices of a policy by what became of them: sent, failed (a try), undelivered or
// dropped.
func (m *Machine) Count(policy, result string, more uint64) {
	if m.counts[policy] == nil && len(m.counts) >= maxCounts {
		policy = "other"
	}
	if m.counts[policy] == nil {
		m.counts[strings.Clone(policy)] = map[string]uint64{"sent": 0, "failed": 0, "undelivered": 0, "dropped": 0}
	}
	m.counts[policy][result] += more
}

// Counts returns what Count has counted, by policy, and how many notices wait, without those for
// keys that have no room yet.
func (m *Machine) Counts() (results map[string]map[string]uint64, waiting map[string]int) {
	results, waiting = map[string]map[string]uint64{}, map[string]int{}
	for policy, counts := range m.counts {
		results[policy] = maps.Clone(counts)
	}
	for _, w := range m.waiting {
		if w.deliverable() {
			waiting[w.Policy]++
		}
	}
	return results, waiting
}
