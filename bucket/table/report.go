package table

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
)

// report fills in how the wants stand, and which of them decided; see Outcome.By. n is how many
// hits were asked for.
func (p *Partition) report(now bucket.Instant, reqs []LimitRequest, ts []evaluation, n uint64, out *bucket.Outcome) {
	each := len(out.Each) == len(reqs)
	for i := range reqs {
		w, t := &reqs[i], &ts[i]
		// The state of a want that cannot decide is only computed if the caller wants it: finding
		// its Reset takes as long as a whole check.
		candidate := !w.Shadow && t.fits == out.Allowed
		if candidate && out.Allowed && out.By >= 0 && t.remaining(w) > out.Remaining {
			candidate = false
		}
		if !candidate && !each {
			continue
		}
		var s bucket.State
		n := w.amount(n)
		if w.Limit.Unit >= bucket.Places {
			t.permitState(w, now, &s)
		} else {
			p.state(now, w, t, n, &s)
		}
		if each {
			out.Each[i] = s
		}
		if !candidate {
			continue
		}
		never := n > uint64(w.Limit.Most())
		var better bool
		switch {
		case out.By < 0:
			better = true
		case out.Allowed:
			better = s.Remaining < out.Remaining || (s.Remaining == out.Remaining && s.Reset > out.Reset)
		default:
			better = !out.Never && (never || s.Retry > out.Retry)
		}
		if better {
			out.By = i
			out.Never = never && !t.fits
			out.LockedOut = t.locked != 0 && !t.fits
			out.State = s
		}
	}
}

// state fills in how one want's limit stands.
func (p *Partition) state(now bucket.Instant, w *LimitRequest, t *evaluation, n uint64, s *bucket.State) {
	s.Reset, s.Retry = 0, 0
	most := uint64(w.Limit.Most())
	s.Limit = uint32(most)
	s.Remaining = t.remaining(w)
	s.Current = t.used
	if t.used > 0 {
		need := uint64(1)
		if t.used > most {
			need = t.used - most + 1
		}
		s.Reset = t.timeUntil(w, now, need)
		if !t.fits && n <= most {
			s.Retry = s.Reset
			if again := t.used + n - most; again != need {
				s.Retry = t.timeUntil(w, now, again)
			}
		}
		if p.pending != nil && (!t.fits || t.used >= most) {
			p.shortenWaits(now, w, t, n, s)
		}
	}
	t.lockedState(now, n, s)
	if w.CountDenied {
		if l := p.own.find(w.ID.Attempts(), attemptsFamily); l != nil {
			s.Current = addSat(s.Current, l.used(now, w.Limit.Count))
		}
	}
}

// clampWait returns the time d as callers are told it: at least 1 µs, and not longer than the window.
// It would be longer only if the clock jumped back, if hits are lent, or if a fixed window was made
// longer (fixed.go).
func clampWait(d, window bucket.Instant) time.Duration {
	return time.Duration(min(max(d, 1), window)) * time.Microsecond
}
