package fault

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bench/load"
)

// A Record is the result of one check. Times are on the clock of Load.Now.
type Record struct {
	Start, End time.Duration
	Key        uint32 // index into Load.keys
	Hits       uint32
	Node       uint8 // index into Load.targets
	Reply      load.Reply
	Via        uint8  // an index into load.Vias
	Why        string // why there was no response
}

// These methods read the records. The load must be paused or closed.

// excused reports whether a check overlapped an outage of its node, which explains a failure or a
// slow response.
func (l *Load) excused(c Record) bool {
	return slices.ContainsFunc(l.outages, func(x outage) bool { return x.to == c.Node && c.Start < x.till && x.from < c.End })
}

// InFlight counts the checks that were in flight at any time in a period. It takes a period because
// a signal does not arrive instantly.
func (l *Load) InFlight(from, till time.Duration) (n uint64) {
	for _, c := range l.records {
		if c.Start <= till && from < c.End {
			n++
		}
	}
	return n
}

// AdmittedOn counts the hits on some keys that were admitted by checks overlapping a period.
func (l *Load) AdmittedOn(keys map[int]bool, from, till time.Duration) (n uint64) {
	for _, c := range l.records {
		if c.Reply == load.Admitted && keys[int(c.Key)] && from <= c.End && c.Start <= till {
			n += uint64(c.Hits)
		}
	}
	return n
}

// SpanOfLast returns how long before a moment the last n hits on some keys began to be admitted.
// A check counts as decided halfway between its start and its end.
func (l *Load) SpanOfLast(n uint64, keys map[int]bool, at time.Duration) time.Duration {
	age := func(c Record) time.Duration { return at - (c.Start+c.End)/2 }
	var admitted []Record
	for _, c := range l.records {
		if c.Reply == load.Admitted && keys[int(c.Key)] && age(c) >= 0 {
			admitted = append(admitted, c)
		}
	}
	slices.SortFunc(admitted, func(a, b Record) int { return cmp.Compare(age(a), age(b)) })
	var hits uint64
	var span time.Duration
	for _, c := range admitted {
		if hits >= n {
			break
		}
		hits, span = hits+uint64(c.Hits), age(c)
	}
	return span
}

// Median returns the median latency of the checks sent to one node during a period.
func (l *Load) Median(node uint8, from, till time.Duration) time.Duration {
	took := []time.Duration{}
	for _, c := range l.records {
		if c.Node == node && from <= c.Start && c.Start <= till {
			took = append(took, c.End-c.Start)
		}
	}
	if len(took) == 0 {
		return forever
	}
	slices.Sort(took)
	return took[len(took)/2]
}

// MissedBy returns by how many hits keys were over and under their COUNT at a moment.
func (l *Load) MissedBy(keys []*Key, at time.Duration) (over, under uint64) {
	admitted := make([]uint64, len(l.keys))
	for _, c := range l.records {
		if c.Reply == load.Admitted && c.End <= at {
			admitted[c.Key] += uint64(c.Hits)
		}
	}
	for _, k := range keys {
		count := uint64(k.Count)
		over += max(admitted[k.Index], count) - count
		under += count - min(admitted[k.Index], count)
	}
	return over, under
}

func (l *Load) OverAt(keys []*Key, at time.Duration) uint64 {
	over, _ := l.MissedBy(keys, at)
	return over
}

// An Account compares the admitted hits of exhausted keys with their limits.
type Account struct {
	Checks   uint64 `json:"checks"`
	Admitted uint64 `json:"admitted"`
	Due      uint64 `json:"due"`   // Σ COUNT
	Over     uint64 `json:"over"`  // hits beyond COUNT, summed over keys
	Under    uint64 `json:"under"` // hits short of COUNT, excluding failed checks
	// MaxOver is the largest excess of one key, as a multiple of its COUNT.
	MaxOver float64 `json:"most_over"`
	// MaxUnder is the largest shortfall of one key without leases, and MaxUnderLeased that of one
	// key with leases.
	MaxUnder       uint64 `json:"most_under"`
	MaxUnderLeased uint64 `json:"most_under_lent"`

	Failed uint64 `json:"failed"` // checks, excluding lost ones
	// Lost counts the checks in flight to a node that was killed or paused.
	Lost    uint64        `json:"lost"`
	Slowest time.Duration `json:"slowest_ns"` // excluding checks at a paused node

	// Examples describes keys with wrong counts, the first failures and the slowest check.
	Examples []string `json:"examples,omitempty"`
}

// Account adds up what was recorded for these keys.
func (l *Load) Account(keys []*Key) Account {
	a := Account{}
	type sum struct{ requested, admitted, unknown uint64 }
	mine := make([]*sum, len(l.keys))
	for _, k := range keys {
		mine[k.Index] = &sum{}
		a.Due += uint64(k.Count)
	}
	slowest := ""
	var failed []Record
	for _, c := range l.records {
		s := mine[c.Key]
		if s == nil {
			continue
		}
		a.Checks++
		s.requested += uint64(c.Hits)
		excused := l.excused(c)
		switch {
		case c.Reply == load.Admitted:
			s.admitted += uint64(c.Hits)
			a.Admitted += uint64(c.Hits)
		case c.Reply == load.Failed:
			s.unknown += uint64(c.Hits) // it may or may not have been counted
			if excused {
				a.Lost++
			} else {
				a.Failed++
				failed = append(failed, c)
			}
		}
		if excused {
			continue
		}
		if took := c.End - c.Start; took > a.Slowest {
			a.Slowest = took
			slowest = fmt.Sprintf("slowest: %s via %s, sent at %.2f s, took %v",
				l.keys[c.Key].Name, load.Vias[c.Via], c.Start.Seconds(), took)
		}
	}
	for _, k := range keys {
		if k.model != nil {
			a.addModeled(k)
			continue
		}
		s, due := mine[k.Index], uint64(k.Count)
		minDue := due - min(due, s.unknown)
		if minDue <= s.admitted && s.admitted <= due {
			continue
		}
		over, under := max(s.admitted, due)-due, minDue-min(s.admitted, minDue)
		a.Over += over
		a.Under += under
		a.MaxOver = max(a.MaxOver, float64(over)/float64(max(due, 1)))
		if k.Count >= minLeasedCount {
			a.MaxUnderLeased = max(a.MaxUnderLeased, under)
		} else {
			a.MaxUnder = max(a.MaxUnder, under)
		}
		if len(a.Examples) < 3 {
			a.Examples = append(a.Examples,
				fmt.Sprintf("%s, %s: %d admitted of %d requested, %d unknown", k.Name, k.Limit, s.admitted, s.requested, s.unknown))
		}
	}
	slices.SortFunc(failed, func(a, b Record) int { return int(a.Start - b.Start) })
	for _, f := range failed[:min(len(failed), 3)] {
		a.Examples = append(a.Examples, fmt.Sprintf("failed: %s for %s at %s, sent at %.2f s, after %v",
			cmp.Or(f.Why, "answered "+load.Vias[f.Via]), l.keys[f.Key].Name, l.targets[f.Node].name, f.Start.Seconds(),
			(f.End-f.Start).Round(time.Millisecond)))
	}
	if slowest != "" {
		a.Examples = append(a.Examples, slowest)
	}
	return a
}

// addModeled adds a key with a stateful limit. Its decisions were verified as they arrived.
func (a *Account) addModeled(k *Key) {
	m := &k.model.account
	a.Due += m.due
	a.Over += m.over
	a.Under += m.under
	a.MaxUnder = max(a.MaxUnder, m.under)
	if m.example != "" && len(a.Examples) < 3 {
		a.Examples = append(a.Examples, k.Name+", "+m.example)
	}
}
