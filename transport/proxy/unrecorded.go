package proxy

import (
	"sync"
	"sync/atomic"

	"github.com/stint-limiter/stint/transport/admission"
)

// A stopping node must stay until a request has its record and its settlement, but not until its last byte. This file
// counts the requests that lack those.

// openRequests has what some requests in flight still need from their node. A proxy has many, so that requests seldom
// use the same one at once.
type openRequests struct {
	unrecorded atomic.Int64
	unsettled  atomic.Int64 // those without a record, and those with a reservation

	mu sync.Mutex
	// waiting has the calls whose cost is known, while their handlers wait for a backend and do not use them.
	waiting map[*admission.Call]struct{}
}

// A progress says which of the counts in openRequests no longer include a request.
type progress struct {
	in                    *openRequests
	isRecorded, isSettled bool
}

func (o *openRequests) begin() progress {
	o.unrecorded.Add(1)
	o.unsettled.Add(1)
	return progress{in: o}
}

// advance notes that a request has its record, and perhaps needs nothing else.
func (p *progress) advance(isSettled bool) {
	if !p.isRecorded {
		p.isRecorded = true
		p.in.unrecorded.Add(-1)
	}
	if isSettled && !p.isSettled {
		p.isSettled = true
		p.in.unsettled.Add(-1)
	}
}

func hasKnownCost(c *admission.Call) bool { return c.Work == nil || c.Work.HoldsOnlySlots() }

func (o *openRequests) beginWaiting(c *admission.Call) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.waiting == nil {
		o.waiting = map[*admission.Call]struct{}{}
	}
	o.waiting[c] = struct{}{}
}

func (o *openRequests) endWaiting(c *admission.Call) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.waiting, c)
}

// RecordWaiting records the requests whose cost does not depend on the response that they wait for, such as long polls.
// It does nothing while the proxy connects to a backend, because a request that reaches none is free.
func (p *Proxy) RecordWaiting() {
	for o := range p.open.All() {
		o.mu.Lock()
		if p.backends.dialer.connecting.Load() == 0 {
			for c := range o.waiting {
				c.Respond(0, nil)
			}
			clear(o.waiting)
		}
		o.mu.Unlock()
	}
}

// Unrecorded returns the number of requests in flight that usage reports still lack.
func (p *Proxy) Unrecorded() (n int) {
	for o := range p.open.All() {
		n += int(o.unrecorded.Load())
	}
	return n
}

// Unsettled returns the number of requests in flight that may still change a counter.
func (p *Proxy) Unsettled() (n int) {
	for o := range p.open.All() {
		n += int(o.unsettled.Load())
	}
	return n
}
