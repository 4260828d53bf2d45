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

// A Query is what a person asks the whole cluster.
type Query struct {
	From, To time.Time
	Each     bool // each Unit for itself, else one total
	Unit     Unit
	ByRule   bool
	Denied   bool // only keys that were denied, or that a rule in the shadow would have denied, these first
	Rows     int  // the most rows of each period; 0: all that fit
	// DayKeys is how many keys of a day the nodes keep; 0: DayKeys.
	DayKeys int
	// Key, Policy and Rule choose what is counted. "": all of them.
	Key, Policy, Rule string
}

const (
	// maxPeriods and minRows bound an answer. See Query.maxRows.
	maxPeriods = 3000
	minRows    = 100_000
)

// maxRows returns how many rows all periods of a result may have together.
func (q *Query) maxRows() int {
	capacity := Capacity(q.DayKeys)
	return max(minRows, capacity.Customers+capacity.Addresses)
}

// A Source asks a node.
type Source func(context.Context, Request) (Response, error)

// A Result answers a query.
type Result struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	Per  string    `json:"per,omitempty"` // minute, hour, day or month; "" for one total
	// Begins is when the history begins, on the node that has the longest. It is missing if there
	// is none yet.
	Begins *time.Time `json:"begins,omitempty"`
	Nodes  int        `json:"nodes"`             // that have answered
	Absent []string   `json:"missing,omitempty"` // members whose counts are missing
	// InMemory names nodes without --data. Their history is lost if its replicas stop too.
	InMemory []string `json:"in_memory,omitempty"`
	// Failed says by node why what is on its disk is missing.
	Failed map[string]string `json:"failed,omitempty"`
	// Complete is true if nothing is known to be missing. Otherwise Gaps says what is.
	Complete bool           `json:"complete"`
	Gaps     []Gap          `json:"gaps,omitempty"`
	Periods  []ResultPeriod `json:"periods"`
}

// A ResultPeriod is what the cluster was asked in some time.
type ResultPeriod struct {
	From    time.Time `json:"from"`
	Entries []Row     `json:"entries"`
	// Unseen and UnseenHits are the most requests and hits that a key without a row can have had.
	Unseen     int64 `json:"unseen"`
	UnseenHits int64 `json:"unseen_hits"`
	// Unlisted is what all keys without a row have asked, by rule: with the rows it is all that the
	// nodes have counted.
	Unlisted []usage.RuleTotal `json:"unlisted,omitempty"`
}

// A Row is what one key has asked under one rule, or all keys of a rule.
type Row struct {
	Key string `json:"key,omitempty"`
	usage.Rule
	usage.Counts
	Error     int64 `json:"error"`
	HitsError int64 `json:"hits_error"`
	WouldDeny int64 `json:"would_deny,omitempty"` // as usage.Entry has them
	Since     int64 `json:"since_ms,omitempty"`
}

// Check returns an error if the query asks for too much at once.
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

// intervals returns the query's time. Each stretch gets a total, or has units for which each node
// answers one by one. Its spans are what nodes are asked for at once.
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

// cut cuts a span, so that a node of an earlier release reads or sends no more than so many keys for
// one answer. Later releases say when they need that.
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

// Ask asks all nodes, by their names, and adds up their answers. A node that fails to answer once is
// not asked again. absent has the members that cannot be asked, each as "NAME (STATE)".
func (q *Query) Ask(ctx context.Context, now time.Time, nodes map[string]Source, absent []string) Result {
	intervals := q.intervals(now)
	spans := slices.Concat(intervals...)
	to := spans[len(spans)-1].To
	if to.After(now) {
		to = now // the present hour or day has not ended
	}
	g := aggregator{query: q, nodes: maps.Clone(nodes), absent: map[string]string{}, parts: map[string]int{}, totals: map[int64]*usage.Total{}}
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

// nameGaps fills in what the result lacks. A member that cannot be asked is missing only where no
// replica stands in for it.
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

// A aggregator is a query that is being answered.
type aggregator struct {
	query    *Query
	plan     *plan
	nodes    map[string]Source
	absent   map[string]string // the states of the members that do not answer
	start    int64             // of the stretch
	rowsLeft int

	mu     sync.Mutex     // protects the rest while several nodes answer
	parts  map[string]int // in how many parts a node sends its keys
	totals map[int64]*usage.Total
	result Result
}

// queryAll asks all nodes for some time at once.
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
		// The node may also have answered for replicas, so the gap is not limited to its own runs.
		g.result.Gaps = append(g.result.Gaps, Gap{name, s.From.UTC(), g.result.To, reasonSilent})
	}
}

// queryNode asks one node. If its answer is too long for one message, it asks for each half of the
// time, and then for some of the keys at a time.
func (g *aggregator) queryNode(ctx context.Context, name string, source Source, s Span) error {
	q := g.query
	ask := Request{Format: blockFormat, Unit: s.Unit, From: s.From.Unix(), To: s.To.Unix(), Each: q.eachUnit(), ByRule: q.ByRule, Key: q.Key, Policy: q.Policy, Rule: q.Rule}
	ask.Runs = g.plan.runsFor(name)
	if q.Rows == 0 {
		g.mu.Lock()
		ask.Parts = max(g.parts[name], 1)
		g.mu.Unlock()
	}
	sums := map[int64]*usage.Sums{}
	failed := "" // in any of the parts
	for {
		a, err := source(ctx, ask)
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
		case a.ManyKeys && ask.Parts < maxParts:
			ask.Part, ask.Parts = 0, 4*ask.Parts
			clear(sums)
			continue
		}
		if err := g.read(&a, s, sums); err != nil {
			return fmt.Errorf("response from %s: %w", name, err)
		}
		failed = cmp.Or(failed, a.Failed)
		ask.Part++
		if ask.Part >= ask.Parts {
			a.Failed = failed
			g.merge(name, &a, sums, ask.Parts)
			return nil
		}
	}
}

// eachUnit reports whether nodes answer for each unit.
func (q *Query) eachUnit() bool { return q.Each && q.Unit != Month }

// read adds the periods of an answer to the sums of its node. The answers of one question have
// other keys each, and the same rules.
func (g *aggregator) read(a *Response, s Span, sums map[int64]*usage.Sums) error {
	all := newDecodeLimits() // of the whole answer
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

// merge adds what a node has answered to the result.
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

// finish makes periods of the result of what was added up for a stretch, which ends at end.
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

// addInexactGap adds a gap if a period that should list every customer does not, or lists one inexactly.
func (g *aggregator) addInexactGap(s *usage.Sums, from, end time.Time) {
	q := g.query
	hasError := slices.ContainsFunc(s.Entries, func(e usage.Entry) bool {
		isAskedFor := q.Key != "" || !usage.IsAddress(e.Key)
		return isAskedFor && (e.Error > 0 || e.HitsError > 0)
	})
	if !hasError && s.CustomerBound() == (usage.Bound{}) {
		return
	}
	if q.eachUnit() {
		end = from.Add(q.Unit.Length())
	}
	g.result.Gaps = append(g.result.Gaps, Gap{From: from, To: end.UTC(), Reason: reasonInexact})
}
