package table

import "github.com/stint-limiter/stint/bucket"

// A fixed window is counted from its first hit to its aligned end. Windows are aligned to the Unix
// epoch in UTC, one of seven days to Monday, and a month to the calendar. Those that follow a time
// zone have a Calendar. A FirstHitWindow has the same line, but ends one window after its first
// hit. aux says which of them it is, so the line can travel without its limit.
//
// The line stores when its window ends. It never ends sooner, whatever a new holder's clock says. So a
// difference between two holders' clocks shifts a window, but never grants an extra one.
//
// An end that came from another node's clock may not be aligned to ours. If it lies in the second
// half of one of our windows, the next window runs until the end of the one after. Otherwise the
// hits of three windows could pass in little more than one. To know that, the line must live until
// our boundary, so its expiry is our aligned end, and the window's own end is in the marks.

// The marks of a fixed window.
const (
	fixedHits        = iota // hits in the window
	fixedEnds               // when the window ends
	fixedBegan              // when its first hit was spent
	fixedEndedBefore        // when the window before ended, 0 if unknown; this one does not travel
)

// The aux of a fixed window that is not aligned in UTC.
const (
	firstHit = 1 // it ends one window after its first hit
	inZone   = 2 // it follows a time zone or a renewal day
)

// fixedParam returns the aux of a window that a want begins.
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
		// A request's checks are decided at the instant at which it began. Another request may have
		// spent the window's first hit at a later instant meanwhile. The receipt names the earlier
		// one. If the window began after it, the hit could not be refunded, so the beginning moves
		// back. It does not move back into the window before: hits of that one would be refunded
		// here.
		if e.fixedStart() > now {
			e.data[fixedBegan] = uint64(max(now, e.fixedEarliest(req)))
		}
		return
	}
	e.fixedBegin(now, e.fixedNextEnd(now, req), req.fixedParam(), hits)
}

// fixedBegin begins a window with its first hits. The line's own window must be over.
func (e *entry) fixedBegin(now, end bucket.Instant, param, hits uint64) {
	e.data[fixedHits], e.data[fixedEnds], e.data[fixedBegan], e.data[fixedEndedBefore] = hits, uint64(end), uint64(now), e.data[fixedEnds]
	e.setExpiry(end)
	e.setParam(param)
}

// fixedEarliest returns the earliest instant to which the beginning of the line's window may move back.
func (e *entry) fixedEarliest(req *LimitRequest) bucket.Instant {
	before := bucket.Instant(e.data[fixedEndedBefore])
	if e.param() == firstHit {
		return max(before, e.fixedEnd()-2*e.span())
	}
	start, _ := req.Bounds(e.fixedStart())
	return max(before, start)
}

// fixedNextEnd returns the end of the window that a hit at now would begin. The line's own window
// must be over.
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
		return true // the line is only kept for its end
	}
	if at < 0 || at >= e.fixedStart() {
		e.data[fixedHits] = subSat(e.data[fixedHits], hits)
	}
	// With no hits left, an aligned window still says when it ends. One that began with a refunded
	// hit has not begun.
	return e.data[fixedHits] > 0 || e.param() != firstHit
}
