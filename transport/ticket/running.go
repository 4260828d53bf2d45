package ticket

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/internal/grpcstatus"
	"github.com/stint-limiter/stint/transport/internal/work"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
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

	mu      longLock        // protects the following fields, and is held while a report is applied
	call    *admission.Call // nil once the request has ended
	expiry  *time.Timer
	status  int // 0 until the response starts
	headers Headers
	revised map[string]string // the policy's headers with the response's cost, or nil

	read         int64 // the offset up to which the body was read
	decompressor *work.Decompressor
}

// run gives an allowed request a ticket, and completes its verdict. It returns false if there is no
// room for it.
func (d *Door) run(c *admission.Call, v *Verdict) bool {
	r := &running{door: d, ticket: newTicket(d.self, c.Work.Renewals()), call: c}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !d.table.add(r.ticket, r) {
		return false
	}
	d.gate.Count.Unplanned.AddIf(c.PlanError != nil)
	needs, enforced := c.Work.Needs()
	v.Ticket, v.RenewMs = r.ticket, milliseconds(min(cmp.Or(c.Work.RenewEvery(), renewEvery), renewEvery))
	v.ReportStart, v.ReportBody, v.Drain = c.Work.NeedsStart(), needs.Body, enforced.Tokens
	c.Request = policy.Request{} // it refers to the body of the call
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
	if !in.Running {
		r.interrupt(endings[in.Ending], in.Status)
	}
	if in.Status != 0 {
		r.respond(in)
	}
	r.observeBodies(in)
	if !in.Running {
		r.end()
		return Result{State: Ended, Headers: r.revised}
	}
	r.expiry.Reset(Lifetime)
	return Result{State: Running, Headers: r.revised, SlotLost: r.door.sendSlotChecks(r.call.Work.Renewals())}
}

// interrupt names the ending. status is that of the last report.
func (r *running) interrupt(how lifetime.Ending, status int) {
	if how == lifetime.Answered && r.status == 0 && status == 0 {
		how = lifetime.Admitted // nobody knows the outcome
	}
	if how != lifetime.Answered {
		r.call.Interrupt(how)
		r.call.Work.Body().Interrupted = true
	}
}

// respond settles what depends on the status. A later report may add trailers to the headers.
func (r *running) respond(in *Report) {
	if in.Headers != nil {
		r.headers = in.Headers
	}
	if r.status != 0 {
		return
	}
	r.status = grpcstatus.HTTPStatus(in.Status, r.headers.values(grpcstatus.Header))
	// An application whose client has left often fails for that reason alone.
	if r.call.Ending() == lifetime.Abandoned && r.status >= http.StatusInternalServerError {
		r.status = grpcstatus.ClientClosed
	}
	if r.call.Respond(r.status, r.headers.values) {
		r.revised = headersOf(r.call)
	}
	if needs, _ := r.call.Work.Needs(); needs.Body {
		r.decompressor = work.NewDecompressor(r.headers.first("Content-Encoding"), r.call.Work)
	}
}

// observeBodies takes the sizes and the new part of the body from a report, which may be a repeat.
func (r *running) observeBodies(in *Report) {
	body := r.call.Work.Body()
	if !in.Running && 0 < in.Received && in.Received < body.Received { // that starts as the declared size
		body.BrokeOff, body.Arrived = true, in.Received
	}
	body.Received = max(body.Received, in.Received)
	end := in.Offset + int64(len(in.bytes))
	switch {
	case r.status == http.StatusSwitchingProtocols:
	case in.Sent != nil:
		body.Sent = max(body.Sent, *in.Sent)
	case in.isGiven():
		body.Sent = max(body.Sent, end)
	}
	if !in.isGiven() || end <= r.read {
		return
	}
	if in.Offset > r.read {
		body.Interrupted = true // a report was lost
	}
	part := in.bytes[max(r.read-in.Offset, 0):]
	r.read = end
	if r.decompressor != nil {
		r.decompressor.Write(part)
	} else {
		r.call.Work.Read(part)
	}
}

// end ends the request. The caller holds r.mu.
func (r *running) end() {
	c := r.call
	r.call = nil
	r.expiry.Stop()
	defer r.door.table.remove(r.ticket)
	if r.decompressor != nil && r.decompressor.Finish() != nil {
		c.Work.Body().Interrupted = true
	}
	status := r.status
	if status == 0 && c.Ending() == lifetime.Cut {
		status = http.StatusInternalServerError
	}
	c.End(cmp.Or(status, grpcstatus.ClientClosed), r.headers.values)
	c.Release()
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
	r.interrupt(how, 0)
	r.call.LoseReport()
	r.call.Work.Body().Sent = -1 // more may have been sent since the last report
	r.end()
	return true
}

// sendSlotChecks renews or releases slots, and reports whether one of them has expired.
func (d *Door) sendSlotChecks(checks []transport.Check) (isLost bool) {
	if len(checks) == 0 {
		return false
	}
	r := transport.Request{Checks: checks, Deadline: time.Now().Add(transport.DefaultTimeout), Unrecorded: true}
	d.gate.Checker.Check(&r)
	return slices.ContainsFunc(r.Decisions, func(d transport.Decision) bool { return !d.Allowed && d.Via != transport.ViaUnavailable })
}
