// Package carry brings the hits of a counter over to the counter that replaces it under another name.
//
// A holder knows a counter only by a hash, so it cannot rename one. A node that receives a check knows both names. It
// reads the former counter, and raises the new one to at least as many hits. So a carry can be repeated, by any node and
// at any time, and never counts a hit twice. The former counter stays until it expires.
//
// A later carry would undo a refund or a reset, however. So the first carry, or a reset, leaves a mark under the new
// name, and a counter with a mark is not raised.
//
// Only hits are carried. A lockout, a pause, a slot or a reservation stays with the former counter.
package carry

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
)

// A Node decides checks whose keys are hashed already.
type Node interface {
	CheckHashed(r *transport.Request, keys []table.KeyHash)
}

// A Counter is one limit of a key that has another name now.
type Counter struct {
	From, To table.KeyHash
	Limit    transport.Limit
	// Round tells upgrades apart. After a rollback the former counter has new hits, so earlier marks must not count.
	Round uint64
}

// maxParts bounds the parts of a sliding window that get a time of their own. One series of jobs must have room for them.
const maxParts = min(32, table.SeriesWindow)

// A part is some of the hits to carry.
type part struct {
	counter int
	number  uint16
	// newer is how many hits of the former counter expire after these.
	newer, hits uint64
}

// CanCarry reports whether a limit has a number of hits to carry.
func CanCarry(l *transport.Limit) bool { return l.Unit < bucket.Slots && !l.IsBlock() }

// LongestCount returns for how long a hit can count. A sliding window keeps it for up to a slot beyond its length.
func LongestCount(l *transport.Limit) bucket.Instant {
	longest := bucket.Instant(l.Window.Longest().Microseconds())
	if l.Algorithm == bucket.TokenBucket {
		longest = table.Lifetime(&l.Limit)
	}
	return longest + longest/8
}

// Raise carries counters, and reports for each whether that has succeeded. It takes up to four round trips.
func Raise(n Node, counters []Counter, deadline time.Time) (isDone []bool) {
	var peeks batch
	for i := range counters {
		c := &counters[i]
		peeks.add(c.From, transport.Check{Limits: c.formerLimit()})
		peeks.add(c.To, transport.Check{Limits: plain(&c.Limit)})
		peeks.add(c.To, transport.Check{Limits: c.markLimit()})
	}
	states := peeks.decide(n, deadline)
	isDone = make([]bool, len(counters))
	hasHits := make([]bool, len(counters))
	var parts []part
	for i := range counters {
		from, to, mark := &states[3*i], &states[3*i+1], &states[3*i+2]
		if isDecided(mark) && mark.Current > 0 {
			isDone[i] = true
			continue
		}
		isDone[i] = isDecided(from) && isDecided(to) && isDecided(mark)
		hasHits[i] = from.Current > 0
		if isDone[i] && from.Current > to.Current {
			parts = appendParts(parts, i, &counters[i].formerLimit()[0], min(from.Current-to.Current, transport.MaxHits))
		}
	}
	ages := agesOf(n, counters, parts, deadline)
	var charges batch
	for i, p := range parts {
		c := &counters[p.counter]
		// Nodes that carry a counter at the same time send the same jobs, which then count once.
		id := c.To.ID(c.Limit.Window, c.Limit.Scope)
		job := table.JobInSeries(id.Key^id.Entry, p.number)
		charges.add(c.To, transport.Check{Limits: plain(&c.Limit), Op: table.LateInSeries(&c.Limit.Limit, ages[i]), Job: job, Hits: int64(p.hits)})
	}
	for i, d := range charges.decide(n, deadline) {
		isDone[parts[i].counter] = isDone[parts[i].counter] && isDecided(&d)
	}
	var carried []Counter
	var positions []int
	for i := range counters {
		if isDone[i] && hasHits[i] {
			carried, positions = append(carried, counters[i]), append(positions, i)
		}
	}
	for k, isMarked := range Mark(n, carried, deadline) {
		isDone[positions[k]] = isMarked
	}
	return isDone
}

// Clear resets the former counters. A member of the former release still decides by them, and no mark outlasts its upgrade.
func Clear(n Node, counters []Counter, deadline time.Time) {
	var resets batch
	for i := range counters {
		resets.add(counters[i].From, transport.Check{Limits: counters[i].formerLimit(), Hits: -transport.MaxHits})
	}
	resets.decide(n, deadline)
}

// Mark ends the carrying of counters, and reports for each whether that has succeeded. It does not read From.
func Mark(n Node, counters []Counter, deadline time.Time) (isDone []bool) {
	var marks batch
	for i := range counters {
		c := &counters[i]
		limits := c.markLimit()
		id := c.To.ID(limits[0].Window, limits[0].Scope)
		marks.add(c.To, transport.Check{Limits: limits, Op: bucket.Charge, Job: table.JobInSeries(id.Key^id.Entry, 0), Hits: 1})
	}
	for _, d := range marks.decide(n, deadline) {
		isDone = append(isDone, isDecided(&d))
	}
	return isDone
}

// markLimit returns the limit of the counter that is the mark. It outlasts the former hits. It has room for a second
// hit, because a full table cannot evict a counter that denies.
func (c *Counter) markLimit() []transport.Limit {
	// Each region has its own former counters. An odd number of milliseconds keeps a mark out of table.IsCompared.
	window := min(bucket.Window(LongestCount(&c.Limit)/1000), bucket.MaxWindow-1) | 1
	limit := bucket.Limit{Count: 2, Window: window, Algorithm: bucket.FirstHitWindow}
	return []transport.Limit{{Limit: limit, Scope: ^c.Limit.Scope + c.Round}}
}

// appendParts divides the newest hits of a counter. Only those of a sliding window expire at different times.
func appendParts(parts []part, counter int, l *transport.Limit, hits uint64) []part {
	count := uint64(1)
	if l.Algorithm == bucket.SlidingWindow {
		count = min(hits, maxParts)
	}
	for i := range count { // oldest first, as they were spent
		from, to := hits*(count-i-1)/count, hits*(count-i)/count
		parts = append(parts, part{counter: counter, number: uint16(i), newer: from, hits: to - from})
	}
	return parts
}

// agesOf returns how long ago the newest hit of each part began to count, or 0. A peek tells that: under a limit with room
// for just that hit and the newer ones, it must wait until the hit has expired.
func agesOf(n Node, counters []Counter, parts []part, deadline time.Time) []time.Duration {
	var peeks batch
	var positions []int
	for i, p := range parts {
		c := &counters[p.counter]
		if limits := c.formerLimit(); limits[0].Algorithm == bucket.SlidingWindow || limits[0].Algorithm == bucket.FirstHitWindow {
			limits[0].Count = uint32(p.newer + 1)
			peeks.add(c.From, transport.Check{Limits: limits})
			positions = append(positions, i)
		}
	}
	ages := make([]time.Duration, len(parts))
	for k, d := range peeks.decide(n, deadline) {
		if i := positions[k]; isDecided(&d) {
			ages[i] = counters[parts[i].counter].Limit.Window.Longest() - d.Retry
		}
	}
	return ages
}

// formerLimit returns the limit of the former counter.
func (c *Counter) formerLimit() []transport.Limit {
	l := &c.Limit
	if l.Former == nil {
		return plain(l)
	}
	former := transport.NewLimit(l.Policy, l.Rule, l.Former.In(l.PolicyZone).Renewing(l.BillingDay))
	if l.Shared {
		former.Share()
	}
	return plain(&former)
}

// plain returns a limit that has the same counter, and only counts hits.
func plain(l *transport.Limit) []transport.Limit {
	p := transport.Limit{Limit: l.Limit, Scope: l.Scope}
	p.Unit, p.Lockout = bucket.Hits, bucket.Lockout{}
	return []transport.Limit{p}
}

func isDecided(d *transport.Decision) bool { return d.Via != transport.ViaUnavailable }

// A batch is checks with the hashes of their keys.
type batch struct {
	checks []transport.Check
	keys   []table.KeyHash
}

func (b *batch) add(key table.KeyHash, c transport.Check) {
	c.OnSplit = transport.SplitFull // what has been admitted counts on any side of a network partition
	b.checks, b.keys = append(b.checks, c), append(b.keys, key)
}

func (b *batch) decide(n Node, deadline time.Time) (decisions []transport.Decision) {
	for from := 0; from < len(b.checks); from += transport.MaxChecks {
		to := min(from+transport.MaxChecks, len(b.checks))
		r := transport.Request{Checks: b.checks[from:to], Deadline: deadline, Unrecorded: true}
		n.CheckHashed(&r, b.keys[from:to])
		decisions = append(decisions, r.Decisions...)
	}
	return decisions
}
