package charges

import (
	"math/bits"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// A Queue has the charges for one region that are yet to be sent, as one backlog for each counter. Long
// windows are sent first and dropped last, because they are wrong for longest. The zero Queue is
// empty. It is not safe for concurrent use.
type Queue struct {
	// classes has the backlogs by the length of their window. Each class doubles it.
	classes [classes]map[Counter]*backlog
	parts   int // of all backlogs
	// Dropped counts the backlogs that did not fit, and LongestDropped is the longest of their windows.
	Dropped        uint64
	LongestDropped bucket.Window
	// Expired counts the backlogs of which nothing counted any more when their turn came.
	Expired uint64
}

const (
	classes = 37 // a bucket.Window has 36 bits
	// BacklogBytes is the memory of one counter in a Queue, and partBytes that of each of its parts.
	// TestQueueBytesCoverTheHeap verifies them.
	BacklogBytes, partBytes = 186, 32
	// RefundDelay is how long a refund waits for the hits that it refunds.
	RefundDelay = time.Second
)

func (q *Queue) classOf(l *bucket.Limit) *map[Counter]*backlog {
	return &q.classes[bits.Len64(uint64(l.Window))]
}

// Len returns the number of counters.
func (q *Queue) Len() (n int) {
	for _, class := range q.classes {
		n += len(class)
	}
	return n
}

// Bytes returns the memory of the queue.
func (q *Queue) Bytes() int { return q.Len()*BacklogBytes + q.parts*partBytes }

// Add adds sums, and then drops the counters with the shortest windows until the queue takes at most so many bytes.
func (q *Queue) Add(now bucket.Instant, sums []Sum, maxBytes int) {
	for i := range sums {
		s := &sums[i]
		class := q.classOf(&s.limit)
		if *class == nil {
			*class = map[Counter]*backlog{}
		}
		b := (*class)[s.of]
		if b == nil {
			b = &backlog{since: s.since}
			(*class)[s.of] = b
		}
		q.parts -= len(b.parts)
		b.add(now, s)
		q.parts += len(b.parts)
	}
	q.shrink(now, q.Bytes()-maxBytes)
}

func (q *Queue) shrink(now bucket.Instant, excess int) {
	for i := 0; i < classes && excess > 0; i++ {
		for of, b := range q.classes[i] {
			if b.hasExpired(now) {
				q.Expired++
			} else {
				q.Dropped++
				q.LongestDropped = max(q.LongestDropped, b.limit.Window)
			}
			q.remove(i, of)
			excess -= BacklogBytes + len(b.parts)*partBytes
			if excess <= 0 {
				break
			}
		}
	}
}

// remove deletes a backlog. It drops an empty class, because a map never returns its memory.
func (q *Queue) remove(class int, of Counter) {
	if b := q.classes[class][of]; b != nil {
		q.parts -= len(b.parts)
	}
	delete(q.classes[class], of)
	if len(q.classes[class]) == 0 {
		q.classes[class] = nil
	}
}

// Take removes counters until it has at least n charges, and returns those with the time of the oldest. It
// leaves the refunds that were made after refundsUpTo.
func (q *Queue) Take(now bucket.Instant, n int, refundsUpTo bucket.Instant) (list []Charge, oldest bucket.Instant) {
	oldest = now
	for i := classes - 1; i >= 0; i-- {
		for of, b := range q.classes[i] {
			if len(list) >= n {
				return list, oldest
			}
			longer := b.appendCharges(list, now, of)
			switch added := longer[len(list):]; {
			case b.hasExpired(now):
				q.Expired++
			case len(added) == 0: // its refunds have canceled its hits
			case !added[0].isRefund():
				oldest = min(oldest, b.since)
			case b.since > refundsUpTo:
				continue
			}
			list = longer
			q.remove(i, of)
		}
	}
	return list, oldest
}

// Expire removes the counters of which nothing counts any more. It reads the whole queue.
func (q *Queue) Expire(now bucket.Instant) {
	for i := range q.classes {
		for of, b := range q.classes[i] {
			if b.hasExpired(now) {
				q.Expired++
				q.remove(i, of)
			}
		}
	}
}

// Remove drops what is queued for the counter of a charge, because an operator has reset it.
func (q *Queue) Remove(c *Charge) { q.remove(bits.Len64(uint64(c.Limit.Window)), c.Counter) }

// RemoveCompared drops the counters whose totals regions compare.
func (q *Queue) RemoveCompared() {
	for i := range q.classes {
		for of, b := range q.classes[i] {
			if table.IsCompared(b.limit.Window, b.limit.Algorithm) {
				q.remove(i, of)
			}
		}
	}
}

// SumsOf is the reverse of [Queue.Take], for charges that were taken at an instant.
func SumsOf(list []Charge, at bucket.Instant) (sums []Sum) {
	for _, c := range list {
		s := Sum{of: c.Counter, limit: c.Limit, since: at, part: part{c.Hits, c.Expires}}
		switch {
		case c.isCorrection():
			s.refunded = c.Correction
		case c.Hits < 0:
			s.refunded = -c.Hits
		}
		if c.Clears {
			s.clearsUntil = at.Add(ClearLife)
		}
		if !c.isEmpty() {
			sums = append(sums, s)
		}
	}
	return sums
}
