package table

import (
	"math"

	"github.com/stint-limiter/stint/bucket"
)

// Refund gives hits back, but never more than were spent. With a receipt it takes out the hits that
// this receipt is for. Without one it takes out the oldest hits, beginning with those of other
// histories; of a token bucket it takes only those of the own history. Hits that no longer count
// are not given back. Giving back the largest number of hits without a receipt resets the limit:
// nothing counts any more in any history, a lockout ends, and offences are forgotten.
//
// out says how the limits stand afterwards; Allowed is true. A refund of 0 hits changes nothing.
// Errors are those of Take.
func (p *Partition) Refund(now bucket.Instant, reqs []LimitRequest, hits uint32, r bucket.Receipt, out *bucket.Outcome) error {
	return p.refund(now, reqs, hits, r, false, out)
}

// ReturnLease is Refund for the hits of a loan that were not handed out. The loan is over then.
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
	return nil
}

// refundAndReport refunds hits. The outcome has the most that went back under any limit.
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

// refundAll gives hits back under every want.
func (p *Partition) refundAll(now bucket.Instant, reqs []LimitRequest, hits uint64, r bucket.Receipt) {
	at := receiptInstant(r, p.epoch)
	for i := range reqs {
		switch req := &reqs[i]; {
		case hits == bucket.MaxHits && r == 0:
			p.reset(now, req)
		case hits == 0 || isDuplicate(reqs, i):
		case req.Limit.Unit == bucket.Places:
			p.releasePermits(now, req, int(hits))
		// of another epoch: somebody else may have brought the value, too
		case req.Limit.Unit == bucket.Values && r != 0 && at < 0:
		case req.Limit.Unit == bucket.Values:
			p.refundValue(now, at, req, 0)
		default:
			p.refundLocked(now, at, req, req.amount(hits))
		}
	}
}

// reset forgets all that was spent under a want, in all histories, and the offences against it.
func (p *Partition) reset(now bucket.Instant, req *LimitRequest) {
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
		p.refundLocked(now, -1, req, math.MaxUint64)
	}
	p.resetViolations(now, req)
}

func (p *Partition) refundLocked(now, at bucket.Instant, req *LimitRequest, hits uint64) {
	var ev evaluation
	p.findEntries(req, &ev)
	several := ev.generations > 0
	if several && at < 0 && req.Limit.Algorithm != bucket.TokenBucket {
		for _, gen := range p.others {
			if e := gen.find(req.ID, familyOf(req.Limit.Algorithm)); e != nil {
				was := e.used(now, req.Limit.Count)
				p.refundEntry(now, -1, req, min(hits, was), gen, e)
				hits -= min(hits, was)
			}
		}
	}
	switch e := ev.own; {
	case e == nil || hits == 0:
	case several && req.Limit.Algorithm == bucket.TokenBucket:
		if (at < 0 || at >= e.notFullSince()) && !p.expired(e, now) {
			if at >= 0 {
				hits = ev.tokenRefundable(at, req.Limit.Count, hits)
			}
			// as of the last spending, which the next refund counts from
			ev.writeTokenSum(0, req.Limit.Count, 0, hits)
		}
		p.afterRefund(e)
	default:
		p.refundEntry(now, at, req, hits, &p.own, e)
	}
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

// dropEntry drops a line that counts nothing more.
func (p *Partition) dropEntry(now bucket.Instant, gen *generation, e *entry) {
	p.afterRefund(e)
	if p.exportsChangesOf(e) {
		// The line stays for a moment with nothing spent, so that the next export tells the copy.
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

// isDuplicate reports whether an earlier want has the same line.
func isDuplicate(reqs []LimitRequest, i int) bool {
	for j := range i {
		if reqs[j].ID == reqs[i].ID && reqs[j].Limit.Algorithm == reqs[i].Limit.Algorithm {
			return true
		}
	}
	return false
}
