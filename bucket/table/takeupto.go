package table

import (
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// TakeUpTo decides `times` equal checks of `hits` each, as so many calls of Take in a row would,
// and returns how many were allowed. granted gets the answer of the last one that was allowed,
// denied that of the first one that was denied. If there is none, it is left as it was.
//
// Only nodes of the release before this one send equal checks together.
func (p *Partition) TakeUpTo(now bucket.Instant, reqs []LimitRequest, hits, times uint32, granted, denied *bucket.Outcome) (allowed uint32, err error) {
	if err := p.lockToDecide(reqs); err != nil {
		return 0, err
	}
	defer p.mu.Unlock()
	now = clamp(now)
	next := bucket.Outcome{Each: make([]bucket.State, len(granted.Each))}
	for done := range times {
		p.takeLocked(now, reqs, hits, &next)
		switch {
		case next.Allowed:
			allowed++
			*granted, next.Each = next, granted.Each
		case allowed == done:
			*denied, next.Each = next, denied.Each
			if !slices.ContainsFunc(reqs, func(req LimitRequest) bool { return req.CountDenied }) {
				return allowed, nil // the others are denied as this one, and change nothing
			}
		}
	}
	return allowed, nil
}
