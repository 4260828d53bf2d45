package acceptqueue

import "time"

const (
	// The new connections of one turn double up to maxPerTurn. After a long turn they drop to minPerTurn. A request takes
	// up to five turns if it goes to its holder and to a backend, and callers usually wait for a second.
	minPerTurn, maxPerTurn = 2, 32
	longTurn               = 150 * time.Millisecond
	// A caller that has waited for patientAfter does not mind long turns. Each turn admits up to maxPerTurn of these.
	patientAfter = 1500 * time.Millisecond
)

// A queue has the connections that wait, and decides which one is next. It is pure: times are arguments.
type queue struct {
	waiting []waiting // the oldest first

	perTurn         int // new connections in this turn
	newest, patient int // how many of each kind this turn has admitted
}

type waiting struct {
	fd    int
	since time.Time
}

// A source says where the next connection comes from.
type source uint8

const (
	fromQueue source = iota
	fromKernel
	fromNextTurn
)

func (q *queue) add(fd int, now time.Time) { q.waiting = append(q.waiting, waiting{fd, now}) }

// beginTurn is told how long the last turn took.
func (q *queue) beginTurn(took time.Duration) {
	q.newest, q.patient = 0, 0
	q.perTurn = min(max(2*q.perTurn, minPerTurn), maxPerTurn)
	if took >= longTurn {
		q.perTurn = minPerTurn
	}
}

// dropOldest removes connections from the old end, as long as drop returns true.
func (q *queue) dropOldest(drop func(fd int) bool) {
	for len(q.waiting) > 0 && drop(q.waiting[0].fd) {
		q.waiting = q.waiting[1:]
	}
}

// next admits a connection. The descriptor is valid only with fromQueue.
func (q *queue) next(now time.Time) (fd int, from source) {
	last := len(q.waiting) - 1
	switch {
	case last >= 0 && q.patient < maxPerTurn && now.Sub(q.waiting[0].since) >= patientAfter:
		q.patient++
		fd, q.waiting = q.waiting[0].fd, q.waiting[1:]
		return fd, fromQueue
	case q.newest >= q.perTurn:
		return 0, fromNextTurn
	case last < 0:
		q.newest++
		return 0, fromKernel
	}
	q.newest++
	fd, q.waiting = q.waiting[last].fd, q.waiting[:last]
	return fd, fromQueue
}
