package table

import "github.com/stint-limiter/stint/bucket"

// An origin says when the hits of a refund were spent. It is exact for a receipt or a ticket of this
// epoch. Otherwise the hits have since been transferred, which delays their instants slightly, or the
// receipt is by another node's clock.
type origin struct {
	// at is the earliest instant, or -1 for the oldest hits.
	at    bucket.Instant
	slack bucket.Instant // how much later than `at` they may appear; 0: it is exact
	// likely is their instant if the clocks agree. It decides whether they have left a sliding window.
	likely bucket.Instant
	// window is for fixed windows: the hits are in none that began later (entry.windowStart).
	window bucket.Instant
	// before is 0, or the instant after which the counter's hits are not to be refunded.
	before bucket.Instant
}

var oldestHits = origin{at: -1}

func (o origin) isOldest() bool { return o.at < 0 }
func (o origin) isExact() bool  { return o.slack == 0 }

// originAt returns the origin of hits that were spent at this instant.
func originAt(at bucket.Instant, req *LimitRequest) origin {
	o := origin{at: at, likely: at, window: at}
	if req.Limit.Algorithm == bucket.FixedWindow {
		_, end := req.Bounds(at)
		o.window = alignedWindowEnding(end, req)
	}
	return o
}

// alignedWindowEnding returns origin.window for an aligned window. The margin of half a window covers
// any clock skew, and months of different lengths.
func alignedWindowEnding(end bucket.Instant, req *LimitRequest) bucket.Instant {
	return end - req.ID.Window().Micros()/2
}

// windowStart returns when a fixed window began, assuming that it has its maximum length.
func (e *entry) windowStart() bucket.Instant {
	if e.param() == firstHit {
		return min(e.fixedStart(), e.fixedEnd()-e.span())
	}
	return e.fixedEnd() - e.span()
}

// originOfReceipt returns the origin of a receipt's hits. A receipt thereby names its aligned window
// on every node. The other algorithms compare its instant with this node's clock.
func (p *Partition) originOfReceipt(r bucket.Receipt, req *LimitRequest) origin {
	if r == 0 {
		return oldestHits
	}
	o := originAt(SpentAt(r), req)
	if receiptInstant(r, p.epoch) >= 0 {
		return o
	}
	o.slack = req.tolerance()
	switch req.Limit.Algorithm {
	case bucket.FirstHitWindow:
		o.window += o.slack
	case bucket.SlidingWindow:
		o.at, o.slack = max(o.at-o.slack, 0), 2*o.slack
	}
	return o
}

// tolerance returns by how much two holders may disagree on the instant of a hit.
func (req *LimitRequest) tolerance() bucket.Instant {
	return min(maxTransferSkew, req.ID.Window().Micros()/16)
}

// originOfAux returns the origin of the hits that were spent with a ticket or a job record.
func (p *Partition) originOfAux(e *entry, req *LimitRequest) origin {
	at, transferred := p.auxWrittenAt(e)
	o := originAt(at, req)
	if transferred {
		o.slack, o.likely = 2*maxTransferSkew, e.fixedStart()
	}
	left, isKnown := e.ticketWindowLeft()
	switch algorithm := req.Limit.Algorithm; {
	case algorithm == bucket.FixedWindow && isKnown:
		o.window = alignedWindowEnding(e.fixedStart()+left, req)
	case algorithm == bucket.FixedWindow && transferred:
		// The entry's window may have been aligned by another clock, so only its length is known.
		start, end := req.Bounds(at)
		o.window = at + end - start - req.ID.Window().Micros()
	case algorithm != bucket.FirstHitWindow || !transferred:
	case isKnown:
		o.window = e.fixedStart() + min(left/2, maxTransferSkew)
	default:
		o.window = e.fixedStart() + req.tolerance()
	}
	return o
}
