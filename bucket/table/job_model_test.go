package table

import "github.com/stint-limiter/stint/bucket"

// The reference model of jobs keeps every hit and every permit, and scans all of them for each
// decision. During a network partition, each side knows the state from before it, and its own
// changes since.

// A jobHit is what one check spent under one limit.
type jobHit struct {
	at    bucket.Instant
	hits  uint64
	job   bucket.JobID
	sides uint8 // a bit for each side that knows of it
	born  uint8 // sides at the time of the hit
}

// A jobFact is a fact about a job, with an expiry.
type jobFact struct {
	jobHit
	ends bucket.Instant
}

type jobFacts []jobFact

func (ns *jobFacts) add(now, lasts bucket.Instant, job bucket.JobID, side uint8) {
	*ns = append(*ns, jobFact{jobHit{now, 0, job, side, side}, now + lasts})
}

// of returns the notes of a job that count.
func (ns jobFacts) of(now bucket.Instant, job bucket.JobID, side uint8) (out []*jobFact) {
	for i := range ns {
		if n := &ns[i]; n.job == job && n.sides&side != 0 && now < n.ends {
			out = append(out, n)
		}
	}
	return out
}

func (ns jobFacts) drop(job bucket.JobID, side uint8) {
	for i := range ns {
		if ns[i].job == job {
			ns[i].sides &^= side
		}
	}
}

// share gives both sides of a network partition the state from before it. heal merges the sides: it
// keeps the first side's state, and adds what only the second side has.
func (h *jobHit) share() { h.sides, h.born = 3*min(h.sides, 1), 3 }

func (h *jobHit) heal() {
	if h.sides&1 == 0 && h.born != 2 {
		h.sides = 0
	}
	h.sides = min(h.sides, 1)
}

// A jobLimit is a limit with all that was ever spent under it.
type jobLimit struct {
	want    LimitRequest
	hits    []jobHit
	permits jobFacts
	// unclear is the instant until which the real count may exceed the model's, because hits were
	// refunded after a handoff.
	unclear bucket.Instant
	slack   bucket.Instant // how much longer a hit may count
	healed  bool           // a network partition has ended; while it lasted, two token buckets refilled
}

// used returns how many hits count, as if each stayed for `late` longer.
func (l *jobLimit) used(now, late bucket.Instant, side uint8) uint64 {
	n, span := uint64(0), l.want.Limit.Window.Micros()
	if l.want.Limit.Algorithm == bucket.TokenBucket {
		if l.healed {
			return 0
		}
		return l.tokens(now, side)
	}
	from := now - span - late
	if l.want.Limit.Algorithm == bucket.FixedWindow {
		start, _ := l.want.Limit.Window.Bounds(now)
		from = start - 1
	}
	for _, h := range l.hits {
		if h.sides&side != 0 && h.at > from {
			n += h.hits
		}
	}
	return n
}

// tokens fills the bucket again from its first hit on. Its parts are as many as the window has µs.
func (l *jobLimit) tokens(now bucket.Instant, side uint8) uint64 {
	span, count := int64(l.want.Limit.Window.Micros()), int64(l.want.Limit.Count)
	level, at := int64(0), bucket.Instant(0)
	for _, h := range l.hits {
		if h.sides&side != 0 {
			level = max(level-int64(h.at-at)*count, 0) + int64(h.hits)*span
			at = h.at
		}
	}
	level = max(level-int64(now-at)*count, 0)
	return uint64((level + span - 1) / span)
}

func (l *jobLimit) running(now bucket.Instant, side uint8, but bucket.JobID) uint64 {
	jobs := map[bucket.JobID]bool{}
	for _, n := range l.permits {
		if n.sides&side != 0 && now < n.ends && n.job != but {
			jobs[n.job] = true
		}
	}
	return uint64(len(jobs))
}
