package usagehistory

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// This file finds the times for which the history has no run at all.
//
// Clients report what they let pass in such a time, and the proxy lets nothing pass. Only a gateway that fails open
// serves requests of which no node ever learns.

// NoteGateway records that a gateway calls this node.
func (h *History) NoteGateway() {
	h.mu.Lock()
	defer h.mu.Unlock()
	if self := h.runs[h.Self]; !self.HasGateway {
		self.HasGateway, h.saving.dirty = true, true
	}
}

// lastSecond returns until when a run may have served. One that has failed has a gap of its own until then.
func (r *run) lastSecond() int64 {
	if !r.Ended && r.GoneAt == 0 {
		return math.MaxInt64
	}
	return max(r.Through, r.GoneAt)
}

// slicesIn returns how many slices a time range can touch.
func slicesIn(from, to int64) int64 { return (to-from)/int64(usage.SliceTime/time.Second) + 1 }

// A pastRuns follows runs in the order of their ends.
type pastRuns struct {
	last *run
	// withGateway is the last run that a gateway has called. It is nil if there is none.
	withGateway *run
}

func (p *pastRuns) add(r *run) {
	if p.last == nil || r.lastSecond() >= p.last.lastSecond() {
		p.last = r
	}
	if r.HasGateway && (p.withGateway == nil || r.lastSecond() >= p.withGateway.lastSecond()) {
		p.withGateway = r
	}
}

// gatewayMemory is how long after the end of its run a gateway is taken to call still, in seconds.
const gatewayMemory = secondsPerDay

// hasLeftGatewayUntil reports whether a gateway has had no node from the end of these runs until the next.
func (p *pastRuns) hasLeftGatewayUntil(next *run) bool {
	if p.withGateway == nil || p.last.lastSecond()-p.withGateway.lastSecond() > gatewayMemory {
		return false
	}
	// Within one second, two nodes may have overlapped. Two runs of one node cannot.
	end := p.last.lastSecond()
	return end < next.Began || (end == next.Began && p.last.Node == next.Node)
}

// runsBefore returns the pastRuns of those that were over before a time, without their details.
func (h *History) runsBefore(since int64) (list []run) {
	var past pastRuns
	for _, r := range h.runs {
		if r.lastSecond() < since {
			past.add(r)
		}
	}
	for _, r := range []*run{past.last, past.withGateway} {
		if r != nil {
			list = append(list, run{
				RunID: r.RunID, Began: r.Began, Through: r.Through, Ended: r.Ended, GoneAt: r.GoneAt, HasGateway: r.HasGateway,
				Rules: slices.Clone(r.Rules), PeakRequests: r.PeakRequests, PeakHits: r.PeakHits,
			})
		}
	}
	return list
}

// downtimeGaps returns the times in which a region with a gateway had no node.
func (p *plan) downtimeGaps() (gaps []Gap) {
	known := maps.Clone(p.runs)
	for _, c := range p.catalogs {
		if c.IsLoading { // that is a gap of its own, which ends
			return nil
		}
		for i := range c.Earlier {
			known[c.Earlier[i].RunID] = cmp.Or(known[c.Earlier[i].RunID], &c.Earlier[i])
		}
	}
	byBeginning := func(a, b *run) int { return cmp.Or(cmp.Compare(a.Began, b.Began), cmp.Compare(a.Start, b.Start)) }
	byRegion := map[string]*pastRuns{}
	for _, next := range slices.SortedFunc(maps.Values(known), byBeginning) {
		region := regionOf(next.Node)
		past := cmp.Or(byRegion[region], new(pastRuns))
		byRegion[region] = past
		if past.hasLeftGatewayUntil(next) {
			r, end := past.withGateway, past.last.lastSecond()
			from, to := window{end, next.Began + 1}.times()
			size := r.sizeOf(slicesIn(end, next.Began), true)
			gaps = append(gaps, Gap{Node: r.Node, From: from, To: to, Reason: reasonNoNode, Size: size, about: r.Node + ":down"})
		}
		past.add(next)
	}
	return gaps
}

// unknownTime returns the time around a period of which no node knows a run. It returns false if a run overlaps the period.
//
// A period that is only partly unknown has no such gap, because every cluster has a first day.
func (p *plan) unknownTime(period window) (around window, isUnknown bool) {
	runs := slices.Collect(maps.Values(p.runs))
	for _, c := range p.catalogs {
		for i := range c.Earlier {
			runs = append(runs, &c.Earlier[i])
		}
	}
	around.to = math.MaxInt64
	for _, r := range runs {
		switch {
		case r.lastSecond() < period.from:
			around.from = max(around.from, r.lastSecond()+1)
		case r.Began >= period.to:
			around.to = min(around.to, r.Began)
		default:
			return window{}, false
		}
	}
	return around, len(p.runs) > 0
}

// regionOf returns "" in a report without regions.
func regionOf(node string) string { return node[:max(strings.IndexByte(node, '/'), 0)] }

// unstoredGaps returns the time before a history that no node stores. An earlier one would have left no trace.
func (p *plan) unstoredGaps() []Gap {
	var since int64
	for _, c := range p.catalogs {
		if !c.IsInMemory {
			return nil
		}
		since = earlier(since, c.Since)
	}
	from, to := window{p.from, since}.times()
	return []Gap{{From: from, To: to, Reason: reasonUnstored, about: "unstored", hidesCustomers: true}}
}
