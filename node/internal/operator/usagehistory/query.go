package usagehistory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
)

// A Query selects usage from the history of the whole cluster.
type Query struct {
	From, To time.Time
	Each     bool // one period per Unit instead of one total
	Unit     Unit
	ByRule   bool
	Denied   bool // only keys with denials or would-be denials, sorted by those
	Rows     int  // the maximum number of rows per period; 0 means all that fit
	// DayKeys is the number of customers that the nodes keep per day. 0 means the default.
	DayKeys int
	// Key, Policy and Rule filter the usage. An empty one matches everything.
	Key, Policy, Rule string
}

const (
	// maxPeriods and minRows bound a result. See Query.maxRows.
	maxPeriods = 3000
	minRows    = 100_000
)

// maxRows returns how many rows all periods of a result may have together.
func (q *Query) maxRows() int {
	capacity := Capacity(q.DayKeys)
	return max(minRows, capacity.Customers+capacity.Addresses)
}

// A Source sends a request to one node.
type Source func(context.Context, Request) (Response, error)

// A Result is the result of a query.
type Result struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	Per  string    `json:"per,omitempty"` // minute, hour, day or month; "" for one total
	// Begins is the earliest start of any node's history, or nil if all are empty.
	Begins *time.Time `json:"begins,omitempty"`
	Nodes  int        `json:"nodes"`             // that responded
	Absent []string   `json:"missing,omitempty"` // members whose counts are missing
	// InMemory names nodes without --data. Their history is lost if its replicas stop too.
	InMemory []string `json:"in_memory,omitempty"`
	// Failed has, by node, the error that prevented reading its disk.
	Failed map[string]string `json:"failed,omitempty"`
	// Complete is true if nothing is known to be missing. Otherwise Gaps says what is.
	Complete bool           `json:"complete"`
	Gaps     []Gap          `json:"gaps,omitempty"`
	Periods  []ResultPeriod `json:"periods"`
}

// A ResultPeriod is the cluster's usage in one period.
type ResultPeriod struct {
	From    time.Time `json:"from"`
	Entries []Row     `json:"entries"`
	// Unseen and UnseenHits are upper bounds for the requests and hits of any key without a row.
	Unseen     int64 `json:"unseen"`
	UnseenHits int64 `json:"unseen_hits"`
	// Unlisted is the usage of all keys without a row, by rule. Together with the rows, it is
	// everything that the nodes counted.
	Unlisted []usage.RuleTotal `json:"unlisted,omitempty"`
}

// A Row is the usage of one key under one rule, or of all keys of a rule.
type Row struct {
	Key string `json:"key,omitempty"`
	usage.Rule
	usage.Counts
	Error     int64 `json:"error"`
	HitsError int64 `json:"hits_error"`
	WouldDeny int64 `json:"would_deny,omitempty"` // as in usage.Entry
	Since     int64 `json:"since_ms,omitempty"`
}

// Check returns an error if the query is invalid or too large.
func (q *Query) Check() error {
	if q.Unit > Month {
		return errors.New("want minutes, hours, days or months")
	}
	if !q.From.Before(q.To) {
		return fmt.Errorf("time range %s to %s: the end must be after the start", q.From.UTC().Format(time.RFC3339), q.To.UTC().Format(time.RFC3339))
	}
	if n := q.To.Sub(q.From) / q.Unit.Length(); q.Each && n > maxPeriods {
		return fmt.Errorf("%d periods of one %s exceed the maximum of %d per response; query a shorter range or use a larger unit", n, q.Unit, maxPeriods)
	}
	return nil
}

// intervals splits the query's time range. An interval becomes one period of the result, or one per
// unit if eachUnit. Each of its spans is one round of requests to the nodes.
func (q *Query) intervals(now time.Time) (list [][]Span) {
	switch {
	case !q.Each:
		return [][]Span{Cover(q.From, q.To, now)}
	case q.Unit == Month:
		from := q.From.UTC()
		for from = time.Date(from.Year(), from.Month(), 1, 0, 0, 0, 0, time.UTC); from.Before(q.To); from = from.AddDate(0, 1, 0) {
			to := from.AddDate(0, 1, 0)
			if end := Day.end(q.To); end.Before(to) {
				to = end
			}
			list = append(list, []Span{{Day, from, to}})
		}
		return list
	}
	for _, s := range q.cut(Span{q.Unit, q.Unit.begin(q.From), q.Unit.end(q.To)}, 3*maxKeysPerPeriod) {
		list = append(list, []Span{s})
	}
	return list
}

// cut splits a span, so that a node of an earlier release reads or sends at most this many keys per
// response. Later releases ask for a split when they need one.
func (q *Query) cut(s Span, keys int) (list []Span) {
	step := time.Duration(max(keys/s.Unit.olderKeys(q.DayKeys), 1)) * s.Unit.Length()
	for from := s.From; from.Before(s.To); from = from.Add(step) {
		to := from.Add(step)
		if to.After(s.To) {
			to = s.To
		}
		list = append(list, Span{s.Unit, from, to})
	}
	return list
}

// Ask queries all nodes, and adds up their responses. A node that fails once is not queried again.
// absent lists the members that cannot be queried, each as "NAME (STATE)".
func (q *Query) Ask(ctx context.Context, now time.Time, nodes map[string]Source, absent []string) Result {
	intervals := q.intervals(now)
	spans := slices.Concat(intervals...)
	to := spans[len(spans)-1].To
	if to.After(now) {
		to = now // the present hour or day has not ended
	}
	g := aggregator{
		query:  q,
		nodes:  maps.Clone(nodes),
		absent: map[string]string{},
		parts:  map[string]int{},
		totals: map[int64]*usage.Total{},
	}
	g.result = Result{From: spans[0].From.UTC(), To: to.UTC(), Failed: map[string]string{}}
	for _, member := range absent {
		name, state, _ := strings.Cut(strings.TrimSuffix(member, ")"), " (")
		g.absent[name] = state
	}
	var silent []string
	g.plan, silent = makePlan(ctx, nodes, g.result.From, to)
	for _, name := range silent {
		delete(g.nodes, name)
		g.absent[name] = noResponse
	}
	if q.Each {
		g.result.Per = q.Unit.String()
	}
	g.rowsLeft = q.maxRows()
	for _, spans := range intervals {
		g.start = spans[0].From.Unix()
		for _, s := range spans {
			g.queryAll(ctx, s)
		}
		g.finish(spans[len(spans)-1].To)
	}
	g.nameGaps(spans, now)
	r := &g.result
	r.Nodes = len(g.nodes)
	if len(r.Failed) == 0 {
		r.Failed = nil
	}
	slices.Sort(r.InMemory)
	r.InMemory = slices.Compact(r.InMemory)
	return *r
}

const noResponse = "no response"

// nameGaps records what the result lacks. A member that cannot be queried is missing only where no
// replica covers for it.
func (g *aggregator) nameGaps(spans []Span, now time.Time) {
	r := &g.result
	gaps := append(r.Gaps, g.plan.gaps(spans, now)...)
	for name, why := range r.Failed {
		gaps = append(gaps, Gap{name, r.From, r.To, fmt.Sprintf(reasonDiskRead, why)})
	}
	for name, state := range g.absent {
		isKnown := slices.ContainsFunc(gaps, func(gap Gap) bool { return gap.Node == name }) || g.plan.knows(name)
		if !isKnown && state == noResponse {
			gaps = append(gaps, Gap{name, r.From, r.To, reasonSilent})
		}
	}
	r.Gaps = clip(gaps, r.From, r.To)
	r.Complete = len(r.Gaps) == 0
	for _, gap := range r.Gaps {
		if _, hasFailed := r.Failed[gap.Node]; gap.Node != "" && !hasFailed {
			r.Absent = append(r.Absent, fmt.Sprintf("%s (%s)", gap.Node, cmp.Or(g.absent[gap.Node], "in part")))
		}
	}
	r.Absent = slices.Compact(r.Absent)
}

// An aggregator is the state of a running query.
type aggregator struct {
	query    *Query
	plan     *plan
	nodes    map[string]Source
	absent   map[string]string // the states of the members that do not respond
	start    int64             // of the current interval
	rowsLeft int

	mu     sync.Mutex     // protects the rest while nodes are queried in parallel
	parts  map[string]int // in how many parts a node sends its keys
	totals map[int64]*usage.Total
	result Result
}

// queryAll queries all nodes in parallel for one span.
func (g *aggregator) queryAll(ctx context.Context, s Span) {
	var all sync.WaitGroup
	var silent []string
	for name, source := range g.nodes {
		all.Go(func() {
			spans := []Span{s}
			if g.plan.older[name] != nil {
				spans = g.query.cut(s, 8*maxKeysPerPeriod)
			}
			for _, span := range spans {
				if err := g.queryNode(ctx, name, source, span); err != nil {
					g.mu.Lock()
					defer g.mu.Unlock()
					silent = append(silent, name)
					return
				}
			}
		})
	}
	all.Wait()
	for _, name := range silent {
		delete(g.nodes, name)
		g.absent[name] = noResponse
		// The node may also be the source for replicas, so the gap is not limited to its own runs.
		g.result.Gaps = append(g.result.Gaps, Gap{name, s.From.UTC(), g.result.To, reasonSilent})
	}
}

// queryNode queries one node. If the response does not fit in one message, it halves the span, and
// then splits the keys into parts.
func (g *aggregator) queryNode(ctx context.Context, name string, source Source, s Span) error {
	q := g.query
	request := Request{
		Format: blockFormat,
		Unit:   s.Unit,
		From:   s.From.Unix(),
		To:     s.To.Unix(),
		Each:   q.eachUnit(),
		ByRule: q.ByRule,
		Key:    q.Key,
		Policy: q.Policy,
		Rule:   q.Rule,
	}
	request.Runs = g.plan.runsFor(name)
	if q.Rows == 0 {
		g.mu.Lock()
		request.Parts = max(g.parts[name], 1)
		g.mu.Unlock()
	}
	sums := map[int64]*usage.Sums{}
	failed := "" // in any of the parts
	for {
		a, err := source(ctx, request)
		switch {
		case err != nil:
			return err
		case a.TooLong && s.To.Sub(s.From) <= s.Unit.Length():
			return fmt.Errorf("the response of %s for a single %s is too large", name, s.Unit)
		case a.TooLong:
			half := s.From.Add(s.To.Sub(s.From) / 2).Truncate(s.Unit.Length())
			if err := g.queryNode(ctx, name, source, Span{s.Unit, s.From, half}); err != nil {
				return err
			}
			return g.queryNode(ctx, name, source, Span{s.Unit, half, s.To})
		case a.ManyKeys && request.Parts < maxParts:
			request.Part, request.Parts = 0, 4*request.Parts
			clear(sums)
			continue
		}
		if err := g.read(&a, s, sums); err != nil {
			return fmt.Errorf("response from %s: %w", name, err)
		}
		failed = cmp.Or(failed, a.Failed)
		request.Part++
		if request.Part >= request.Parts {
			a.Failed = failed
			g.merge(name, &a, sums, request.Parts)
			return nil
		}
	}
}

// eachUnit reports whether nodes respond with one period per unit.
func (q *Query) eachUnit() bool { return q.Each && q.Unit != Month }

// read adds the periods of a response to the sums of its node. The parts of one request have
// disjoint keys and the same rule totals.
func (g *aggregator) read(a *Response, s Span, sums map[int64]*usage.Sums) error {
	all := newDecodeLimits() // for the whole response
	for _, p := range a.Periods {
		start := p.Start
		if !g.query.eachUnit() {
			start = g.start
		} else if start < s.From.Unix() || start >= s.To.Unix() || start%int64(s.Unit.Length()/time.Second) != 0 {
			return errors.New("it covers a different time range")
		}
		part, err := decode(p.Block, func(string, usage.Rule) bool { return true }, all)
		if err != nil {
			return err
		}
		if before := sums[start]; before != nil {
			before.Join(&part)
		} else {
			sums[start] = &part
		}
	}
	return nil
}

// merge adds one node's sums to the result.
func (g *aggregator) merge(name string, a *Response, sums map[int64]*usage.Sums, parts int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.parts[name] = parts
	for start, s := range sums {
		if g.totals[start] == nil {
			g.totals[start] = usage.NewTotal(g.query.maxRows())
		}
		g.totals[start].Add(s)
	}
	r := &g.result
	if begins := time.Unix(a.Begins, 0).UTC(); a.Begins > 0 && (r.Begins == nil || begins.Before(*r.Begins)) {
		r.Begins = &begins
	}
	if !a.OnDisk {
		r.InMemory = append(r.InMemory, name)
	}
	if a.Failed != "" {
		r.Failed[name] = a.Failed
	}
}

// finish turns the totals of an interval, which ends at end, into periods of the result.
func (g *aggregator) finish(end time.Time) {
	q := g.query
	for _, start := range slices.Sorted(maps.Keys(g.totals)) {
		p := ResultPeriod{From: time.Unix(start, 0).UTC(), Entries: []Row{}}
		if q.ByRule {
			for _, r := range g.totals[start].Sums(0).Rules {
				p.Entries = append(p.Entries, Row{Rule: r.Rule, Counts: r.Counts.Shown()})
			}
			g.result.Periods = append(g.result.Periods, p)
			continue
		}
		rows := min(cmp.Or(q.Rows, math.MaxInt), g.rowsLeft)
		var s usage.Sums
		switch {
		case q.Denied:
			s = g.totals[start].Sums(math.MaxInt)
			s.KeepDenied(rows)
		case q.Rows > 0:
			s = g.totals[start].Sums(rows)
		default:
			s = g.totals[start].All()
			s.CutAddressesFirst(rows)
			g.addInexactGap(&s, p.From, end)
		}
		g.rowsLeft -= len(s.Entries)
		p.Unseen, p.UnseenHits = s.Unseen, s.UnseenHits
		for _, e := range s.Entries {
			p.Entries = append(p.Entries, Row{e.Key, e.Rule, e.Counts.Shown(), e.Error, e.HitsError, e.WouldDeny, e.Since})
		}
		if q.Key == "" && !q.Denied {
			p.Unlisted = s.Unlisted()
		}
		g.result.Periods = append(g.result.Periods, p)
	}
	clear(g.totals)
}

// addInexactGap adds a gap if a period that should list every customer does not, or lists one
// inexactly.
func (g *aggregator) addInexactGap(s *usage.Sums, from, end time.Time) {
	q := g.query
	hasError := slices.ContainsFunc(s.Entries, func(e usage.Entry) bool {
		isQueried := q.Key != "" || !usage.IsAddress(e.Key)
		return isQueried && (e.Error > 0 || e.HitsError > 0)
	})
	if !hasError && s.CustomerBound() == (usage.Bound{}) {
		return
	}
	if q.eachUnit() {
		end = from.Add(q.Unit.Length())
	}
	g.result.Gaps = append(g.result.Gaps, Gap{From: from, To: end.UTC(), Reason: reasonInexact})
}
