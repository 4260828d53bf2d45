package table

import "github.com/stint-limiter/stint/bucket"

// An entry is one counter: what one key has spent under one limit. It is the size of a cache line
// (64 bytes), so a check loads only one. It has no pointers, so the garbage collector never scans
// entries.
//
// An entry stores what was spent, never what is left. COUNT and burst are passed with each check,
// so a changed limit applies to the live entry. The window and the kind are stored, so an entry can
// expire and be exported without its limit.
type entry struct {
	id ID
	// header has five fields, from the most significant bit:
	//   - 52 bits expiry: the instant from which nothing in the entry counts; at most the year 2112
	//   - 7 bits param: its meaning depends on the kind
	//   - 1 bit changed: the entry differs from its last export (export_changes.go)
	//   - 1 bit denying: the limit is used up, so the entry must not be evicted
	//   - 3 bits kind
	header uint64
	// data is what was spent. Each kind has its own layout.
	data [5]uint64
}

// A kind is the layout of an entry's data.
type kind uint8

const (
	empty    kind = iota // no entry
	exact                // up to 10 timestamps; param is their number (entry_exact.go)
	slots1               // 40 slots of one byte; param is their phase (entry_slots.go)
	slots2               // 20 slots of two bytes
	slots4               // 10 slots of four bytes
	fixed                // a window whose hits expire together; param is its alignment (entry_fixed.go)
	token                // a token bucket; param is the end of its latest lease (entry_token.go)
	attempts             // denied attempts, laid out as slots4
)

const (
	kindMask    = 7
	denyingMask = 8
	changedMask = 16 // see export_changes.go
	paramShift  = 5
	paramMask   = 1<<7 - 1
	expiryShift = 12
	// maxInstant is the latest time that a check may have. The longest window still fits between it and
	// maxExpiry.
	maxInstant bucket.Instant = 1<<52 - 1 - 1<<46
	maxExpiry  bucket.Instant = 1<<52 - 1
)

// A family groups the kinds that can be converted into each other. Two limits may get the same ID,
// because 28 bits of hash can collide. The family then distinguishes their entries.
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

var algorithmFamilies = [4]family{
	bucket.SlidingWindow:  slidingFamily,
	bucket.FixedWindow:    fixedFamily,
	bucket.TokenBucket:    tokenFamily,
	bucket.FirstHitWindow: fixedFamily,
}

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

// clear resets the entry to an unused one of kind k. It keeps the changed bit.
func (e *entry) clear(k kind) {
	e.header = e.header&changedMask | uint64(k)
	e.data = [5]uint64{}
}

// end clears the entry and makes it expire at now.
func (e *entry) end(now bucket.Instant) {
	e.clear(e.kind())
	e.setExpiry(now)
	if e.kind() == token {
		// Otherwise it would appear to have been refilling since 1970, which would delay the refill
		// of other generations by as long (fullAgainAt).
		e.data[tokenWritten] = uint64(now)
	}
}

// span returns the maximum length of the entry's window, in µs.
func (e *entry) span() bucket.Instant { return e.id.Window().Micros() }

// kindFor returns the kind of a new entry for a limit: the most precise one that can count to COUNT.
func kindFor(limit *bucket.Limit) kind {
	switch limit.Algorithm {
	case bucket.FixedWindow, bucket.FirstHitWindow:
		return fixed
	case bucket.TokenBucket:
		return token
	}
	return slidingKind(uint64(limit.Count))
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

// used returns how many hits count at now. count is the limit's COUNT. An expired entry counts none
// regardless of its data, so the time of its removal affects no decision.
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

// waitUntil returns the instant by which `need` of the current hits have expired. need is from 1 to
// used.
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

// spend adds hits at now. If the clock jumped backward, they count as spent at the latest time that
// the entry has seen. Counts saturate.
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

// refund removes up to `hits` hits that were spent at `at`, or the oldest ones if at < 0. Expired
// hits are not refunded. It returns false if the entry is now unused and can be dropped.
func (e *entry) refund(now, at bucket.Instant, count uint32, hits uint64) bool {
	if now >= e.expiry() {
		// Keep the data until Expire removes the entry: if the clock jumps backward, it counts again.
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

// addSat is saturating addition.
func addSat(a, b uint64) uint64 {
	if s := a + b; s >= a {
		return s
	}
	return 1<<64 - 1
}

// subSat is saturating subtraction.
func subSat(a, b uint64) uint64 {
	if a > b {
		return a - b
	}
	return 0
}
