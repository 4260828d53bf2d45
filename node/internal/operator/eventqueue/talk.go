package eventqueue

import (
	"slices"
	"time"
)

// A Question is what one member tells another, and what it wants to know.
type Question struct {
	// Events are for the other member to deliver.
	Events []Event `json:"notices,omitempty"`
	// Claims are notices that the sender is about to deliver, unless the answer says that they are
	// done or busy.
	Claims []Event `json:"claims,omitempty"`
	// Done were delivered.
	Done []Done `json:"done,omitempty"`
}

// Done says that a notice was delivered, or given up. Until Until there is no other one.
type Done struct {
	ID    ID    `json:"id"`
	Until int64 `json:"until"`
}

// A Reply answers a Question.
type Reply struct {
	Done []Done `json:"done,omitempty"`
	Busy []ID   `json:"busy,omitempty"` // the other member is delivering these
	// Leaving: the other member is about to stop, and has taken nothing.
	Leaving bool `json:"leaving,omitempty"`
}

// Answer answers another member.
func (m *Machine) Answer(now time.Time, q *Question) (r Reply) {
	for _, d := range q.Done {
		m.finish(now, d.ID, d.Until)
	}
	for i, n := range slices.Concat(q.Events, q.Claims) {
		id, claimed := n.ID(), i >= len(q.Events)
		w := m.waiting[id]
		if until, known := m.doneUntil(id, &n); known {
			r.Done = append(r.Done, Done{id, until})
			continue
		}
		if claimed && w != nil && w.sending {
			r.Busy = append(r.Busy, id)
			continue
		}
		if w == nil && !m.leaving {
			w = m.keep(now, id, n)
		}
		switch {
		case claimed && w != nil:
			w.Event, w.yield, w.next = n, now.Add(yieldTime), now.Add(handInFirst)
		case w == nil && !m.leaving && !claimed:
			m.Count(n.Policy, "dropped", 1)
			r.Done = append(r.Done, Done{id, n.Until})
		}
	}
	r.Leaving = m.leaving
	return r
}

// Heard takes in what a member has answered. nil: it has not.
func (m *Machine) Heard(now time.Time, a *Ask, r *Reply) {
	delete(m.asks, a.To)
	if r == nil {
		return // the timers of the notices ask again
	}
	if told := m.tell[a.To]; len(told) > a.told {
		m.tell[a.To] = told[a.told:]
	} else {
		delete(m.tell, a.To)
	}
	for _, d := range r.Done {
		m.finish(now, d.ID, d.Until)
	}
	at := slices.IndexFunc(m.ranking.members, func(o Member) bool { return o.Name == a.To })
	if at < 0 {
		return
	}
	to := m.ranking.members[at]
	if r.Leaving {
		m.stopping = append(m.stopping, to)
		m.rank(now)
		return
	}
	for i, n := range slices.Concat(a.Claims, a.Events) {
		w := m.waiting[n.ID()]
		switch {
		case w == nil:
		case slices.Contains(r.Busy, w.ID):
			w.asked = 0 // it answers, so this node waits for it
		default:
			w.holder = to
			if i < len(a.Claims) {
				w.next = now
			}
		}
	}
}
