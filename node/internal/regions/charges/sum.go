package charges

import (
	"cmp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// A Counter identifies one key under one limit, in every region.
type Counter struct {
	Key   table.KeyHash
	Scope uint64 // see bucket.Limit.Scope
}

// A Sum is a change of one counter between two calls of [Collector.Drain].
type Sum struct {
	of    Counter
	limit bucket.Limit // the latest one
	part
	// refunded is what the counter's holder has added to the sum of its refunds. A rollback adds nothing.
	refunded int64
	// since is when the oldest of this happened.
	since bucket.Instant
	// clearsUntil, unless it is 0, says that the counter was reset before the hits were spent. After
	// that instant, the reset is not sent.
	clearsUntil bucket.Instant
}

// A part is hits that stop counting at the same time. They are negative for a refund.
type part struct {
	hits    int64
	expires bucket.Instant
}

// A backlog is all sums of one counter that are yet to be sent. Its fields are those of a Sum.
type backlog struct {
	limit              bucket.Limit
	parts              []part // by their expiry
	refunded           part   // all of Sum.refunded, with the latest expiry
	since, clearsUntil bucket.Instant
}

const (
	// maxParts is the most parts that can count at once, given how expiry rounds.
	maxParts = table.LateChargeSteps + 2
	// ClearLife is how long a caller's reset is worth sending, such as that of a successful login. Later it
	// would remove what the other region has admitted since.
	ClearLife = 5 * time.Second
	// promptAge is the age up to which the hits of a counter travel as one charge.
	promptAge = bucket.Instant(250 * time.Millisecond / time.Microsecond)
	// maxRefund is the largest refund that is not a reset.
	maxRefund = bucket.MaxHits - 1
)

// expiry returns when hits that were spent at an instant no longer count. Unless the window is
// aligned, it rounds up to a whole expiryStep.
func expiry(l *bucket.Limit, at bucket.Instant) bucket.Instant {
	if l.Algorithm == bucket.FixedWindow {
		window := table.LimitRequest{ID: table.KeyHash{}.ID(l.Window, 0), Calendar: l.CalendarAt(at)}
		_, end := window.Bounds(at)
		return end
	}
	lifetime := table.Lifetime(l)
	step := expiryStep(lifetime)
	return (at + lifetime + step - 1) / step * step
}

// refundExpiry is like expiry, but rounds down. A refund that outlived its hits would remove others.
func refundExpiry(l *bucket.Limit, at bucket.Instant) bucket.Instant {
	if l.Algorithm == bucket.FixedWindow {
		return expiry(l, at)
	}
	return expiry(l, at) - expiryStep(table.Lifetime(l))
}

// expiryStep is coarser for short windows, so that a busy counter still has few sums between two messages.
func expiryStep(lifetime bucket.Instant) bucket.Instant {
	return max(lifetime/table.LateChargeSteps, min(lifetime/3, promptAge)) + 1
}

// add adds what has happened since the backlog's latest sum.
func (b *backlog) add(now bucket.Instant, s *Sum) {
	b.limit = s.limit
	if s.clearsUntil != 0 { // a reset cancels the hits before it
		b.parts, b.clearsUntil = b.parts[:0], s.clearsUntil
		b.refunded = part{}
	}
	if b.refunded.expires <= now {
		b.refunded = part{}
	}
	if s.refunded != 0 && s.expires > now {
		b.refunded = part{b.refunded.hits + s.refunded, max(b.refunded.expires, s.expires)}
	}
	b.parts = slices.DeleteFunc(b.parts, func(p part) bool { return p.expires <= now })
	i, found := slices.BinarySearchFunc(b.parts, s.expires, func(p part, t bucket.Instant) int { return cmp.Compare(p.expires, t) })
	switch {
	case s.hits == 0 || s.expires <= now:
	case found || len(b.parts) == maxParts: // only a changed limit makes so many
		p := &b.parts[min(i, len(b.parts)-1)]
		*p = part{p.hits + s.hits, max(p.expires, s.expires)}
	default:
		b.parts = slices.Insert(b.parts, i, s.part)
	}
}

func (b *backlog) hasExpired(now bucket.Instant) bool {
	return max(b.clearsUntil, b.refunded.expires) <= now && (len(b.parts) == 0 || b.parts[len(b.parts)-1].expires <= now)
}

// appendCharges appends what still counts of the backlog, oldest first. Its refunds cancel its oldest hits,
// as they would at the receiver. The rest of them is one charge.
func (b *backlog) appendCharges(to []Charge, now bucket.Instant, of Counter) []Charge {
	first, refund := len(to), Charge{Counter: of, Limit: b.limit}
	for _, p := range b.parts {
		if p.hits < 0 && p.expires > now {
			refund.Hits, refund.Expires = refund.Hits+p.hits, p.expires
		}
	}
	promptFrom := now - promptAge + table.Lifetime(&b.limit)
	for _, p := range b.parts {
		if p.hits <= 0 || p.expires <= now {
			continue
		}
		canceled := min(p.hits, -refund.Hits)
		refund.Hits, p.hits = refund.Hits+canceled, p.hits-canceled
		switch last := len(to) - 1; {
		case p.hits == 0:
		case last >= first && to[last].Expires >= promptFrom:
			to[last].Hits, to[last].Expires = min(to[last].Hits+p.hits, bucket.MaxHits), p.expires
		default:
			to = append(to, Charge{Counter: of, Limit: b.limit, Hits: min(p.hits, bucket.MaxHits), Expires: p.expires})
		}
	}
	isCleared := b.clearsUntil > now
	if refund.Hits < 0 || (isCleared && len(to) == first) {
		refund.Hits = max(refund.Hits, -maxRefund)
		to = append(to, refund)
	}
	if isCleared {
		to[first].Clears, to[first].Expires = true, max(to[first].Expires, b.clearsUntil)
	}
	return b.appendCorrection(to, now, refund)
}

// appendCorrection makes the receiver's sum of refunds grow by as much as this region's has. The receiver adds the
// refund that it is sent, which lacks what has canceled hits, and which includes rollbacks.
func (b *backlog) appendCorrection(to []Charge, now bucket.Instant, refund Charge) []Charge {
	c := Charge{Counter: refund.Counter, Limit: refund.Limit, Correction: refund.Hits, Expires: refund.Expires}
	if b.refunded.expires > now {
		c.Correction = min(max(refund.Hits+b.refunded.hits, -maxRefund), maxRefund)
		c.Expires = max(refund.Expires, b.refunded.expires)
	}
	if c.isEmpty() || !table.IsCompared(b.limit.Window, b.limit.Algorithm) {
		return to
	}
	return append(to, c)
}
