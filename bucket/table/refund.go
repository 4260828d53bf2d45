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
		p.removeLease(receiptInstant(r, p.epoch), reqs, uint64(hits))
	}
	p.refundAndReport(now, reqs, uint64(hits), r, out)
	return nil
}

// refundAndReport refunds hits. The outcome has the most that went back under any limit.
func (p *Partition) refundAndReport(now bucket.Instant, reqs []LimitRequest, hits uint64, r bucket.Receipt, out *bucket.Outcome) {
	var before [bucket.MaxWants]uint64
	ts := p.evaluations(len(reqs))
	for i := range reqs {
		p.evaluate(now, &reqs[i], 0, &ts[i])
		before[i] = ts[i].used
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
		switch w := &reqs[i]; {
		case hits == bucket.MaxHits && r == 0:
			p.reset(now, w)
		case hits == 0 || isDuplicate(reqs, i):
		case w.Limit.Unit == bucket.Places:
			p.releasePermits(now, w, int(hits))
		// of another epoch: somebody else may have brought the value, too
		case w.Limit.Unit == bucket.Values && r != 0 && at < 0:
		case w.Limit.Unit == bucket.Values:
			p.refundValue(now, at, w, 0)
		default:
			p.refundLocked(now, at, w, w.amount(hits))
		}
	}
}

// reset forgets all that was spent under a want, in all histories, and the offences against it.
func (p *Partition) reset(now bucket.Instant, w *LimitRequest) {
	switch {
	case w.Limit.Unit >= bucket.Places:
		p.releasePermits(now, w, MaxPartitionEntries)
	case w.Limit.Algorithm == bucket.TokenBucket:
		for h := range p.generations {
			if l := h.find(w.ID, tokenFamily); l != nil {
				p.dropEntry(now, h, l)
			}
		}
	default:
		p.refundLocked(now, -1, w, math.MaxUint64)
	}
	p.resetViolations(now, w)
}

func (p *Partition) refundLocked(now, at bucket.Instant, w *LimitRequest, hits uint64) {
	var t evaluation
	p.findEntries(w, &t)
	several := t.generations > 0
	if several && at < 0 && w.Limit.Algorithm != bucket.TokenBucket {
		for _, h := range p.others {
			if l := h.find(w.ID, familyOf(w.Limit.Algorithm)); l != nil {
				was := l.used(now, w.Limit.Count)
				p.refundEntry(now, -1, w, min(hits, was), h, l)
				hits -= min(hits, was)
			}
		}
	}
	switch l := t.own; {
	case l == nil || hits == 0:
	case several && w.Limit.Algorithm == bucket.TokenBucket:
		if (at < 0 || at >= l.notFullSince()) && !p.expired(l, now) {
			if at >= 0 {
				hits = t.tokenRefundable(at, w.Limit.Count, hits)
			}
			// as of the last spending, which the next refund counts from
			t.writeTokenSum(0, w.Limit.Count, 0, hits)
		}
		p.afterRefund(l)
	default:
		p.refundEntry(now, at, w, hits, &p.own, l)
	}
}

func (p *Partition) refundEntry(now, at bucket.Instant, w *LimitRequest, hits uint64, h *generation, l *entry) {
	if hits == 0 {
		return
	}
	if l.refund(now, at, w.Limit.Count, hits) {
		p.afterRefund(l)
	} else {
		p.dropEntry(now, h, l)
	}
}

// dropEntry drops a line that counts nothing more.
func (p *Partition) dropEntry(now bucket.Instant, h *generation, l *entry) {
	p.afterRefund(l)
	if p.exportsChangesOf(l) {
		// The line stays for a moment with nothing spent, so that the next export tells the copy.
		l.end(now)
		return
	}
	h.removeEntry(l)
	p.release(1)
}

func (p *Partition) afterRefund(l *entry) {
	l.clearDenying()
	p.clearEvictHint()
	p.recordChange(l)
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
