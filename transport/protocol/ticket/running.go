package ticket

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// endings are the ways to end that middleware can see.
var endings = map[string]lifetime.Ending{
	"":                             lifetime.Answered,
	lifetime.Answered.String():     lifetime.Answered,
	lifetime.Abandoned.String():    lifetime.Abandoned,
	lifetime.Cut.String():          lifetime.Cut,
	lifetime.NotForwarded.String(): lifetime.NotForwarded,
}

func (r *Report) validate() error {
	_, isKnown := endings[r.Ending]
	switch {
	case r.Ticket == "":
		return errors.New("ticket is missing")
	case !isKnown:
		return fmt.Errorf("ending is %s; it must be answered, abandoned, cut or not_forwarded", door.Quote(r.Ending))
	case r.Status != 0 && (r.Status < 100 || r.Status > 999):
		return fmt.Errorf("status is %d; it must be from 100 to 999", r.Status)
	case r.Offset < 0 || r.Received < 0 || (r.Sent != nil && *r.Sent < 0):
		return errors.New("offset, sent and received must not be negative")
	case r.Offset > maxSize || r.Received > maxSize || (r.Sent != nil && *r.Sent > maxSize):
		return fmt.Errorf("offset, sent and received must not exceed %d", int64(maxSize))
	case len(r.bytes) > transport.MaxRequest:
		return fmt.Errorf("the body has more than %d bytes; send it in several reports", transport.MaxRequest)
	}
	return nil
}

// maxSize is the largest integer that all JSON libraries keep exact. Sums of such sizes do not overflow.
const maxSize = 1 << 53

// A running is an allowed request that has reservations to settle.
type running struct {
	door   *Door
	ticket string

	mu       longLock        // protects the following fields, and is held while a report is applied
	call     *admission.Call // nil once the request has ended
	follower admission.Follower
	expiry   *time.Timer
	headers  Headers           // of the response; a later report may add trailers
	revised  map[string]string // the policy's headers with the response's cost, or nil
	read     int64             // the offset up to which the body was read
}

func (d *Door) newRunning(ticket string, c *admission.Call) *running {
	r := &running{door: d, ticket: ticket, call: c}
	r.follower = c.Follow(func(name string) []string { return r.headers.values(name) })
	r.follower.MayLackTrailers = true
	return r
}

// run gives an allowed request a ticket, and completes its verdict. It returns false if there is no
// room for it.
func (d *Door) run(b *beginning, v *Verdict) bool {
	c := b.call
	r := d.newRunning(newTicket(d.self, c.Work.Renewals()), c)
	r.follower.Received(b.received)
	r.mu.Lock()
	defer r.mu.Unlock()
	if !d.table.add(r.ticket, r) {
		return false
	}
	d.gate.Count.Unplanned.AddIf(c.PlanError != nil)
	needs, enforced := c.Work.Needs()
	v.Ticket, v.RenewMs = r.ticket, milliseconds(min(cmp.Or(c.Work.RenewEvery(), renewEvery), renewEvery))
	v.ReportStart, v.ReportBody, v.Drain = c.Work.NeedsStart(), needs.Body, enforced.Tokens
	if b.inputs != nil {
		v.ReportHeaders = b.inputs.reportHeaders(c)
	}
	c.Request = request.Request{} // it refers to the body of the call
	c.Run()
	r.expiry = time.AfterFunc(Lifetime, r.expire)
	return true
}

func (r *running) report(in *Report) Result {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.call == nil {
		return Result{State: Unknown}
	}
	f := &r.follower
	if how := endings[in.Ending]; how != lifetime.Answered && !in.Running {
		r.call.Interrupt(how)
		f.Truncate()
	}
	if in.Status != 0 {
		r.respond(in)
	}
	r.readBody(in)
	if !in.Running {
		defer r.remove()
		// Middleware reports fewer bytes than were declared only if the upload has broken off.
		f.End(admission.Upload{IsCounted: in.Received > 0, Arrived: in.Received, HasFailed: true})
		return Result{State: Ended, Headers: r.revised}
	}
	f.Received(in.Received)
	r.expiry.Reset(Lifetime)
	return Result{State: Running, Headers: r.revised, SlotLost: f.RenewSlots()}
}

func (r *running) respond(in *Report) {
	if in.Headers != nil {
		r.headers = in.Headers
	}
	if r.follower.Start(in.Status, admission.FromApplication) {
		r.revised = headersOf(r.call)
	}
}

// readBody takes the size and the new part of the response's body from a report, which may be a repeat.
func (r *running) readBody(in *Report) {
	f := &r.follower
	end := in.Offset + int64(len(in.bytes))
	switch {
	case in.Sent != nil:
		f.Sent(*in.Sent)
	case in.isGiven():
		f.Sent(end)
	}
	if !in.isGiven() || end <= r.read {
		return
	}
	if in.Offset > r.read {
		f.Truncate() // a report was lost
	}
	f.Write(in.bytes[max(r.read-in.Offset, 0):])
	r.read = end
}

// remove invalidates the ticket of a request that has ended or moved. The caller holds r.mu.
func (r *running) remove() {
	r.call.Release()
	r.call = nil
	r.expiry.Stop()
	r.door.table.remove(r.ticket)
}

// expire ends a request whose middleware has gone silent.
func (r *running) expire() {
	d := r.door
	defer d.logPanic()
	if r.endUnreported(lifetime.Abandoned) {
		d.expired.Add(1)
		d.warnExpired.Do(func() {
			d.gate.Log.Warn("ticket expired", "hint", "an application did not report the end of a request, which costs what it has reserved; "+
				"usage reports have a gap for it")
		})
	}
}

func (r *running) stop() { r.endUnreported(lifetime.Stopped) }

// endUnreported returns false if the request has ended already.
func (r *running) endUnreported(how lifetime.Ending) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.call == nil {
		return false
	}
	if how == lifetime.Stopped {
		r.call.Work.KeepSlots()
	}
	defer r.remove()
	r.follower.EndUnreported(how)
	return true
}
