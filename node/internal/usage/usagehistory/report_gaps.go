package usagehistory

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// This file says which gaps a report has, and which of them can touch a row.
//
// A gap of a node, a region or a client is known before the rows that it touches are passed on: from the plan, or
// because the node has failed to deliver them. The gap of one customer comes with that customer's entry.

const (
	// maxGapsOfRow bounds the IDs in a row.
	maxGapsOfRow = 10
	// maxCustomerGaps bounds the open gaps of single customers that a report lists, and the accepted ones.
	maxCustomerGaps = 10_000
)

// reportGaps are the gaps of a running report. All have their whole time, which may exceed the report's.
type reportGaps struct {
	acceptances acceptances
	// readFrom, readTo and spans are what the report reads.
	readFrom, readTo time.Time
	spans            []Span

	// shared caches sharedGaps. A node that fails clears isSharedKnown.
	shared        []Gap
	isSharedKnown bool
	// unanswered has the nodes that have stopped responding during the report.
	unanswered []Gap
	overflows  []Gap
	// periods are those that the report is for. A bill has those of its customers, or else the default one.
	periods []window
	// openOfCustomers and acceptedOfCustomers are by ID.
	openOfCustomers, acceptedOfCustomers map[string]Gap
}

// sharedGaps returns the gaps that come with no entry. A member that cannot be queried is missing only
// where no replica covers for it.
func (g *reporter) sharedGaps() []Gap {
	if g.isSharedKnown {
		return g.shared
	}
	gaps := slices.Concat(g.unanswered, g.plan.gaps(g.spans, g.now), g.plan.downtimeGaps(), g.plan.unstoredGaps(), g.regionGaps())
	for name, why := range g.result.Failed {
		gaps = append(gaps, unread(name, g.readFrom, g.readTo, fmt.Sprintf(reasonDiskRead, why)))
	}
	for name, state := range g.absent {
		isKnown := slices.ContainsFunc(gaps, func(gap Gap) bool { return gap.Node == name }) || g.plan.knows(name)
		if !isKnown && state == noResponse {
			gaps = append(gaps, unread(name, g.readFrom, g.readTo, whySilent(name)))
		}
		if state == Overlapping {
			gaps = append(gaps, unread(name, g.readFrom, g.readTo, reasonOverlapping))
		}
		if state == DuplicateName {
			gaps = append(gaps, unread(name, g.plan.startOf(name), g.readTo, reasonDuplicate))
		}
	}
	g.shared = append(join(gaps), slices.DeleteFunc(g.plan.incidentGaps(), g.excludes)...)
	sortGaps(g.shared)
	g.isSharedKnown = true
	return g.shared
}

func (g *reporter) regionGaps() []Gap {
	gaps := g.plan.lostRegions(g.cluster.JoinedAt)
	for _, region := range g.cluster.Lacking {
		gaps = append(gaps, region.gap(g.now))
	}
	return gaps
}

// excludes reports whether the query selects no usage that an incident's gap can touch.
func (q *Query) excludes(gap Gap) bool {
	if q.Key != "" && !gap.affectsKey(q.Key) {
		return true
	}
	selected := usage.Rule{Policy: cmp.Or(q.Policy, gap.Policy), Rule: q.Rule}
	if q.Rule != "" {
		return !gap.Affects(selected)
	}
	isOfOnePolicy := gap.Policy != "" || (gap.Size != nil && len(gap.Size.Rules) > 0) // an inline rule is of none
	return isOfOnePolicy && selected.Policy != gap.Policy
}

// sortOut returns the parts of gaps within a time range, each with the ID of the whole. It separates those
// that leave the range complete.
func (g *reporter) sortOut(gaps []Gap, from, to time.Time) (open, accepted []Gap) {
	for _, gap := range gaps {
		part := gap
		part.From = maxTime(gap.From, from)
		part.To = minTime(gap.To, minTime(to, g.now.UTC()))
		if !part.From.Before(part.To) {
			continue
		}
		part.ID = gap.id(g.now)
		part.MayClose = gap.mayClose(g.now)
		if g.acceptances.cover(&part) {
			accepted = append(accepted, part)
		} else {
			open = append(open, part)
		}
	}
	return open, accepted
}

// addCustomerGaps adds the gaps of a customer in a period to the report, and returns the open ones.
func (g *reporter) addCustomerGaps(gaps []Gap, from, to time.Time) (open []Gap) {
	add := func(listed map[string]Gap, gaps []Gap) {
		for _, gap := range gaps {
			if len(listed) < maxCustomerGaps {
				listed[gap.ID] = gap
			}
		}
	}
	open, accepted := g.sortOut(gaps, from, to)
	add(g.openOfCustomers, open)
	add(g.acceptedOfCustomers, accepted)
	return open
}

// lossGap returns the gap for some requests of a row whose ends have not arrived.
func lossGap(e *usage.Entry, from, to time.Time, size usage.Bound) Gap {
	rule := ruleName(e.Rule)
	return Gap{
		Key: e.Key, Policy: e.Policy, From: from, To: to, Reason: reasonUnsettled,
		Size:      &GapSize{Rules: []string{rule}, Requests: size.Requests, Hits: size.Hits, IsEstimate: true},
		about:     lossName("lost", rule, e.Key, size.Requests, size.Hits),
		isOneLoss: true,
	}
}

// addGaps notes those of some open gaps that can touch the row.
func (row *ExportedRow) addGaps(gaps []Gap) {
	for i := range gaps {
		gap := &gaps[i]
		if len(row.Gaps) == maxGapsOfRow {
			return
		}
		if gap.Touches(row.Key, row.Rule) && !slices.Contains(row.Gaps, gap.ID) {
			row.Gaps = append(row.Gaps, gap.ID)
		}
	}
}

// unknownPeriods returns the gaps for periods of which no node knows anything, unless another gap spans them already.
// The first bill of a new cluster has them too, because it looks the same as a bill after a loss of all --data.
func (g *reporter) unknownPeriods() (gaps []Gap) {
	isNamed := map[window]bool{}
	for _, period := range g.periods {
		from, to := period.times()
		spansIt := func(gap Gap) bool { return !gap.From.After(from) && !gap.To.Before(to) }
		around, isUnknown := g.plan.unknownTime(period)
		if isUnknown && !isNamed[around] && !slices.ContainsFunc(g.sharedGaps(), spansIt) {
			isNamed[around] = true
			from, to = window{around.from, min(around.to, g.now.Unix())}.times()
			gaps = append(gaps, Gap{From: from, To: to, Reason: reasonNoHistory, about: "no-history", hidesCustomers: true})
		}
	}
	return gaps
}

// nameGaps records what the result lacks.
func (g *reporter) nameGaps() {
	r := &g.result
	for _, gap := range slices.Concat(g.sharedGaps(), join(g.overflows), g.unknownPeriods()) {
		from, to := r.From, r.To
		if gap.hidesCustomers {
			from, to = g.withPossiblePeriods(from, to)
		}
		open, accepted := g.sortOut([]Gap{gap}, from, to)
		r.Gaps = append(r.Gaps, open...)
		r.Accepted = append(r.Accepted, accepted...)
	}
	r.Gaps = slices.AppendSeq(r.Gaps, maps.Values(g.openOfCustomers))
	r.Accepted = slices.AppendSeq(r.Accepted, maps.Values(g.acceptedOfCustomers))
	sortGaps(r.Gaps)
	sortGaps(r.Accepted)
	r.Complete = len(r.Gaps) == 0
	for _, gap := range r.Gaps {
		if _, hasFailed := r.Failed[gap.Node]; gap.Node != "" && !hasFailed {
			r.Absent = append(r.Absent, fmt.Sprintf("%s (%s)", gap.Node, cmp.Or(g.absent[gap.Node], "in part")))
		}
	}
	r.Absent = slices.Compact(r.Absent)
}
