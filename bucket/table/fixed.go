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
func (w *LimitRequest) fixedParam() uint64 {
	switch {
	case w.Limit.Algorithm == bucket.FirstHitWindow:
		return firstHit
	case w.Calendar != 0:
		return inZone
	}
	return 0
}

func (l *entry) fixedEnd() bucket.Instant   { return bucket.Instant(l.data[fixedEnds]) }
func (l *entry) fixedStart() bucket.Instant { return bucket.Instant(l.data[fixedBegan]) }

func (l *entry) fixedUsed(now bucket.Instant) uint64 {
	if now >= l.fixedEnd() {
		return 0
	}
	return l.data[fixedHits]
}

func (l *entry) fixedSpend(now bucket.Instant, w *LimitRequest, hits uint64) {
	if now < l.fixedEnd() {
		l.data[fixedHits] = addSat(l.data[fixedHits], hits)
		// A request's checks are decided at the instant at which it began. Another request may have
		// spent the window's first hit at a later instant meanwhile. The receipt names the earlier
		// one. If the window began after it, the hit could not be refunded, so the beginning moves
		// back. It does not move back into the window before: hits of that one would be refunded
		// here.
		if l.fixedStart() > now {
			l.data[fixedBegan] = uint64(max(now, l.fixedEarliest(w)))
		}
		return
	}
	l.fixedBegin(now, l.fixedNextEnd(now, w), w.fixedParam(), hits)
}

// fixedBegin begins a window with its first hits. The line's own window must be over.
func (l *entry) fixedBegin(now, end bucket.Instant, param, hits uint64) {
	l.data[fixedHits], l.data[fixedEnds], l.data[fixedBegan], l.data[fixedEndedBefore] = hits, uint64(end), uint64(now), l.data[fixedEnds]
	l.setExpiry(end)
	l.setParam(param)
}

// fixedEarliest returns the earliest instant to which the beginning of the line's window may move back.
func (l *entry) fixedEarliest(w *LimitRequest) bucket.Instant {
	before := bucket.Instant(l.data[fixedEndedBefore])
	if l.param() == firstHit {
		return max(before, l.fixedEnd()-2*l.span())
	}
	start, _ := w.Bounds(l.fixedStart())
	return max(before, start)
}

// fixedNextEnd returns the end of the window that a hit at now would begin. The line's own window
// must be over.
func (l *entry) fixedNextEnd(now bucket.Instant, w *LimitRequest) bucket.Instant {
	if w.Limit.Algorithm == bucket.FirstHitWindow {
		return now + l.span()
	}
	start, end := w.Bounds(now)
	if now < l.expiry() && inSecondHalf(l.fixedEnd(), start, end) {
		_, end = w.Bounds(end)
	}
	return end
}

func inSecondHalf(t, start, end bucket.Instant) bool { return t > start+(end-start)/2 }

func (l *entry) fixedRefund(now, at bucket.Instant, hits uint64) bool {
	if now >= l.fixedEnd() {
		return true // the line is only kept for its end
	}
	if at < 0 || at >= l.fixedStart() {
		l.data[fixedHits] = subSat(l.data[fixedHits], hits)
	}
	// With no hits left, an aligned window still says when it ends. One that began with a refunded
	// hit has not begun.
	return l.data[fixedHits] > 0 || l.param() != firstHit
}
