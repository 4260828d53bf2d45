package denials

import (
	"slices"

	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/targets"
)

// A Cause is what has denied a request.
type Cause struct {
	// Key is the key that denied. It is "" for the keys that a log has no room to name.
	Key string `json:"key,omitempty"`
	usage.Rule
	// Limit is "" for a block.
	Limit  string         `json:"limit,omitempty"`
	Reason targets.Reason `json:"reason"`
}

// A Span is a time in which one cause has denied a caller.
type Span struct {
	// From and To are the first and the last denial, in Unix milliseconds.
	From   int64 `json:"from_ms"`
	To     int64 `json:"to_ms"`
	Denied int64 `json:"denied"`
	// Repeats is how many of the requests another cause counts too, because both have denied them.
	Repeats int64 `json:"repeats,omitempty"`
}

func (s *Span) join(other Span) {
	s.From, s.To = min(s.From, other.From), max(s.To, other.To)
	s.Denied += other.Denied
	s.Repeats += other.Repeats
}

// isNear reports whether no pause separates two spans.
func (s *Span) isNear(other Span) bool {
	return other.From-s.To <= spanGap.Milliseconds() && s.From-other.To <= spanGap.Milliseconds()
}

// A Row has the denials of one caller by one cause.
type Row struct {
	Cause
	// Spans is never empty, and has the oldest first.
	Spans []Span `json:"times"`
}

func (r *Row) add(s Span) {
	// The record of a client can arrive after a later one.
	at := len(r.Spans)
	for at > 0 && r.Spans[at-1].From-s.To > spanGap.Milliseconds() {
		at--
	}
	if at > 0 {
		if before := &r.Spans[at-1]; before.isNear(s) && s.To-before.From < longestSpan.Milliseconds() {
			before.join(s)
			return
		}
	}
	r.Spans = slices.Insert(r.Spans, at, s)
	if len(r.Spans) > maxSpans {
		r.joinClosest()
	}
}

// joinClosest joins the two neighbors that make the shortest span.
func (r *Row) joinClosest() {
	joinedLength := func(i int) int64 { return r.Spans[i+1].To - r.Spans[i].From }
	closest := 0
	for i := range len(r.Spans) - 1 {
		if joinedLength(i) < joinedLength(closest) {
			closest = i
		}
	}
	r.Spans[closest].join(r.Spans[closest+1])
	r.Spans = slices.Delete(r.Spans, closest+1, closest+2)
}

func (r *Row) last() int64 { return r.Spans[len(r.Spans)-1].To }

// A Log has the denials of one caller that one start of a node has recorded.
type Log struct {
	Caller string `json:"caller"`
	// Origin is the ID of that start. Revision grows with each of its changes.
	Origin   uint64 `json:"origin,string"`
	Revision uint64 `json:"revision"`
	Rows     []Row  `json:"rows"`
	// Dropped is the last denial of a row that has made room for another, in Unix milliseconds, or 0.
	Dropped int64 `json:"dropped_ms,omitempty"`

	isUnsent  bool // see Store.TakeUnsent
	isUnsaved bool // see Store.TakeUnsaved
}

// rowOf returns the row that counts a denial. A new one has no span yet.
func (l *Log) rowOf(d *Denial) *Row {
	var shared *Row
	named := 0
	for i := range l.Rows {
		switch r := &l.Rows[i]; {
		case r.Rule != d.Rule || r.Limit != d.Limit || r.Reason != d.Reason:
		case r.Key == string(d.Key):
			return r
		case r.Key == "":
			shared = r
		default:
			named++
		}
	}
	cause := Cause{Rule: d.Rule, Limit: d.Limit, Reason: d.Reason}
	switch {
	case string(d.Key) == l.Caller:
		cause.Key = l.Caller // shares its memory
	case named < maxNamedKeys:
		cause.Key = string(d.Key)
	case shared != nil:
		return shared
	}
	if len(l.Rows) == maxRows {
		l.dropStalestRow()
	}
	l.Rows = append(l.Rows, Row{Cause: cause})
	return &l.Rows[len(l.Rows)-1]
}

func (l *Log) dropStalestRow() {
	stalest := 0
	for i := range l.Rows {
		if l.Rows[i].last() < l.Rows[stalest].last() {
			stalest = i
		}
	}
	l.Dropped = max(l.Dropped, l.Rows[stalest].last())
	l.Rows = slices.Delete(l.Rows, stalest, stalest+1)
}

// expire drops the spans that ended before a time.
func (l *Log) expire(before int64) {
	for i := range l.Rows {
		l.Rows[i].Spans = slices.DeleteFunc(l.Rows[i].Spans, func(s Span) bool { return s.To < before })
	}
	l.Rows = slices.DeleteFunc(l.Rows, func(r Row) bool { return len(r.Spans) == 0 })
}

// total joins all spans of a log that is not empty.
func (l *Log) total() Span {
	total := Span{From: l.Rows[0].Spans[0].From}
	for i := range l.Rows {
		for _, s := range l.Rows[i].Spans {
			total.join(s)
		}
	}
	return total
}

func (l *Log) clone() Log {
	c := *l
	c.Rows = slices.Clone(l.Rows)
	for i := range c.Rows {
		c.Rows[i].Spans = slices.Clone(c.Rows[i].Spans)
	}
	return c
}

func (l *Log) bytes() int64 {
	n := logBytes + len(l.Caller) + cap(l.Rows)*rowBytes
	for i := range l.Rows {
		n += len(l.Rows[i].Key) + cap(l.Rows[i].Spans)*spanBytes
	}
	return int64(n)
}
