package work

import (
	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// A Response is what a request is settled with.
type Response struct {
	Status int
	// Header returns all values of a header. It may be nil until the response ends.
	Header func(name string) []string
	// IsUnknown means that the request was interrupted before the status. The status then need not
	// say what the backend has done.
	IsUnknown bool
	// IsUnfollowed means that it is unknown because Stint could not follow the request.
	IsUnfollowed bool
	// Ending is how the request has ended. It is lifetime.Admitted if nobody has seen that.
	Ending lifetime.Ending
}

// isUnknown also recognizes the status that servers log for a client that has left.
func (a *Response) isUnknown() bool { return a.IsUnknown || a.Status == grpcstatus.ClientClosed }

func (r *Reservation) counts(a *Response) bool {
	if r.losesRule(a) {
		return false
	}
	if a.IsUnfollowed {
		return r.countsSuccess()
	}
	return r.Outcomes.Count(a.Status) || (a.isUnknown() && r.Outcomes.CountUnknown())
}

// Respond returns the checks that settle whatever depends only on the status. They are due when the
// response starts, because a stream can last for hours.
func (w *Work) Respond(a *Response) (checks []transport.Check) {
	for i := range w.reservations {
		r := &w.reservations[i]
		if (r.Meter != nil || r.Upload != nil) && r.counts(a) {
			continue
		}
		r.setCost(a, w.body)
		if limits := r.rateLimits(); len(limits) > 0 {
			checks = r.appendSettlement(checks, limits, a)
		}
	}
	return checks
}

// End returns the checks that settle the rest, and release the concurrency slots.
func (w *Work) End(a *Response) []transport.Check {
	checks := make([]transport.Check, 0, len(w.reservations))
	for i := range w.reservations {
		r := &w.reservations[i]
		switch {
		case !r.HasCost:
			r.setCost(a, w.body)
			if limits := w.limitsToEnd(r); len(limits) > 0 {
				checks = r.appendSettlement(checks, limits, a)
			}
		case r.holdsSlots() && !w.keepsSlots:
			checks = append(checks, r.slotCheck(bucket.Settle, bucket.AsReserved))
		}
	}
	w.Close()
	return checks
}

// KeepSlots makes End leave the concurrency slots taken, because the request runs on and another
// node will release them.
func (w *Work) KeepSlots() { w.keepsSlots = true }

func (w *Work) limitsToEnd(r *Reservation) []transport.Limit {
	if w.keepsSlots {
		return r.rateLimits()
	}
	return r.Check.Limits
}

// Close ends the work without a settlement, because the request was rolled back.
func (w *Work) Close() {
	for i := range w.reservations {
		for _, stats := range w.reservations[i].Stats {
			stats.Running.Add(-1)
		}
	}
}

// HasCosts reports whether the cost of every reservation is final.
func (w *Work) HasCosts() bool {
	for i := range w.reservations {
		if !w.reservations[i].HasCost {
			return false
		}
	}
	return true
}

// FillCosts sets the final hits of the reservations, whether they are estimates, and the reported parts of those,
// by their Index.
func (w *Work) FillCosts(costs []int64, isEstimate []bool, reported []int64) {
	for i := range w.reservations {
		r := &w.reservations[i]
		costs[r.Index], isEstimate[r.Index] = r.Cost, r.IsEstimate
		reported[r.Index] = r.Reported
	}
}

// FillAssumptions sets the final assumptions of the reservations, by their Index.
func (w *Work) FillAssumptions(all *lifetime.Assumptions) {
	for i := range w.reservations {
		all.Set(w.reservations[i].Index, w.reservations[i].Assumption)
	}
}

// setCost determines the final cost.
func (r *Reservation) setCost(a *Response, body Body) {
	r.HasCost, r.IsVoid = true, r.losesRule(a)
	r.noteSuffix(a)
	if !r.counts(a) {
		r.Assumption = lifetime.Assumption{}
		return
	}
	estimate := r.Estimate
	if r.isForOtherRoute(a) {
		estimate = r.Spelling.HitsAsSent
		if r.Assumption.Cause == lifetime.Spelling {
			r.Assumption = lifetime.Assumption{}
		}
	}
	if r.Upload != nil && body.BrokeOff {
		estimate = min(estimate, r.Upload.HitsOf(body.Arrived))
	}
	r.Cost = estimate
	reported := true
	if r.Meter != nil {
		body.IsUnanswered = a.isUnknown()
		r.Cost, reported = r.Meter.Measure(a.Status, a.Header, body)
	}
	mayBeUndelivered := body.IsBuffered && body.Interrupted && body.Sent > 0 && r.Meter != nil && r.Meter.CountsSize()
	r.IsEstimate = mayBeUndelivered || (a.IsUnfollowed && r.dependsOnEnd())
	isSuccess := a.Status/100 == 2 && !a.isUnknown() && !body.Interrupted
	if isSuccess && r.Meter != nil && !r.Meter.CountsTokens() {
		r.noteLack(r.Meter.Lacks())
	}
	lacksUsage, isCut := false, false
	if !reported {
		switch r.chargeIfUnreported(a) {
		case chargeNothing:
			r.Cost = 0
			isCut = a.Ending == lifetime.Stopped
		case chargeDelivered:
			r.Cost = r.Meter.Delivered(a.Status, a.Header)
			r.IsEstimate = true
		case chargeReserved:
			r.Cost = max(r.Cost, estimate)
			r.IsEstimate = !r.Meter.LacksOnlyPrice()
			lacksUsage = r.IsEstimate && isSuccess && r.Meter.CountsTokens()
		}
		if r.IsEstimate {
			r.Reported = min(r.Cost, r.Meter.Reported(a.Status, a.Header))
		}
	}
	var doubts []Doubt
	if r.Meter != nil && !r.IsEstimate {
		doubts = r.Meter.Assumptions(r.Cost)
	}
	ofRules := r.Assumption
	switch {
	case r.Meter == nil: // the estimate is the cost, and keeps its assumption
	case isCut:
		r.Assumption = lifetime.Assumption{Cause: lifetime.ResponseCut}
	case lacksUsage && r.Reported == 0: // no price would help
		r.Assumption = lifetime.Assumption{}
	default:
		isFree := r.Cost == 0 && !reported // at any price
		r.Assumption = r.assumptionOfMeter(doubts, isFree)
	}
	isWholeEstimate := r.Assumption.IsEstimate() || (len(doubts) > 0 && doubts[0].IsEstimate)
	r.countCost(doubts, lacksUsage)
	if ofRules.ListsRules() && r.Meter != nil && !isWholeEstimate && r.Cost > 0 { // no response says which rule was due
		r.Assumption = ofRules
		if r.IsEstimate {
			r.Assumption.Subject = "" // it is exact under no rule
		}
	}
	if isWholeEstimate {
		r.IsEstimate, r.Reported = true, 0
	}
}

// noteLack takes the result of Meter.Lacks for a successful response.
func (r *Reservation) noteLack(lack string) {
	for _, stats := range r.Stats {
		switch {
		case stats.HasFoundCost.Load():
		case lack == "":
			stats.HasFoundCost.Store(true)
		default:
			stats.Lacking.add(Doubt{Kind: "lack", Reason: "lacks " + lack})
		}
	}
}

// assumptionOfMeter returns what matters most to a bill, of all that the meter has assumed.
func (r *Reservation) assumptionOfMeter(doubts []Doubt, isFree bool) lifetime.Assumption {
	if price := r.Meter.AssumedPrice(); price.Exists() && !isFree {
		return price
	}
	if len(doubts) > 0 {
		return lifetime.CountUnclear.About("a response that " + doubts[0].Reason)
	}
	return lifetime.Assumption{}
}

// countCost adds the final cost to the statistics of the rules. Those count an assumed price apart from the estimates.
func (r *Reservation) countCost(doubts []Doubt, lacksUsage bool) {
	lacksOnlyPrice := r.Assumption.Cause == lifetime.PriceUnknown && !r.IsEstimate
	for _, stats := range r.Stats {
		if len(doubts) > 0 || lacksOnlyPrice {
			stats.AssumedCosts.add(doubts...)
		}
		if lacksUsage {
			stats.UnknownUsage.add(r.Meter.Shortfall())
		}
		stats.Settled.Add(uint64(r.Cost))
		if r.IsEstimate {
			stats.Estimated.Add(1)
		}
	}
}

// appendSettlement appends the checks that report the final cost under some of the limits.
func (r *Reservation) appendSettlement(checks []transport.Check, limits []transport.Limit, a *Response) []transport.Check {
	counts, hits := r.counts(a), r.Cost
	if r.mayHaveAnsweredGuess(a) {
		counts = true
		if r.Meter == nil {
			hits = r.Estimate
		}
	}
	c := r.Check
	c.Op, c.Limits, c.Hits = bucket.Settle, limits, hits
	if counts {
		c.Refundable = bucket.RefundableHits // the request counts even if it cost nothing
	}
	if counts && hits == 0 {
		c.Value = 0 // a settlement of 0 hits would refund the distinct value that it names
	}
	if counts && hits == r.Check.Hits {
		c.Hits = bucket.AsReserved
	}
	checks = append(checks, c)
	if !r.Decided {
		return checks
	}
	if counts {
		checks = r.appendLifted(checks)
	} else {
		checks = r.appendRequestRefund(checks)
	}
	isOfRoute := r.Spelling == nil || r.Spelling.HitsAsSent > 0 // a catch-all may answer /Login with 200
	if isOfRoute && !a.isUnknown() && r.Outcomes.Clears(a.Status) {
		checks = append(checks, r.reset())
	}
	return checks
}

// refundJob numbers the job of a refund. It is above the numbers of a plan's own jobs.
const refundJob = 8 * bucket.MaxCheckLimits

// appendRequestRefund refunds the limits on requests. A settlement does not do that through a
// client.
func (r *Reservation) appendRequestRefund(checks []transport.Check) []transport.Check {
	refund := r.Check
	refund.Op, refund.Job, refund.Hits = bucket.Once, DeriveJob(refund.Job, refundJob), -1
	refund.Limits = nil
	for i, l := range r.Check.Limits {
		if l.Unit == bucket.Requests && r.Shadowed&(1<<i) == 0 {
			refund.Limits = append(refund.Limits, l)
		}
	}
	if len(refund.Limits) == 0 {
		return checks
	}
	return append(checks, refund)
}

// reset returns the check that clears the counters.
func (r *Reservation) reset() transport.Check {
	c := r.Check
	c.Op, c.Job, c.Value = bucket.Ask, 0, 0
	c.Hits, c.Refundable = -transport.MaxHits, bucket.RefundableHits
	c.Limits = r.rateLimits()
	return c
}
