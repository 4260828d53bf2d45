package customer

import (
	"context"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/history"
	"github.com/stint-limiter/stint/node/internal/usage"
)

// A Page is what a customer sees. It has nothing of other customers, of operators or of nodes.
type Page struct {
	Key  string    `json:"key"`
	At   time.Time `json:"at"`
	Ends time.Time `json:"link_ends"`
	// Blocked says that all requests are denied now.
	Blocked bool   `json:"blocked"`
	Rules   []Rule `json:"rules"`
	// Incomplete says that some counts of hours and days are missing.
	Incomplete bool `json:"incomplete"`
}

// A Rule is one that counts the customer's requests.
type Rule struct {
	ID     usage.Rule `json:"-"`
	Name   string     `json:"name"`
	Limits []Limit    `json:"limits"`
	Hours  []Use      `json:"hours"` // the last 24
	Days   []Use      `json:"days"`  // the last 30
}

// A Limit is how one limit of the customer stands.
type Limit struct {
	Rule  usage.Rule `json:"-"`
	Limit string     `json:"limit"` // as the policy has it: 1000/1h
	Words string     `json:"-"`     // 1000 per hour
	Most  uint32     `json:"most"`
	Used  uint64     `json:"used"`
	Left  uint32     `json:"left"`
	// Cost is the number of hits of a request, if that is more than 1.
	Cost int64 `json:"cost,omitempty"`
	// AtMost says that the limit comes with each request. Most and Left are then upper bounds.
	AtMost bool `json:"at_most,omitempty"`
	// RetryMS is the time until the next request may pass. 0: it may now.
	RetryMS int64 `json:"retry_ms"`
	// Shadow says that the rule denies nobody yet, so the customer does not see it.
	Shadow bool `json:"-"`
}

// Use is what the customer has asked in an hour or a day.
type Use struct {
	From time.Time `json:"from"`
	usage.Counts
}

// past is what the history says of a customer.
type past struct {
	read       time.Time
	rules      []Rule // without their limits
	incomplete bool
}

const (
	// pastEvery is how often the history is asked for a customer.
	pastEvery = time.Minute
	// maxPasts bounds the memory for what was read: some KB for each customer.
	maxPasts = 2000
)

// read asks all nodes for the history of a customer.
func (d *Door) read(ctx context.Context, key string, now time.Time) *past {
	p := &past{read: now}
	for _, x := range []struct {
		unit history.Unit
		n    int
		of   func(*Rule) *[]Use
	}{{history.Hour, 24, func(r *Rule) *[]Use { return &r.Hours }}, {history.Day, 30, func(r *Rule) *[]Use { return &r.Days }}} {
		first := now.UTC().Truncate(x.unit.Length()).Add(-time.Duration(x.n-1) * x.unit.Length())
		result := d.History(ctx, &history.Query{From: first, To: now, Each: true, Unit: x.unit, Key: key})
		p.incomplete = p.incomplete || len(result.Gaps) > 0
		for _, period := range result.Periods {
			for _, e := range period.Entries {
				i := int(period.From.Sub(first) / x.unit.Length())
				if i < 0 || i >= x.n {
					continue
				}
				uses := x.of(p.rule(e.Rule))
				for len(*uses) < x.n {
					*uses = append(*uses, Use{From: first.Add(time.Duration(len(*uses)) * x.unit.Length())})
				}
				(*uses)[i] = Use{period.From, e.Counts}
				p.incomplete = p.incomplete || e.Error > 0
			}
		}
	}
	slices.SortFunc(p.rules, func(a, b Rule) int { return a.ID.Compare(b.ID) })
	return p
}

// rule returns a rule of the past, and adds it if it is not there.
func (p *past) rule(id usage.Rule) *Rule {
	i := slices.IndexFunc(p.rules, func(r Rule) bool { return r.ID == id })
	if i < 0 {
		i = len(p.rules)
		p.rules = append(p.rules, Rule{ID: id, Name: id.Rule, Limits: []Limit{}, Hours: []Use{}, Days: []Use{}})
	}
	return &p.rules[i]
}

// page returns what the customer of a link sees now. Limits that have never counted the customer are left out: they may be those of another plan.
func (d *Door) page(ctx context.Context, l *Link, now time.Time) *Page {
	was := d.pasts[l.Key]
	if was == nil || now.Sub(was.read) >= pastEvery {
		was = d.read(ctx, l.Key, now)
		if len(d.pasts) >= maxPasts {
			clear(d.pasts)
		}
		d.pasts[l.Key] = was
	}
	limits, blocked := d.Limits(l.Key)
	all := past{rules: slices.DeleteFunc(slices.Clone(was.rules), func(r Rule) bool {
		return slices.ContainsFunc(limits, func(l Limit) bool { return l.Shadow && l.Rule == r.ID })
	})}
	for _, limit := range limits {
		if limit.Shadow {
			continue
		}
		if limit.Used > 0 || slices.ContainsFunc(was.rules, func(r Rule) bool { return r.ID == limit.Rule }) {
			r := all.rule(limit.Rule)
			r.Limits = append(slices.Clip(r.Limits), limit)
		}
	}
	return &Page{Key: l.Key, At: now.UTC().Truncate(time.Second), Ends: l.Ends.UTC(), Blocked: blocked, Rules: append([]Rule{}, all.rules...), Incomplete: was.incomplete}
}
