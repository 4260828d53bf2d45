package table

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/saturating"
)

// A gauge predicts when a check fits into a counter, behind the waiters that are ahead of it. It
// assumes that each of them spends as soon as it fits, and that nobody else spends. Where it cannot
// know the wait, it errs on the short side, so that no check is refused that might pass in time.
type gauge struct {
	req  *LimitRequest
	ev   *evaluation
	size uint64 // how much may be used; at least 1
	// Hits may be refunded before they expire: those in pending, which may be nil, and reserved more.
	pending  *pendingRefunds
	reserved uint64
}

// A lead is what the waiters ahead of a check will spend.
type lead struct {
	final []uint64 // the amounts that stay spent until they expire, in order
	total uint64   // all amounts, including permits and reservations
}

// room returns how much fits now.
func (g *gauge) room(ahead *lead) uint64 { return saturating.Sub(g.size, g.ev.used+ahead.total) }

// wait returns the time until cost fits, or 0 if it does now. A cost above the size fits once nothing
// is used.
func (g *gauge) wait(now bucket.Instant, ahead *lead, cost uint64) time.Duration {
	cost = min(cost, g.size)
	if cost <= g.room(ahead) {
		return 0
	}
	hint := jobRetry
	if g.req.Waiter.Left > 0 {
		hint = waiterRetry * time.Duration(min(max(ahead.total/g.size, 1), maxWaiterRetries))
	}
	if g.req.Limit.Unit == bucket.Places {
		return hint
	}
	total := cost
	for _, amount := range ahead.final {
		total += amount
	}
	if g.ev.used+total <= g.size {
		return hint // only reservations are in the way
	}
	switch g.req.Limit.Algorithm {
	case bucket.TokenBucket:
		need := g.ev.used + total - g.size
		later := float64(saturating.Sub(need, g.ev.used)) / float64(g.req.Limit.Count)
		return g.timeToFree(now, min(need, g.ev.used), hint) + g.windows(later)
	case bucket.SlidingWindow:
		first, windows := g.inSlidingWindow(ahead.final, cost, total)
		return g.timeToFree(now, saturating.Sub(g.ev.used+first, g.size), hint) + g.windows(float64(windows))
	}
	return g.inFixedWindow(now, ahead.final, cost, total, hint)
}

// inSlidingWindow works backward from the check. It passes one window after the last waiter that does
// not fit into the same window as it and those between them. first is what remains of the total after
// so many windows.
func (g *gauge) inSlidingWindow(ahead []uint64, cost, total uint64) (first uint64, windows int) {
	together, last := cost, len(ahead)-1
	for total > g.size {
		for last >= 0 && (together == 0 || together+ahead[last] <= g.size) {
			together += ahead[last]
			last--
		}
		total, together = total-together, 0
		windows++
	}
	return total, windows
}

func (g *gauge) inFixedWindow(now bucket.Instant, ahead []uint64, cost, total uint64, hint time.Duration) time.Duration {
	if total <= g.size {
		return g.timeToFree(now, g.ev.used+total-g.size, hint)
	}
	room, windows := saturating.Sub(g.size, g.ev.used), 0
	spend := func(amount uint64) {
		if amount > room {
			room = g.size
			windows++
		}
		room = saturating.Sub(room, amount)
	}
	for _, amount := range ahead {
		spend(amount)
	}
	spend(cost)
	unused := entry{ID: g.req.ID}
	ends := unused.NextFixedEnd(now, &g.req.Limit, g.req.Calendar).Sub(now)
	if g.ev.used > 0 {
		ends = g.ev.timeUntil(g.req, now, 1)
	}
	return ends + g.windows(float64(windows-1))
}

// timeToFree returns the time until `need` of the used hits have expired, or may have been refunded.
func (g *gauge) timeToFree(now bucket.Instant, need uint64, hint time.Duration) time.Duration {
	if need == 0 {
		return 0
	}
	wait := g.ev.timeUntil(g.req, now, need)
	switch {
	case g.reserved >= need:
		return min(wait, hint)
	case g.pending != nil:
		return g.pending.waitWithRefunds(now, g.req, g.ev, need, wait, hint)
	}
	return wait
}

// windows returns the length of n windows, rounded up to a microsecond.
func (g *gauge) windows(n float64) time.Duration {
	micros := min(n*float64(g.req.ID.Window().Micros()), float64(maxWait))
	return time.Duration(micros+0.999) * time.Microsecond
}
