package admission

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/machine"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/work"
)

// An integration that sees the response reports these events of an allowed call, all from one goroutine:
//
//	Run        before the backend gets the request; or RunHere
//	Interrupt  if something other than the backend's response ends the request
//	Respond    when the response starts
//	End        when the request has ended, in whatever way
//
// For a call with Work, its Follower reports the last two.

// An outcome is what has become of an allowed request.
type outcome struct {
	// status is that of the response's start, or 0 while there is none.
	status int
	// response is what the integration has reported last.
	response     work.Response
	isRevised    bool   // the response has changed the call's headers
	hasResponse  bool   // Respond was called
	isUnreported bool   // see Follower.EndUnreported
	isUnfollowed bool   // see Follower.LoseContact
	mayGoOn      bool   // see Follower.EndUnknown
	isCounted    bool   // the sink counts it as running
	isAnnounced  bool   // see lifetime.Record.WasAnnounced
	id           uint64 // see lifetime.Record.ID

	// These are the fields of the same names in lifetime.Record.
	costs       []int64
	isEstimate  []bool
	reported    []int64
	settlements []transport.Check
	settled     []transport.Decision
}

// reset empties the outcome, and keeps its memory.
func (o *outcome) reset() {
	clear(o.settlements)
	*o = outcome{
		costs: o.costs[:0], isEstimate: o.isEstimate[:0], reported: o.reported[:0],
		settlements: o.settlements[:0], settled: o.settled[:0],
	}
}

// Run reports that an allowed request runs without a record. If this process crashes meanwhile, usage
// reports then have a gap.
func (c *Call) Run() { c.life.run(c.life.machine.Forwarded()) }

// RunHere is Run for a request whose handler is in this process, and so gets it for certain. If its cost is
// known, it is recorded now.
func (c *Call) RunHere() {
	// A node in this process dies with the request, so a record with slots may as well wait for its status.
	isFinal := c.Work == nil || (c.life.driver.decider.IsRemote() && c.Work.HoldsOnlySlots())
	if isFinal {
		c.Respond(0, nil)
	} else {
		c.Run()
	}
}

// Ending returns how the request has ended, or how it stands.
func (c *Call) Ending() lifetime.Ending { return c.life.machine.Ending() }

// Interrupt names what ends a running request. The first cause stands.
func (c *Call) Interrupt(how lifetime.Ending) { c.life.machine.Interrupted(how) }

// Respond settles what depends only on the status, and records the request if its cost is then
// final. Call it before the client sees the status, so that its next request does not run into this
// one's reservation. Only the first call counts.
//
// header returns the values of a response header. If Respond reports that it has revised c.Headers,
// they include a cost from there.
func (c *Call) Respond(status int, header func(name string) []string) (revised bool) {
	effects := c.life.machine.ResponseStarted()
	if effects == 0 {
		return false
	}
	c.outcome.hasResponse = true
	c.setResponse(status, header)
	c.life.run(effects)
	return c.outcome.isRevised
}

// End settles the rest, releases the request's concurrency slots, and records it unless Respond
// has. Without Work, it needs no header.
func (c *Call) End(status int, header func(name string) []string) {
	effects := c.life.machine.Finished()
	c.setResponse(status, header)
	c.life.run(effects)
}

func (c *Call) setResponse(status int, header func(name string) []string) {
	c.outcome.status = cmp.Or(c.outcome.status, status)
	c.outcome.response = work.Response{Status: status, Header: header, IsUnknown: c.life.machine.Price() == lifetime.AtLeastReserved}
	c.outcome.response.IsUnfollowed = c.outcome.isUnfollowed && c.outcome.response.IsUnknown
	if !c.outcome.isUnreported {
		c.outcome.response.Ending = c.Ending()
	}
}

func (c *Call) booking() *lifetime.Booking { return c.round.bookingAt(c.life.driver) }

func (c *Call) countRunning() {
	if len(c.round.Checks) == 0 && len(c.round.unlimited) == 0 {
		return // it has no usage
	}
	o, r := &c.outcome, &c.round
	booking := c.booking()
	if len(r.unlimited) > 0 {
		booking.Introduce(r.unlimited[0].uses[0].Key)
	}
	o.isCounted = booking.Running(1)
	if !c.isRendered || o.isAnnounced {
		return
	}
	if c.life.driver.decider.IsRemote() { // the node cannot tell if this process dies
		o.id = uint64(newJob())>>1 | 1
	}
	o.isAnnounced = true
	r.record = lifetime.Record{
		Scope: lifetime.Running, ID: o.id, Ending: c.Ending(), DecidedAt: c.life.triedAt, Checks: r.Checks, Decisions: r.Decisions,
	}
	booking.Record(&r.record)
}

// settleStatus settles what depends only on the status, and reports whether the cost is then final.
func (c *Call) settleStatus() (isFinal bool) {
	if c.Work == nil {
		return true
	}
	o := &c.outcome
	o.isRevised = c.Work.Revise(&o.response, c.round.Decisions)
	o.isRevised = o.isRevised && len(c.parts) > 0 // a restored call has no policies to render
	if o.isRevised {
		c.renderHeaders()
	}
	c.settle(c.Work.Respond(&o.response))
	return c.Work.HasCosts()
}

// settleCosts settles and records a request whose response is complete, and keeps its slots.
func (c *Call) settleCosts() {
	if c.State() == machine.Responding {
		c.settle(c.Work.SettleCosts(&c.outcome.response))
		c.life.run(c.life.machine.Settled(true))
	}
}

func (c *Call) settleRest() {
	if c.Work == nil {
		return
	}
	c.settle(c.Work.End(&c.outcome.response))
	if c.outcome.mayGoOn {
		c.Work.MarkUnfinished(&c.outcome.response)
	}
}

// rollBack ends an allowed request that costs nothing.
func (c *Call) rollBack() {
	if c.isRendered {
		c.round.Deadline = c.life.deadline()
		c.round.rollBack(c.life.driver)
	}
	if c.Work != nil {
		c.Work.Close()
	}
}

// settle sends settlements, and waits for them. A client that sends requests one after another
// therefore never runs into its own previous reservation.
func (c *Call) settle(checks []transport.Check) {
	d, o := c.life.driver, &c.outcome
	if len(checks) == 0 {
		return
	}
	ends := c.booking().Ends()
	if !c.Work.Decided() { // no node responded a moment ago, so the response does not wait for one
		d.settler.retry(d, ends, checks...)
		return
	}
	for i, decision := range d.sendEnds(checks, ends) {
		switch {
		case mustRepeat(&checks[i], &decision):
			d.settler.retry(d, ends, checks[i])
		case decision.Via != transport.ViaUnavailable && checks[i].Op == bucket.Settle:
			o.settlements = append(o.settlements, checks[i])
			o.settled = append(o.settled, decision)
		}
	}
}

// record passes the request's record to its sink.
func (c *Call) record() {
	d, o, r := c.life.driver, &c.outcome, &c.round
	if o.isCounted {
		defer c.booking().Running(-1)
		o.isCounted = false
	}
	if !c.Allowed {
		o.status = c.Status
	}
	if c.Allowed && (c.isRendered || c.Unmatched) {
		r.recordUnlimited(d, c.Ending(), c.isFree())
	}
	if c.stream != nil && (c.Unmatched || c.Waited == machine.WaitCanceled) { // no rule reports the message, and it is not a request
		return
	}
	r.recorded = recordedPlans{plans: r.added, isOneRequest: true}
	r.record = lifetime.Record{ID: o.id, WasAnnounced: o.isAnnounced, Ending: c.Ending(), Status: o.status, Routes: r}
	if c.isRendered {
		c.setFinalCosts()
		r.record.Scope, r.record.DecidedAt = c.scope(), c.life.triedAt
		r.record.Checks, r.record.Decisions = r.Checks, r.Decisions
		r.record.Costs, r.record.IsEstimate = o.costs, o.isEstimate
		r.record.Reported, r.record.Assumptions = o.reported, r.assumptions
		r.record.Settlements, r.record.Settled = o.settlements, o.settled
		r.nameUnlimitedKeys(0, len(r.Checks))
		c.dropVoidChecks(&r.record)
	}
	c.booking().Record(&r.record)
	if (o.isUnreported || o.isUnfollowed) && c.Work != nil {
		c.recordLoss()
	}
}

// dropVoidChecks takes the rules out of a record that the response has shown to be those of another route.
func (c *Call) dropVoidChecks(r *lifetime.Record) {
	if c.Work == nil {
		return
	}
	for _, reservation := range slices.Backward(c.Work.Reservations()) {
		if reservation.IsVoid {
			r.DropCheck(reservation.Index)
		}
	}
}

// recordLoss makes a gap in usage reports for the costs that a missing report could have changed. A request
// that is free by assumption gets one too, because it has no hits that could be marked as an estimate.
func (c *Call) recordLoss() {
	lost := lifetime.Record{Scope: lifetime.Lost}
	for _, r := range c.Work.Reservations() {
		hasUnknownOutcome := c.life.machine.Price() != lifetime.Nothing && !c.outcome.hasResponse && r.Check.Refundable == bucket.RefundableAll
		mayHaveBroken := r.Upload != nil && r.Cost > 0
		lacksReport := c.outcome.isUnreported && (r.IsEstimate || hasUnknownOutcome || mayHaveBroken)
		if lacksReport || r.IsFreeByAssumption(&c.outcome.response) {
			lost.Checks = append(lost.Checks, r.Check)
		}
	}
	if len(lost.Checks) > 0 {
		c.booking().Record(&lost)
	}
}

// Tally adds a recorded call to the statistics of its rules.
func (c *Call) Tally() {
	if c.scope() == lifetime.Fragment {
		return
	}
	status := 0
	if c.Allowed {
		status = c.outcome.status
	}
	for _, part := range c.parts {
		part.plan.Count(status)
		if c.isRendered && (c.Allowed || part == c.denier) {
			part.policy.Tally(part.plan, c.round.Decisions[part.from:part.to], part.answer)
		}
	}
}

// isFree reports whether an allowed request has ended in a way that costs nothing.
func (c *Call) isFree() bool { return c.Allowed && c.life.machine.Price() == lifetime.Nothing }

// setFinalCosts fills in costs, isEstimate, reported and the round's assumptions, unless the checks have exact and final
// costs themselves.
func (c *Call) setFinalCosts() {
	o, r := &c.outcome, &c.round
	if c.Work == nil && !c.isFree() && len(r.assumptions) == 0 {
		return
	}
	for i := range r.Checks {
		o.costs = append(o.costs, r.Checks[i].Hits)
		o.isEstimate = append(o.isEstimate, r.assumptions.Of(i).IsEstimate())
		o.reported = append(o.reported, 0)
	}
	switch {
	case c.isFree():
		clear(o.costs)
		clear(o.isEstimate)
		clear(r.assumptions)
	case c.Work != nil:
		c.Work.FillCosts(o.costs, o.isEstimate, o.reported)
		c.Work.FillAssumptions(&r.assumptions)
	}
}
