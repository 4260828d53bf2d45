package usagehistory

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// A tally passes the parts of one period on to the sink, and works out what the rows lack.
type tally struct {
	*reporter
	from, to time.Time
	hasUsage bool
	// rest has the totals of the rules, the bounds of all parts, and the entries that are not passed
	// on yet: the busiest so far, if the query wants only those.
	rest usage.Sums
	// listed adds up the rows of each rule, and errors what overflow may have taken from its customers.
	listed map[usage.Rule]usage.Counts
	errors map[usage.Rule]usage.Bound
	// accounts is about the entries of a billing period that are not passed on yet. It is nil in other reports.
	accounts *accounts
}

func (g *reporter) newTally(from, to time.Time) *tally {
	return &tally{reporter: g, from: from, to: to, listed: map[usage.Rule]usage.Counts{}, errors: map[usage.Rule]usage.Bound{}}
}

// listsAll reports whether the query wants a row for every key.
func (q *Query) listsAll() bool { return q.Rows == 0 && !q.Denied && !q.ByRule }

// add takes the sums of one part of the keys. Every part has the totals of all keys.
func (t *tally) add(s *usage.Sums, keys part) error {
	t.hasUsage = true
	if keys.index == 0 {
		t.rest.Rules = s.Rules
	}
	t.rest.Join(s)
	switch {
	case t.Denied:
		t.rest.Cut(math.MaxInt)
		t.rest.KeepDenied(cmp.Or(t.Rows, maxDeniedRows))
	case t.Rows > 0:
		t.rest.Cut(t.Rows)
	default:
		t.rest.Cut(math.MaxInt)
		return t.flush()
	}
	return nil
}

// maxDeniedRows bounds a period's list of denied keys, which is sorted as a whole.
const maxDeniedRows = 100_000

// flush passes on the entries.
func (t *tally) flush() error {
	shared, _ := t.sortOut(t.sharedGaps(), t.from, t.to)
	inexact := t.rest.InexactRules()
	rows := make([]ExportedRow, len(t.rest.Entries))
	for i := range rows {
		e, row := &t.rest.Entries[i], &rows[i]
		row.Row = Row{e.Key, e.Rule, e.Counts, e.Error, e.HitsError, e.WouldDeny, e.Since}
		row.Assumed = e.Assumed()
		sum := t.listed[e.Rule]
		sum.Add(&e.Counts)
		t.listed[e.Rule] = sum
		if len(t.Columns) > 0 {
			t.setColumns(row, e.Shares(), t.accounts.sharesAfter(e, t.to))
		}
		if e.HitsError > 0 && (t.Key != "" || !usage.IsAddress(e.Key)) && t.hasCustomers(e.Rule) {
			row.addGaps(t.errorGaps(e, slices.Contains(inexact, e.Rule)))
		}
		if t.accounts != nil {
			row.addGaps(t.tableGaps(e, row))
		}
		row.addGaps(shared)
	}
	t.rest.Entries = nil
	return t.Sink.Rows(t.from, t.to, rows)
}

// errorGaps returns the open gaps that explain the error of an entry.
func (t *tally) errorGaps(e *usage.Entry, hasOverflowed bool) []Gap {
	var losses, overflow []Gap
	rest := usage.Bound{Requests: e.Error, Hits: e.HitsError}
	for _, l := range e.Losses() {
		from, to := window{l.From, l.To}.times()
		if from.Before(t.to) && to.After(t.from) { // unless a clock was set back
			losses = append(losses, lossGap(e, from, to, l.Bound))
			rest.Requests -= l.Requests
			rest.Hits -= l.Hits
		}
	}
	switch {
	case rest.Hits <= 0 || !t.listsAll():
	case hasOverflowed:
		sum := t.errors[e.Rule]
		t.errors[e.Rule] = usage.Bound{Requests: sum.Requests + rest.Requests, Hits: sum.Hits + rest.Hits}
		overflow, _ = t.sortOut([]Gap{t.overflowGap(e.Rule, rest)}, t.from, t.to)
	default: // the loss is stored without its time: see formats.go
		gap := lossGap(e, t.from, t.to, rest)
		gap.about = lossName("lost", gap.about) // or accepting it would accept a later loss of the same size
		gap.formerly = ruleName(e.Rule)
		losses = append(losses, gap)
	}
	sortGaps(losses)
	return append(t.addCustomerGaps(losses, t.from, t.to), overflow...)
}

// tableGaps returns the open gaps of a row of a bill that needs what today's tables lack.
func (t *tally) tableGaps(e *usage.Entry, row *ExportedRow) []Gap {
	key, period := rowKey{e.Key, e.Rule}, window{t.from.Unix(), t.to.Unix()}
	var gaps []Gap
	if t.ReadsTimeZones || t.accounts.windows[account{e.Key, e.Rule, 0}] == period {
		gaps = t.checkBillingDay(key, period)
	}
	lacksColumns := len(t.Columns) > 0 && len(row.Columns) == 0
	if lacksColumns && !slices.ContainsFunc(e.Shares(), hasColumns) {
		gaps = append(gaps, t.checkColumns(key, period)...)
	}
	return t.addCustomerGaps(gaps, t.from, t.to)
}

func (t *tally) overflowGap(rule usage.Rule, size usage.Bound) Gap {
	name := ruleName(rule)
	return Gap{
		From: t.from, To: t.to, Reason: reasonOverflow,
		Size:  &GapSize{Rules: []string{name}, Requests: size.Requests, Hits: size.Hits},
		about: name + ":overflow", formerly: name,
	}
}

// end ends the period. One without usage is left out.
func (t *tally) end() error {
	if !t.hasUsage {
		return nil
	}
	p := &ResultPeriod{From: t.from, To: t.to}
	if t.ByRule {
		t.rest.Entries = nil
		for _, r := range t.rest.Rules {
			t.rest.Entries = append(t.rest.Entries, usage.Entry{Rule: r.Rule, Counts: r.Counts})
		}
	} else {
		p.Unseen, p.UnseenHits = t.rest.Unseen, t.rest.UnseenHits
	}
	if err := t.flush(); err != nil {
		return err
	}
	// Without a bound every key has a row. A difference then comes from requests during the report.
	if t.Key == "" && !t.Denied && (p.Unseen > 0 || p.UnseenHits > 0) {
		for _, r := range t.rest.Rules {
			if rest := t.unlisted(r.Rule); rest != (usage.Counts{}) {
				p.Unlisted = append(p.Unlisted, usage.RuleTotal{Rule: r.Rule, Counts: rest})
			}
		}
	}
	if t.listsAll() {
		t.addOverflows(t.Key == "")
	}
	return t.Sink.EndPeriod(p)
}

// unlisted returns what a rule has counted for keys without a row.
func (t *tally) unlisted(rule usage.Rule) (rest usage.Counts) {
	if i := slices.IndexFunc(t.rest.Rules, func(r usage.RuleTotal) bool { return r.Rule == rule }); i >= 0 {
		rest = t.rest.Rules[i].Counts
	}
	listed := t.listed[rule]
	rest.Add(&usage.Counts{Allowed: -listed.Allowed, Denied: -listed.Denied, Hits: -listed.Hits, Estimated: -listed.Estimated})
	return rest
}

// addOverflows adds a gap for each rule under which a customer may be missing or inexact. If all keys
// were asked for, the totals of the rules tell exactly how much is missing. Otherwise the size is
// that for one key.
func (t *tally) addOverflows(hasAllKeys bool) {
	for _, rule := range t.rest.InexactRules() {
		if !t.hasCustomers(rule) {
			continue
		}
		_, isListed := t.listed[rule]
		if t.Key != "" && !isListed && t.MayCount != nil && !t.MayCount(t.Key, rule) {
			continue
		}
		size := t.rest.CustomerBound()
		if rest := t.unlisted(rule); hasAllKeys {
			size = usage.Bound{Requests: rest.Requests(), Hits: rest.Hits}
		} else if isListed && t.Key != "" && t.errors[rule].Hits == 0 {
			continue
		}
		if size != (usage.Bound{}) {
			t.overflows = append(t.overflows, t.overflowGap(rule, size))
			delete(t.errors, rule)
		}
	}
	for _, rule := range slices.SortedFunc(maps.Keys(t.errors), usage.Rule.Compare) {
		t.overflows = append(t.overflows, t.overflowGap(rule, t.errors[rule]))
	}
}
