// Package carry brings the hits of a counter over to the counter that replaces it under another name.
//
// A holder knows a counter only by a hash, so it cannot rename one. A node that receives a check knows both names. It
// reads the former counter, and raises the new one to at least as many hits. So a carry can be repeated, by any node and
// at any time, and never counts a hit twice. The former counter stays until it expires.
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

// Raise carries counters, and reports for each whether that has succeeded. It takes up to three round trips.
func Raise(n Node, counters []Counter, deadline time.Time) (isDone []bool) {
	var peeks batch
	for i := range counters {
		c := &counters[i]
		peeks.add(c.From, transport.Check{Limits: plain(&c.Limit)})
		peeks.add(c.To, transport.Check{Limits: plain(&c.Limit)})
	}
	states := peeks.decide(n, deadline)
	isDone = make([]bool, len(counters))
	var parts []part
	for i := range counters {
		from, to := &states[2*i], &states[2*i+1]
		if isDone[i] = isDecided(from) && isDecided(to); isDone[i] && from.Current > to.Current {
			parts = appendParts(parts, i, &counters[i].Limit, min(from.Current-to.Current, transport.MaxHits))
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
	return isDone
}

// Clear resets the former counters. Otherwise another carry would undo a reset of the new ones.
func Clear(n Node, counters []Counter, deadline time.Time) {
	var resets batch
	for i := range counters {
		resets.add(counters[i].From, transport.Check{Limits: plain(&counters[i].Limit), Hits: -transport.MaxHits})
	}
	resets.decide(n, deadline)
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
		if c := &counters[p.counter]; c.Limit.Algorithm == bucket.SlidingWindow || c.Limit.Algorithm == bucket.FirstHitWindow {
			limits := plain(&c.Limit)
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
