package table

import "github.com/stint-limiter/stint/bucket"

// A fixed window counts from its first hit to its aligned end. Windows are aligned to the Unix
// epoch in UTC, weeks to Monday, and months to the calendar. Those that follow a time zone have a
// Calendar. A FirstHitWindow uses the same layout, but ends one window after its first hit. param
// records the alignment, so the entry can be exported without its limit.
//
// The entry stores when its window ends, and never ends sooner, regardless of a new holder's clock.
// Clock skew between holders therefore shifts a window, but never grants an extra one.
//
// An end that was imported from another node may be unaligned on this node's clock. If it is in the
// second half of a local window, the next window lasts until the end of the following local one.
// Otherwise the hits of three windows could be allowed in little more than one. The entry must
// exist until the local boundary to enforce this, so its expiry is the aligned end, and the
// window's own end is in data.

// The indexes in data of a fixed window.
const (
	fixedHits        = iota // hits in the window
	fixedEnds               // when the window ends
	fixedBegan              // when its first hit was spent
	fixedEndedBefore        // when the previous window ended, or 0 if unknown; not exported
)

// The param of a fixed window that is not aligned in UTC.
const (
	firstHit = 1 // it ends one window after its first hit
	inZone   = 2 // it follows a time zone or a renewal day
)

// fixedParam returns the param of a new window of this limit.
func (req *LimitRequest) fixedParam() uint64 {
	switch {
	case req.Limit.Algorithm == bucket.FirstHitWindow:
		return firstHit
	case req.Calendar != 0:
		return inZone
	}
	return 0
}

func (e *entry) fixedEnd() bucket.Instant   { return bucket.Instant(e.data[fixedEnds]) }
func (e *entry) fixedStart() bucket.Instant { return bucket.Instant(e.data[fixedBegan]) }

func (e *entry) fixedUsed(now bucket.Instant) uint64 {
	if now >= e.fixedEnd() {
		return 0
	}
	return e.data[fixedHits]
}

func (e *entry) fixedSpend(now bucket.Instant, req *LimitRequest, hits uint64) {
	if now < e.fixedEnd() {
		e.data[fixedHits] = addSat(e.data[fixedHits], hits)
		// The checks of a request are decided at the instant at which the request began. Meanwhile
		// another request may have started the window at a later instant. This hit's receipt would
		// then predate the window and could not be refunded, so the start moves back. It never
		// moves into the previous window, whose receipts would then refund hits of this one.
		if e.fixedStart() > now {
			e.data[fixedBegan] = uint64(max(now, e.fixedEarliest(req)))
		}
		return
	}
	e.fixedBegin(now, e.fixedNextEnd(now, req), req.fixedParam(), hits)
}

// fixedBegin starts a window with its first hits. The entry's previous window must have ended.
func (e *entry) fixedBegin(now, end bucket.Instant, param, hits uint64) {
	e.data[fixedEndedBefore] = e.data[fixedEnds]
	e.data[fixedHits] = hits
	e.data[fixedEnds] = uint64(end)
	e.data[fixedBegan] = uint64(now)
	e.data[auxEpoch] = 0 // see entry.original
	e.setExpiry(end)
	e.setParam(param)
}

// fixedEarliest returns the earliest instant to which the beginning of the entry's window may move
// back.
func (e *entry) fixedEarliest(req *LimitRequest) bucket.Instant {
	before := bucket.Instant(e.data[fixedEndedBefore])
	if e.param() == firstHit {
		return max(before, e.fixedEnd()-2*e.span())
	}
	start, _ := req.Bounds(e.fixedStart())
	return max(before, start)
}

// fixedNextEnd returns the end of the window that a hit at now would start. The entry's previous
// window must have ended.
func (e *entry) fixedNextEnd(now bucket.Instant, req *LimitRequest) bucket.Instant {
	if req.Limit.Algorithm == bucket.FirstHitWindow {
		return now + e.span()
	}
	start, end := req.Bounds(now)
	if now < e.expiry() && inSecondHalf(e.fixedEnd(), start, end) {
		_, end = req.Bounds(end)
	}
	return end
}

func inSecondHalf(t, start, end bucket.Instant) bool { return t > start+(end-start)/2 }

func (e *entry) fixedRefund(now, at bucket.Instant, hits uint64) bool {
	if now >= e.fixedEnd() {
		return true // the entry is only kept for its end
	}
	if at < 0 || at >= e.fixedStart() {
		e.data[fixedHits] = subSat(e.data[fixedHits], hits)
	}
	// Without hits, an aligned window still records its end. A first-hit window whose hits were all
	// refunded has not started.
	return e.data[fixedHits] > 0 || e.param() != firstHit
}
