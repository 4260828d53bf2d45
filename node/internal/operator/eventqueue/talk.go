package eventqueue

import (
	"slices"
	"time"
)

// A Request is what one member tells another, and what it wants to know.
type Request struct {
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

// A Response answers a Question.
type Response struct {
	Done []Done `json:"done,omitempty"`
	Busy []ID   `json:"busy,omitempty"` // the other member is delivering these
	// Leaving: the other member is about to stop, and has taken nothing.
	Leaving bool `json:"leaving,omitempty"`
}

// HandleRequest answers another member.
func (m *Machine) HandleRequest(now time.Time, q *Request) (r Response) {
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
			w = m.enqueue(now, id, n)
		}
		switch {
		case claimed && w != nil:
			w.Event, w.yieldUntil, w.next = n, now.Add(yieldTime), now.Add(minForwardInterval)
		case w == nil && !m.leaving && !claimed:
			m.Count(n.Policy, "dropped", 1)
			r.Done = append(r.Done, Done{id, n.Until})
		}
	}
	r.Leaving = m.leaving
	return r
}

// HandleResponse takes in what a member has answered. nil: it has not.
func (m *Machine) HandleResponse(now time.Time, a *Call, r *Response) {
	delete(m.calls, a.To)
	if r == nil {
		return // the timers of the notices ask again
	}
	if told := m.pendingDone[a.To]; len(told) > a.doneCount {
		m.pendingDone[a.To] = told[a.doneCount:]
	} else {
		delete(m.pendingDone, a.To)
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
			w.attempts = 0 // it answers, so this node waits for it
		default:
			w.replica = to
			if i < len(a.Claims) {
				w.next = now
			}
		}
	}
}
