package usagehistory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
)

// A Cluster is the nodes that a report comes from.
type Cluster struct {
	Nodes map[string]Source
	// Absent lists the members that cannot be queried, each as "NAME (STATE)".
	Absent []string
	// AcceptedGaps returns the IDs of the gaps that operators have accepted. It may be nil.
	AcceptedGaps func() []string
	// JoinedAt says since when each region should have a history. It is nil without regions.
	JoinedAt map[string]time.Time
	// Lacking has the regions that have served, and of which Nodes and Absent have nothing.
	Lacking []LackingRegion
}

// An Export is a query whose rows are streamed.
type Export struct {
	Query
	// IsFromExact and IsToExact say that the time is meant exactly even if it has seconds. The range
	// then includes the whole minute.
	IsFromExact, IsToExact bool
	// BillingPeriod, if it is set, gives each row its own period in place of From and To.
	BillingPeriod BillingPeriod
	// LacksRow reports whether the table with the billing days lacks a customer, and whether it is
	// known to have had them. It may be nil.
	LacksRow func(key string, r usage.Rule) (lacks, hadRow bool)
	// ReadsAttributes says that the rows get columns or time zones from today's tables.
	ReadsAttributes bool
	// MayCount reports whether a rule can have usage under a key. If it is nil, any rule can.
	MayCount func(key string, r usage.Rule) bool
	Sink     Sink
}

// A Sink receives the periods of a report, one after the other. An error ends the report.
type Sink interface {
	// Rows passes on some rows of the current period. They are valid until it returns.
	Rows(from, to time.Time, rows []Row) error
	// EndPeriod ends the current period, which may have had no rows. Its Entries are nil.
	EndPeriod(*ResultPeriod) error
	// Progress is called after each round of requests to the nodes.
	Progress() error
}

// A reporter is the state of a running report.
type reporter struct {
	*Export // a copy, whose time zone may change
	now     time.Time
	plan    *plan
	nodes   map[string]Source // a node that has failed is not queried again
	absent  map[string]string // the states of the members that do not respond

	mu     sync.Mutex // protects result while nodes are queried in parallel
	result Result
}

const noResponse = "no response"

// Report streams a report to its sink, and returns the rest of it, without Periods. It holds one part
// of the keys at a time, so its memory does not grow with its rows. If the query is invalid,
// the error comes before the sink is called.
func (c Cluster) Report(ctx context.Context, e *Export, now time.Time) (Result, error) {
	g := &reporter{Export: new(*e), now: now, nodes: maps.Clone(c.Nodes), absent: map[string]string{}}
	g.result.Failed = map[string]string{}
	for _, member := range c.Absent {
		name, state, _ := strings.Cut(strings.TrimSuffix(member, ")"), " (")
		g.absent[name] = state
	}
	report := g.reportRange
	if e.BillingPeriod != nil {
		report = g.reportBillingPeriods
	}
	spans, err := report(ctx)
	if err != nil {
		return Result{}, err
	}
	g.result.Gaps = append(g.result.Gaps, g.plan.lostRegions(c.JoinedAt)...)
	for _, region := range c.Lacking {
		g.result.Gaps = append(g.result.Gaps, region.gap(now))
	}
	g.nameGaps(spans, c.AcceptedGaps)
	r := &g.result
	r.Nodes = len(g.nodes)
	if len(r.Failed) == 0 {
		r.Failed = nil
	}
	slices.Sort(r.InMemory)
	return *r, nil
}

// begin finds out which node has what of a range.
func (g *reporter) begin(ctx context.Context, from, to time.Time) {
	var silent []string
	g.plan, silent = makePlan(ctx, g.nodes, Day.begin(from), to)
	for _, name := range silent {
		delete(g.nodes, name)
		g.absent[name] = noResponse
	}
}

// reportRange reports the query's range, and returns the spans that it has read.
func (g *reporter) reportRange(ctx context.Context) (spans []Span, err error) {
	if err := g.Check(); err != nil {
		return nil, err
	}
	g.chooseRange(ctx)
	if g.Each {
		g.result.Per = g.Unit.String()
	}
	for _, in := range g.intervals(g.result.From, g.result.To, g.now) {
		spans = append(spans, in.spans...)
		if err := g.reportInterval(ctx, in); err != nil {
			return nil, err
		}
	}
	return spans, nil
}

func (g *reporter) reportInterval(ctx context.Context, in interval) error {
	if in.isBatch && !in.spans[0].isOneUnit() {
		return g.reportBatch(ctx, in)
	}
	in.isBatch = false
	t := g.newTally(in.from, in.to)
	err := eachPart(allKeys, func(keys part) error {
		totals, err := g.fetch(ctx, in, keys)
		if total := totals[in.from.Unix()]; err == nil && total != nil {
			err = t.add(new(total.All()), keys)
		}
		return err
	})
	if err != nil {
		return err
	}
	return t.end()
}

// reportBatch reports several short periods with one round of requests, if they are small.
func (g *reporter) reportBatch(ctx context.Context, in interval) error {
	totals, err := g.fetch(ctx, in, allKeys)
	if errors.Is(err, errTooManyKeys) {
		first, second := in.spans[0].halves()
		if err := g.reportInterval(ctx, interval{in.from, first.To, []Span{first}, true}); err != nil {
			return err
		}
		return g.reportInterval(ctx, interval{second.From, in.to, []Span{second}, true})
	}
	if err != nil {
		return err
	}
	for _, start := range slices.Sorted(maps.Keys(totals)) {
		from := time.Unix(start, 0).UTC()
		t := g.newTally(from, minTime(from.Add(g.Unit.Length()), in.to))
		if err := t.add(new(totals[start].All()), allKeys); err != nil {
			return err
		}
		if err := t.end(); err != nil {
			return err
		}
	}
	return nil
}

// nameGaps records what the result lacks. A member that cannot be queried is missing only where no
// replica covers for it.
func (g *reporter) nameGaps(spans []Span, acceptedIDs func() []string) {
	r := &g.result
	gaps := append(r.Gaps, g.plan.gaps(spans, g.now)...)
	for name, why := range r.Failed {
		gaps = append(gaps, Gap{Node: name, From: r.From, To: r.To, Reason: fmt.Sprintf(reasonDiskRead, why)})
	}
	for name, state := range g.absent {
		isKnown := slices.ContainsFunc(gaps, func(gap Gap) bool { return gap.Node == name }) || g.plan.knows(name)
		if !isKnown && state == noResponse {
			gaps = append(gaps, Gap{Node: name, From: r.From, To: r.To, Reason: whySilent(name)})
		}
	}
	r.Gaps, r.Accepted = sortOut(clip(gaps, r.From, r.To), acceptedIDs, g.now)
	r.Complete = len(r.Gaps) == 0
	for _, gap := range r.Gaps {
		if _, hasFailed := r.Failed[gap.Node]; gap.Node != "" && !hasFailed {
			r.Absent = append(r.Absent, fmt.Sprintf("%s (%s)", gap.Node, cmp.Or(g.absent[gap.Node], "in part")))
		}
	}
	r.Absent = slices.Compact(r.Absent)
}
