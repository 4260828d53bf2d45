package usagehistory

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/usage"
)

// A Query selects usage from the history of the whole cluster.
type Query struct {
	// From and To are exact if they are whole minutes. Any other time is rounded down: to a minute
	// in the last two hours, to an hour in the last seven days, and otherwise to a day. With Each,
	// it is rounded to a Unit of up to a day. The present is not rounded. If the detail for an exact
	// time has expired, the result covers a longer range, and is Inexact.
	From, To time.Time
	// TimeZone is where the hours, days and months of Each begin.
	TimeZone bucket.TimeZone
	Each     bool // one period per Unit instead of one total
	Unit     Unit
	ByRule   bool
	Denied   bool // only keys with denials or would-be denials, sorted by those
	Rows     int  // the maximum number of rows per period; 0 means all
	// DayKeys is the number of customers that the nodes keep per day. 0 means the default.
	DayKeys int
	// Key, Policy and Rule filter the usage. An empty one matches everything.
	Key, Policy, Rule string
	// ThisRegionOnly omits the other joined regions.
	ThisRegionOnly bool
}

// maxPeriods bounds the periods of a result.
const maxPeriods = 3000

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
	Complete bool  `json:"complete"`
	Gaps     []Gap `json:"gaps,omitempty"`
	// Accepted has the gaps that leave the result complete: an operator has accepted them, a node
	// failed while it had no requests, or checks timed out for a moment.
	Accepted []Gap `json:"accepted_gaps,omitempty"`
	// Runs is set in reports by the hour. A history that is lost or restored can lack runs without knowing it, and
	// then has no gap. Only a reader that has seen them in an earlier report can tell.
	Runs []ReportedRun `json:"runs,omitempty"`
	// LoginRules names the rules that a bill leaves out, each as POLICY/RULE: see Export.LimitsLogins.
	LoginRules []string `json:"login_rules,omitempty"`
	// Inexact is true if the result is not for exactly what the query names. Warnings says why.
	Inexact bool `json:"inexact,omitempty"`
	// Warnings name what may be wrong, but leaves the result complete.
	Warnings []string       `json:"warnings,omitempty"`
	Periods  []ResultPeriod `json:"periods"`
}

// A ReportedRun is one start of a node, whose usage a report has or names in a gap.
type ReportedRun struct {
	ID   string    `json:"id"`
	From time.Time `json:"from"`
	// To is the time of the report, until the run is known to be over.
	To time.Time `json:"to"`
}

// A ResultPeriod is the cluster's usage in one period.
type ResultPeriod struct {
	From    time.Time `json:"from"`
	To      time.Time `json:"to,omitzero"`
	Entries []Row     `json:"entries"`
	// Unseen and UnseenHits are upper bounds for the requests and hits of any key without a row.
	Unseen     int64 `json:"unseen"`
	UnseenHits int64 `json:"unseen_hits"`
	// Unlisted is the usage of all keys without a row, by rule. Together with the rows, it is
	// everything that the nodes counted.
	Unlisted []usage.RuleTotal `json:"unlisted,omitempty"`
}

// A Row is the usage of one key under one rule, or of all keys of a rule. Its counts are negative if
// it has only corrections of an earlier period.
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

// Ask queries all nodes, and adds up their responses. absent lists the members that cannot be
// queried, each as "NAME (STATE)". If the query is invalid, Failed has the error.
func (q *Query) Ask(ctx context.Context, now time.Time, nodes map[string]Source, absent []string) Result {
	return Collect(q, "", func(sink Sink) (Result, error) {
		return Cluster{Nodes: nodes, Absent: absent}.Report(ctx, &Export{Query: *q, Sink: sink}, now)
	})
}

// Collect returns a streamed report with all its rows. An error goes into Failed, under a node's name.
func Collect(q *Query, node string, report func(Sink) (Result, error)) Result {
	c := collector{periods: []ResultPeriod{}}
	result, err := report(&c)
	if err != nil {
		return Result{From: q.From, To: q.To, Failed: map[string]string{node: err.Error()}, Periods: []ResultPeriod{}}
	}
	result.Periods = c.periods
	return result
}

// A collector is a Sink that keeps everything.
type collector struct {
	periods []ResultPeriod
	rows    []Row
}

func (c *collector) Progress() error { return nil }

func (c *collector) Rows(_, _ time.Time, rows []ExportedRow) error {
	for i := range rows {
		c.rows = append(c.rows, rows[i].Row)
	}
	return nil
}

func (c *collector) EndPeriod(p *ResultPeriod) error {
	p.Entries, c.rows = append([]Row{}, c.rows...), nil
	c.periods = append(c.periods, *p)
	return nil
}
