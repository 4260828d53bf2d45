package table

import "github.com/stint-limiter/stint/bucket"

// A entry is one bucket: what one key spent under one limit. It is as large as a cache line (64
// bytes), so a check loads one. It has no pointers, so the garbage collector never looks at the
// lines.
//
// A line stores what was spent, never what is left. COUNT and burst come with each check, so a
// changed limit works on the live line. The window and the kind are stored, so a line can expire
// and travel without its limit.
type entry struct {
	id ID
	// header has five parts, from the top:
	//   - 52 bits expiry: the instant in µs from which nothing spent here counts any more; the year
	//     2112 is the last
	//   - 7 bits aux: its meaning depends on the kind
	//   - 1 bit changed: the line differs from what was last exported (changes.go)
	//   - 1 bit denying: the line's limit is used up, so the line must not be evicted
	//   - 3 bits kind
	header uint64
	// data is what was spent. Each kind has its own layout.
	data [5]uint64
}

// A kind is the layout of a line's marks.
type kind uint8

const (
	empty    kind = iota // no line
	exact                // up to 10 hits with the time of each; aux is their number (exact.go)
	slots1               // 40 slots of one byte; aux is the phase of the grid (slots.go)
	slots2               // 20 slots of two bytes
	slots4               // 10 slots of four bytes
	fixed                // a window that ends for all its hits at once; aux says how it began (fixed.go)
	token                // a token bucket; aux says until when hits are lent (token.go)
	attempts             // denied attempts, laid out as slots4
)

const (
	kindMask    = 7
	denyingMask = 8
	changedMask = 16 // see changes.go
	paramShift  = 5
	paramMask   = 1<<7 - 1
	expiryShift = 12
	// maxInstant is the latest time that a check may have. The longest window still fits between it and
	// maxExpiry.
	maxInstant bucket.Instant = 1<<52 - 1 - 1<<46
	maxExpiry  bucket.Instant = 1<<52 - 1
)

// A family groups the kinds that can be converted into each other. Two limits may get equal IDs, as
// 28 bits of hash can collide. Then the family tells their lines apart.
type family uint8

const (
	none family = iota
	slidingFamily
	fixedFamily
	tokenFamily
	attemptsFamily
)

var families = [8]family{none, slidingFamily, slidingFamily, slidingFamily, slidingFamily, fixedFamily, tokenFamily, attemptsFamily}

func familyOf(a bucket.Algorithm) family { return algorithmFamilies[a&3] }

var algorithmFamilies = [4]family{bucket.SlidingWindow: slidingFamily, bucket.FixedWindow: fixedFamily, bucket.TokenBucket: tokenFamily, bucket.FirstHitWindow: fixedFamily}

func (e *entry) kind() kind             { return kind(e.header & kindMask) }
func (e *entry) empty() bool            { return e.header&kindMask == 0 }
func (e *entry) family() family         { return families[e.header&kindMask] }
func (e *entry) expiry() bucket.Instant { return bucket.Instant(e.header >> expiryShift) }
func (e *entry) param() uint64          { return e.header >> paramShift & paramMask }
func (e *entry) denying() bool          { return e.header&denyingMask != 0 }
func (e *entry) setDenying()            { e.header |= denyingMask }
func (e *entry) clearDenying()          { e.header &^= denyingMask }
func (e *entry) changed() bool          { return e.header&changedMask != 0 }
func (e *entry) setParam(a uint64)      { e.header = e.header&^(paramMask<<paramShift) | a<<paramShift }
func (e *entry) setExpiry(t bucket.Instant) {
	t = min(max(t, 0), maxExpiry)
	e.header = e.header&(1<<expiryShift-1) | uint64(t)<<expiryShift
}

// clear makes the line one of kind k with nothing spent. The changed bit stays.
func (e *entry) clear(k kind) {
	e.header = e.header&changedMask | uint64(k)
	e.data = [5]uint64{}
}

// end makes the line one that has nothing spent, and expires at now.
func (e *entry) end(now bucket.Instant) {
	e.clear(e.kind())
	e.setExpiry(now)
	if e.kind() == token {
		// else it seems to have refilled since 1970, and other histories wait for as long
		// (fullAgainAt)
		e.data[tokenWritten] = uint64(now)
	}
}

// span is the longest that the line's window lasts, in µs.
func (e *entry) span() bucket.Instant { return e.id.Window().Micros() }

// kindFor returns the kind that a new line of this limit gets: the finest one that has room for COUNT.
func kindFor(e *bucket.Limit) kind {
	switch e.Algorithm {
	case bucket.FixedWindow, bucket.FirstHitWindow:
		return fixed
	case bucket.TokenBucket:
		return token
	}
	return slidingKind(uint64(e.Count))
}

func slidingKind(hits uint64) kind {
	switch {
	case hits <= maxExact:
		return exact
	case hits <= 1<<8-1:
		return slots1
	case hits <= 1<<16-1:
		return slots2
	}
	return slots4
}

// used returns how many hits count at now. count is the limit's COUNT. An expired line counts none,
// whatever its marks say, so it makes no difference when it is dropped.
func (e *entry) used(now bucket.Instant, count uint32) uint64 {
	if now >= e.expiry() {
		return 0
	}
	switch e.kind() {
	case exact:
		return e.exactUsed(now)
	case slots1, slots2, slots4, attempts:
		return e.slotsUsed(now)
	case fixed:
		return e.fixedUsed(now)
	case token:
		return e.tokenUsed(now, count)
	}
	return 0
}

// waitUntil returns the instant at which `need` of the hits that count now no longer do. need is
// from 1 to used.
func (e *entry) waitUntil(now bucket.Instant, count uint32, need uint64) bucket.Instant {
	switch e.kind() {
	case exact:
		return e.exactWait(now, need)
	case slots1, slots2, slots4, attempts:
		return e.slotsWait(now, need)
	case fixed:
		return e.fixedEnd()
	case token:
		return e.tokenWait(now, count, need)
	}
	return now
}

// spend adds hits, spent at now. If the clock jumped back, they count as spent at the latest time
// that the line has seen. Counters stop at their maximum.
func (e *entry) spend(now bucket.Instant, w *LimitRequest, hits uint64) {
	if now >= e.expiry() && e.kind() != fixed {
		e.clear(kindFor(&w.Limit))
	}
	switch e.kind() {
	case exact:
		e.exactSpend(now, &w.Limit, hits)
	case slots1, slots2, slots4:
		e.slotsSpend(now, hits)
	case fixed:
		e.fixedSpend(now, w, hits)
	case token:
		e.tokenSpend(now, &w.Limit, hits)
	}
}

// refund takes out hits that were spent at `at`, or the oldest ones if at < 0, but never more than
// there are. Hits that no longer count are not refunded. It reports whether the line still has
// something that counts.
func (e *entry) refund(now, at bucket.Instant, count uint32, hits uint64) bool {
	if now >= e.expiry() {
		// Expire removes the line. Its marks stay until then: if the clock jumps back, they count
		// again.
		return true
	}
	switch e.kind() {
	case exact:
		return e.exactRefund(now, at, hits)
	case slots1, slots2, slots4:
		return e.slotsRefund(now, at, hits)
	case fixed:
		return e.fixedRefund(now, at, hits)
	case token:
		return e.tokenRefund(now, at, count, hits)
	}
	return true
}

// addSat adds, and stops at the largest number.
func addSat(a, b uint64) uint64 {
	if s := a + b; s >= a {
		return s
	}
	return 1<<64 - 1
}

// subSat subtracts, and stops at 0.
func subSat(a, b uint64) uint64 {
	if a > b {
		return a - b
	}
	return 0
}
