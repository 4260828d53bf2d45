package usagehistory

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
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
	// IsStrict gives a report by the hour a gap if no node knows its period. Billing jobs do not set it, because they
	// read days before the first start, and find a lost history by the runs.
	IsStrict bool
	// BillingPeriod, if it is set, gives each row its own period in place of From and To.
	BillingPeriod BillingPeriod
	// Calendars are those that customers can have. They need BillingPeriod.
	Calendars []usage.Calendar
	// Columns names the attributes that each row gets.
	Columns []string
	// Tables may be nil.
	Tables Tables
	// ReadsTimeZones says that BillingPeriod takes them from today's tables.
	ReadsTimeZones bool
	// MayCount reports whether a rule can have usage under a key. If it is nil, any rule can.
	MayCount func(key string, r usage.Rule) bool
	// LimitsLogins may be nil. Unless the query names its rule or its key, a login name is treated like an address: it is
	// in no bill, and no gap if it is dropped.
	LimitsLogins usage.LoginTest
	Sink         Sink
}

// An ExportedRow is a row with what a bill needs.
type ExportedRow struct {
	Row
	// Gaps has the IDs of the first open gaps that can touch the row.
	Gaps []string
	// Columns has the last values that were booked. Parts is nil unless they have changed in the period.
	Columns map[string]string
	Parts   []RowPart
	// CurrentColumns has the values in today's tables, if some hits were booked without a value.
	CurrentColumns map[string]string
	Assumed        []usage.Assumed
}

// hasCustomers reports whether the keys of a rule count as customers.
func (e *Export) hasCustomers(r usage.Rule) bool {
	return e.Rule != "" || e.Key != "" || !e.LimitsLogins.Holds(r)
}

// A Sink receives the periods of a report, one after the other. An error ends the report.
type Sink interface {
	// Rows passes on some rows of the current period. They are valid until it returns.
	Rows(from, to time.Time, rows []ExportedRow) error
	// EndPeriod ends the current period, which may have had no rows. Its Entries are nil.
	EndPeriod(*ResultPeriod) error
	// Progress is called after each round of requests to the nodes.
	Progress() error
}

// A reporter is the state of a running report.
type reporter struct {
	*Export // a copy, whose time zone may change
	cluster Cluster
	now     time.Time
	plan    *plan
	nodes   map[string]Source // a node that has failed is not queried again
	absent  map[string]string // the states of the members that do not respond
	// withoutDay has the first customers whose billing day no table has.
	withoutDay map[string]bool
	// readable is nil until a response may need it: see spellings.go.
	readable usage.ReadableKeys

	mu     sync.Mutex // protects the rest while nodes are queried in parallel
	result Result
	reportGaps
}

const noResponse = "no response"

// DuplicateName is the state of a member in Cluster.Absent whose name a later node has taken in a minority.
// That node is in Cluster.Nodes.
const DuplicateName = "duplicate name"

// Overlapping is the state of a node in Cluster.Absent that is no member, and whose file this node will import.
const Overlapping = "overlapping"

// Report streams a report to its sink, and returns the rest of it, without Periods. It holds one part
// of the keys at a time, so its memory does not grow with its rows. If the query is invalid,
// the error comes before the sink is called.
func (c Cluster) Report(ctx context.Context, e *Export, now time.Time) (Result, error) {
	g := &reporter{Export: new(*e), cluster: c, now: now, nodes: maps.Clone(c.Nodes), absent: map[string]string{}}
	g.result.Failed = map[string]string{}
	g.withoutDay = map[string]bool{}
	g.openOfCustomers = map[string]Gap{}
	g.acceptedOfCustomers = map[string]Gap{}
	if c.AcceptedGaps != nil {
		g.acceptances = parseAcceptances(c.AcceptedGaps())
	}
	for _, member := range c.Absent {
		name, state, _ := strings.Cut(strings.TrimSuffix(member, ")"), " (")
		g.absent[name] = state
	}
	report := g.reportRange
	if e.BillingPeriod != nil {
		report = g.reportBillingPeriods
	}
	if err := report(ctx); err != nil {
		return Result{}, err
	}
	g.nameGaps()
	r := &g.result
	r.Nodes = len(g.nodes)
	if len(r.Failed) == 0 {
		r.Failed = nil
	}
	slices.Sort(r.InMemory)
	slices.Sort(r.LoginRules)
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

// reportRange reports the query's range.
func (g *reporter) reportRange(ctx context.Context) error {
	if err := g.Check(); err != nil {
		return err
	}
	g.chooseRange(ctx)
	if g.Each {
		g.result.Per = g.Unit.String()
	}
	g.readFrom = g.result.From
	g.readTo = g.result.To
	isByHour := g.Each && g.Unit == Hour
	if isByHour {
		g.result.Runs = g.plan.reportedRuns(g.now)
	}
	if !isByHour || g.IsStrict {
		g.periods = []window{{g.readFrom.Unix(), g.readTo.Add(time.Second - 1).Unix()}}
	}
	intervals := g.intervals(g.readFrom, g.readTo, g.now)
	for _, in := range intervals {
		g.spans = append(g.spans, in.spans...)
	}
	for _, in := range intervals {
		if err := g.reportInterval(ctx, in); err != nil {
			return err
		}
	}
	return nil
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
