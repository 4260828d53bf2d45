package usagehistory

import (
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
)

// A Unit is how long the time of one block is. All units begin by UTC.
type Unit uint8

// The units.
const (
	Minute Unit = iota
	Hour
	Day
	unitCount
	// Month is for people alone: it is made of days.
	Month = unitCount
	// sliceUnit is one slice of the recorder. Its blocks are kept only until their minute has one.
	sliceUnit = Month + 1
)

// levels are the units of stored blocks. Each is summed from the one before.
var levels = []Unit{sliceUnit, Minute, Hour, Day}

// units says how long blocks are kept.
var units = [...]struct {
	name   string
	length time.Duration
	// olderKeys is how many keys nodes of earlier releases keep in a block.
	olderKeys        int
	onDisk, inMemory time.Duration
}{
	Minute:    {"minute", time.Minute, 1000, 2 * day, 2 * time.Hour},
	Hour:      {"hour", time.Hour, 3000, 62 * day, 7 * day},
	Day:       {"day", day, DayKeys, 731 * day, 31 * day},
	Month:     {name: "month", length: 31 * day},
	sliceUnit: {name: "slice", length: time.Second},
}

const (
	day = 24 * time.Hour
	// DayKeys is for how many customers a history is exact by default, and MaxDayKeys is the most.
	DayKeys, MaxDayKeys = 10_000, 100_000
	// rulesPerCustomer is under how many rules each of them can be counted, on average.
	rulesPerCustomer = 5
)

// Capacity returns how many entries a block keeps if the history is for so many customers.
func Capacity(keys int) usage.Capacity {
	keys = max(keys, DayKeys)
	return usage.Capacity{Addresses: keys, Customers: rulesPerCustomer * keys}
}

func (u Unit) String() string { return units[u].name }

// Length returns how long a unit is.
func (u Unit) Length() time.Duration { return units[u].length }

// begin returns when the unit began that has a moment in it.
func (u Unit) begin(t time.Time) time.Time { return t.UTC().Truncate(units[u].length) }

// olderKeys returns how many keys of a unit an earlier release keeps, if those of a day are dayKeys.
func (u Unit) olderKeys(dayKeys int) int {
	if u == Day {
		return max(dayKeys, DayKeys)
	}
	return units[u].olderKeys
}

// coarser returns the levels above u, up to and including last.
func (u Unit) coarser(last Unit) []Unit {
	from, to := slices.Index(levels, u)+1, slices.Index(levels, last)+1
	return levels[from:max(from, to)]
}

// isWithin reports whether u is the level last or a finer one.
func (u Unit) isWithin(last Unit) bool { return slices.Index(levels, u) <= slices.Index(levels, last) }

// startOf returns when the unit began that has a moment in it, both in Unix seconds.
func (u Unit) startOf(second int64) int64 { return second - second%int64(u.Length()/time.Second) }

// end returns the first end of a unit that is not before a moment.
func (u Unit) end(t time.Time) time.Time { return u.begin(t.Add(u.Length() - 1)) }

// ParseUnit reads minute, hour, day or month.
func ParseUnit(s string) (Unit, error) {
	for u := range Month + 1 {
		if units[u].name == s {
			return u, nil
		}
	}
	return 0, fmt.Errorf("%q: want minute, hour, day or month", s)
}

// A Span is some units in a row.
type Span struct {
	Unit     Unit
	From, To time.Time
}

// finest returns the finest unit that is kept for a time that began so long ago, on nodes without a
// disk too.
func finest(ago time.Duration) Unit {
	for u := range Day {
		if ago <= units[u].inMemory+maxRequestDelay {
			return u
		}
	}
	return Day
}

// maxRequestDelay is more than a question takes to get here. So one about the last 7 days is not about a
// little more.
const maxRequestDelay = time.Minute

// Cover returns spans that make up the time between two moments, with as few units as possible. The
// time grows to whole units: to minutes if it begins in the last two hours, to hours if it begins
// in the last seven days, else to days.
func Cover(from, to, now time.Time) []Span {
	fine := finest(now.Sub(from))
	from = fine.begin(from)
	to = fine.end(to)
	var spans []Span
	for from.Before(to) {
		u := Day
		// The present day may be used as well if the time goes on until now: nothing after now is
		// in it.
		for u > fine && (!u.begin(from).Equal(from) || (from.Add(u.Length()).After(to) && now.After(to))) {
			u--
		}
		next := from.Add(u.Length())
		if n := len(spans); n > 0 && spans[n-1].Unit == u {
			spans[n-1].To = next
		} else {
			spans = append(spans, Span{u, from, next})
		}
		from = next
	}
	return spans
}
