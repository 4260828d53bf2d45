package table

import (
	"math"

	"github.com/stint-limiter/stint/bucket"
)

// Refund returns hits, but never more than were spent, and no expired ones. With a receipt it
// removes the hits of that receipt. Without one it removes the oldest hits, starting with other
// generations; in a token bucket, only those of the own generation. Refunding bucket.MaxHits
// without a receipt resets the limit in all generations, including its lockout and violations.
//
// out has the state of the limits afterward, with Allowed set. A refund of 0 hits changes nothing.
// Errors are those of Take.
func (p *Partition) Refund(now bucket.Instant, reqs []LimitRequest, hits uint32, r bucket.Receipt, out *bucket.Outcome) error {
	return p.refund(now, reqs, hits, r, false, out)
}

// ReturnLease is Refund for the unused hits of a lease. It ends the lease.
func (p *Partition) ReturnLease(now bucket.Instant, reqs []LimitRequest, hits uint32, r bucket.Receipt, out *bucket.Outcome) error {
	return p.refund(now, reqs, hits, r, true, out)
}

func (p *Partition) refund(now bucket.Instant, reqs []LimitRequest, hits uint32, r bucket.Receipt, isLease bool, out *bucket.Outcome) error {
	if err := p.lockToDecide(reqs); err != nil {
		return err
	}
	defer p.mu.Unlock()
	now = clamp(now)
	if isLease {
		p.pending.removeLease(receiptInstant(r, p.epoch), reqs, uint64(hits))
	}
	p.refundAndReport(now, reqs, uint64(hits), r, out)
	p.wakeAfterRefund(now, reqs)
	return nil
}

// refundAndReport refunds hits, and reports the largest refund under any limit as Outcome.Replaced.
func (p *Partition) refundAndReport(now bucket.Instant, reqs []LimitRequest, hits uint64, r bucket.Receipt, out *bucket.Outcome) {
	var before [bucket.MaxWants]uint64
	evs := p.evaluations(len(reqs))
	for i := range reqs {
		p.evaluate(now, &reqs[i], 0, &evs[i])
		before[i] = evs[i].used
	}
	p.refundAll(now, reqs, hits, r)
	p.reportAllowed(now, reqs, out)
	var refunded uint64
	for i := range reqs {
		refunded = max(refunded, subSat(before[i], p.evaluationBuf[i].used))
	}
	if isReset := hits == bucket.MaxHits && r == 0; !isReset && refunded > 0 {
		setReplaced(out, min(refunded, hits))
	}
}

// refundAll refunds hits under every limit.
func (p *Partition) refundAll(now bucket.Instant, reqs []LimitRequest, hits uint64, r bucket.Receipt) {
	at := receiptInstant(r, p.epoch)
	for i := range reqs {
		switch req := &reqs[i]; {
		case hits == bucket.MaxHits && r == 0:
			p.reset(now, req)
		case hits == 0 || isDuplicate(reqs, i):
		case req.Limit.Unit == bucket.Places:
			p.releasePermits(now, req, int(hits))
			// The receipt is from another epoch, so another check may have sent the value too.
		case req.Limit.Unit == bucket.Values && r != 0 && at < 0:
		case req.Limit.Unit == bucket.Values:
			p.refundValue(now, at, req, 0)
		default:
			if missing := p.refundLocked(now, at, req, req.amount(hits)); r != 0 && at < 0 {
				// The receipt proves that another holder has spent them. It may still return them.
				spentAt := min(bucket.Instant(r>>epochBits), now)
				p.recordRefund(now, req.expiresAt(spentAt), req, nil, missing)
			}
			p.refundTenant(now, at, req, req.amount(hits))
		}
	}
}

// reset removes a limit's hits and violations from all generations.
func (p *Partition) reset(now bucket.Instant, req *LimitRequest) {
	p.recordReset(now, req)
	switch {
	case req.Limit.Unit >= bucket.Places:
		p.releasePermits(now, req, MaxPartitionEntries)
	case req.Limit.Algorithm == bucket.TokenBucket:
		for gen := range p.generations {
			if e := gen.find(req.ID, tokenFamily); e != nil {
				p.dropEntry(now, gen, e)
			}
		}
	default:
		for gen := range p.generations {
			if e := gen.find(req.ID, familyOf(req.Limit.Algorithm)); e != nil {
				p.refundEntry(now, -1, req, math.MaxUint64, gen, e)
			}
		}
	}
	p.voidTickets(now, req)
	p.resetViolations(now, req)
	p.dropTenants(req.ID)
}

// refundLocked refunds hits that were spent at `at`, or the oldest ones if at < 0. In that case it
// returns how many of them the counter did not have.
func (p *Partition) refundLocked(now, at bucket.Instant, req *LimitRequest, hits uint64) (missing uint64) {
	if at < 0 && req.Limit.Algorithm != bucket.TokenBucket {
		hits = p.refundOthers(now, req, hits)
	}
	var ev evaluation
	p.findEntries(req, &ev)
	several := ev.generations > 0
	missing = hits
	if at < 0 && ev.own != nil {
		missing = subSat(hits, ev.own.used(now, req.Limit.Count))
	}
	switch e := ev.own; {
	case e == nil || hits == 0:
	case several && req.Limit.Algorithm == bucket.TokenBucket:
		if (at < 0 || at >= e.notFullSince()) && !p.expired(e, now) {
			if at >= 0 {
				hits = ev.tokenRefundable(at, req.Limit.Count, hits)
			}
			// Write as of the last spend, from which the next refund is computed.
			ev.writeTokenSum(0, req.Limit.Count, 0, hits)
		}
		p.afterRefund(e)
	default:
		p.refundEntry(now, at, req, hits, &p.own, e)
	}
	return missing
}

// refundOthers refunds the oldest hits of a window from the other generations. It returns how many
// hits are left to refund.
func (p *Partition) refundOthers(now bucket.Instant, req *LimitRequest, hits uint64) (left uint64) {
	for _, gen := range p.others {
		e := gen.find(req.ID, familyOf(req.Limit.Algorithm))
		if e == nil {
			continue
		}
		if n := min(hits, e.used(now, req.Limit.Count)); n > 0 {
			firstExpiry := e.waitUntil(now, req.Limit.Count, 1)
			p.refundEntry(now, -1, req, n, gen, e)
			p.recordRefund(now, firstExpiry, req, gen, n)
			hits -= n
		}
	}
	return hits
}

func (p *Partition) refundEntry(now, at bucket.Instant, req *LimitRequest, hits uint64, gen *generation, e *entry) {
	if hits == 0 {
		return
	}
	if e.refund(now, at, req.Limit.Count, hits) {
		p.afterRefund(e)
	} else {
		p.dropEntry(now, gen, e)
	}
}

// dropEntry removes an entry, or turns it into a tombstone if it is replicated.
func (p *Partition) dropEntry(now bucket.Instant, gen *generation, e *entry) {
	p.afterRefund(e)
	if p.exportsChangesOf(e) {
		// The empty entry stays until the next export has sent the removal to the replica.
		e.end(now)
		return
	}
	gen.removeEntry(e)
	p.release(1)
}

func (p *Partition) afterRefund(e *entry) {
	e.clearDenying()
	p.clearEvictHint()
	p.recordChange(e)
}

// isDuplicate reports whether an earlier limit request has the same entry.
func isDuplicate(reqs []LimitRequest, i int) bool {
	for j := range i {
		if reqs[j].ID == reqs[i].ID && reqs[j].Limit.Algorithm == reqs[i].Limit.Algorithm {
			return true
		}
	}
	return false
}

// SpentAt returns when the hits of a receipt were spent, by the clock of their holder, or 0 without a receipt.
func SpentAt(r bucket.Receipt) bucket.Instant { return bucket.Instant(r >> epochBits) }
