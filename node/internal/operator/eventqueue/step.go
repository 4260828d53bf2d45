package eventqueue

import (
	"cmp"
	"slices"
	"time"
)

const (
	// maxBatch bounds the notices of each list in a question, and maxBatchDone the deliveries. A
	// question is then smaller than peer.MaxQuery.
	maxBatch     = 100
	maxBatchDone = 2000
	// MaxValues is more than the JSON of a question or an answer has: some 20 values for each
	// notice, and 3 for each delivery.
	MaxValues = 20*2*maxBatch + 4*(2*maxBatch+maxBatchDone) + 100

	maxSending = 4  // deliveries to one webhook at a time
	maxPeeks   = 50 // peeks that one step begins
)

// Work is what a node is to do after a step.
type Work struct {
	Asks    []Ask
	Sends   []Delivery // call Sent with the result
	Peeks   []Delivery // look how much of the limit the key has used, and call Peeked
	GivenUp []GivenUp  // these could not be delivered
}

// An Ask is a question to another member. Call Heard with its answer.
type Ask struct {
	To string
	Question
	told int  // how many of m.tell are in Done, or are out of date
	sent bool // it has left this node
}

// A Delivery is a notice with its ID.
type Delivery struct {
	ID ID
	Event
}

// A GivenUp is a notice that is not delivered any more.
type GivenUp struct {
	Delivery
	Why string
}

// A target is one webhook.
type target struct {
	waiting  map[bool]int // its notices; true: those that wait until a key has room
	sending  int
	failures int       // in a row
	next     time.Time // no delivery before
}

// ready reports whether a delivery may begin. While a webhook fails it gets one notice at a time.
func (t *target) ready(now time.Time) bool {
	if t.failures > 0 {
		return t.sending == 0 && !now.Before(t.next)
	}
	return t.sending < maxSending
}

// Step returns what is to be done now. Call it a few times a second, and after each answer.
func (m *Machine) Step(now time.Time) (work Work) {
	if m.restored.Format > 0 && !now.Before(m.settled) {
		m.takeBack(now)
	}
	var due []*waiting
	for _, w := range m.waiting {
		switch {
		case now.Before(w.next) || w.sending || w.peeking:
		case w.holder != (Member{}) && now.Sub(time.UnixMilli(w.Seen)) > giveUpAfter+2*w.window()+copiesLive:
			m.drop(w.ID) // a copy of something that all others have forgotten
		case m.mayDeliver(now, w):
			due = append(due, w)
		}
	}
	slices.SortFunc(due, func(a, c *waiting) int { return cmp.Or(a.next.Compare(c.next), cmp.Compare(a.Seen, c.Seen)) })
	for _, w := range due {
		t, why := m.target(w.Target), m.hopeless(now, w)
		switch {
		case !w.deliverable():
			if len(work.Peeks) < maxPeeks {
				m.peek(now, w, &work)
			}
		case why != "":
			m.giveUp(now, &w.Delivery)
			work.GivenUp = append(work.GivenUp, GivenUp{w.Delivery, why})
		case t.ready(now):
			t.sending++
			w.sending = true
			work.Sends = append(work.Sends, w.Delivery)
		}
	}
	m.tellAll()
	for _, a := range m.asks {
		if !a.sent {
			a.sent = true
			work.Asks = append(work.Asks, *a)
		}
	}
	m.forget(now)
	return work
}

// target returns what is known of a webhook.
func (m *Machine) target(name string) *target {
	t := m.targets[name]
	if t == nil {
		t = &target{waiting: map[bool]int{}}
		m.targets[name] = t
	}
	return t
}

// hopeless returns why a notice will not be delivered. "": it may be.
func (m *Machine) hopeless(now time.Time, w *waiting) string {
	if now.Sub(w.since()) > giveUpAfter {
		return tooOld
	}
	if _, ended := m.done[endOf(w.Target)]; ended {
		return "the webhook responded with 410 Gone"
	}
	return ""
}

const tooOld = "the event expired"

// mayDeliver reports whether this node is to deliver a notice now. If not, it gives the notice to
// the member that must have it before.
func (m *Machine) mayDeliver(now time.Time, w *waiting) bool {
	p := m.ranking.of(w.ID.Subject)
	if p.first != m.self {
		if a := m.ask(p.first.Name); a != nil && len(a.Events) < maxBatch {
			a.Events = append(a.Events, w.Event)
			w.next = now.Add(min(handInFirst<<min(w.asked, 10), handInMost))
			w.asked++
		}
		return false
	}
	if now.Before(m.settled) || now.Before(w.yield) {
		return false
	}
	if p.second.Name == "" || w.holder == p.second || w.asked >= maxClaims {
		return true
	}
	if a := m.ask(p.second.Name); a != nil && len(a.Claims) < maxBatch {
		a.Claims = append(a.Claims, w.Event)
		w.next = now.Add(claimPause)
		w.asked++
	}
	return false
}

// peek begins to look whether a key has room again.
func (m *Machine) peek(now time.Time, w *waiting, work *Work) {
	if w.pause == 0 {
		w.pause = min(max(w.window()/10, peekFirst), peekMost)
		if first := time.UnixMilli(w.Seen).Add(w.pause); now.Before(first) {
			w.next = first
			return
		}
	}
	if now.Sub(time.UnixMilli(w.Seen)) > 2*w.window()+peekMost {
		m.finish(now, w.ID, w.Until) // a later notice has brought another one like this
		return
	}
	w.peeking = true
	work.Peeks = append(work.Peeks, w.Delivery)
}

// forget drops what no copy can refer to any more.
func (m *Machine) forget(now time.Time) {
	seen := 0
	for id, d := range m.done { // in random order, so all have their turn
		if now.After(d.forget) {
			delete(m.done, id)
		}
		seen++
		if seen == 1000 {
			break
		}
	}
	for name, t := range m.targets {
		if t.sending == 0 && !now.Before(t.next) && t.waiting[false]+t.waiting[true] == 0 {
			delete(m.targets, name)
		}
	}
}

// ask returns the question that a member gets with this step. Nil: there is no such member, or it
// has yet to answer the last one.
func (m *Machine) ask(member string) *Ask {
	a := m.asks[member]
	if a == nil && member != "" {
		a = &Ask{To: member}
		m.asks[member] = a
	}
	if a == nil || a.sent {
		return nil
	}
	return a
}

// tellAll has the members hear what was delivered.
func (m *Machine) tellAll() {
	for name, ids := range m.tell {
		a := m.ask(name)
		if a == nil {
			continue
		}
		a.told = min(len(ids), maxBatchDone)
		for _, id := range ids[:a.told] {
			if d, ok := m.done[id]; ok {
				a.Done = append(a.Done, Done{id, d.until})
			}
		}
	}
}
