package usagehistory

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
)

// A tally passes the parts of one period on to the sink, and works out what the rows lack.
type tally struct {
	*reporter
	from, to time.Time
	hasUsage bool
	// rest has the totals of the rules, the bounds of all parts, and the entries that are not passed
	// on yet: the busiest so far, if the query wants only those.
	rest usage.Sums
	// listed adds up the rows of each rule, and errors the errors of its customers.
	listed map[usage.Rule]usage.Counts
	errors map[usage.Rule]usage.Bound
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
	rows := make([]Row, 0, len(t.rest.Entries))
	for _, e := range t.rest.Entries {
		rows = append(rows, Row{e.Key, e.Rule, e.Counts, e.Error, e.HitsError, e.WouldDeny, e.Since})
		sum := t.listed[e.Rule]
		sum.Add(&e.Counts)
		t.listed[e.Rule] = sum
		if e.HitsError > 0 && (t.Key != "" || !usage.IsAddress(e.Key)) {
			sum := t.errors[e.Rule]
			t.errors[e.Rule] = usage.Bound{Requests: sum.Requests + e.Error, Hits: sum.Hits + e.HitsError}
		}
	}
	t.rest.Entries = nil
	return t.Sink.Rows(t.from, t.to, rows)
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
		t.addGaps(t.Key == "")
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

// addGaps adds a gap for each rule under which a customer may be missing or inexact. If all keys
// were asked for, the totals of the rules tell exactly how much is missing. Otherwise the size is
// that for one key.
func (t *tally) addGaps(hasAllKeys bool) {
	add := func(rule usage.Rule, reason string, size usage.Bound) {
		t.result.Gaps = append(t.result.Gaps, Gap{From: t.from, To: t.to, Reason: reason,
			Size: &GapSize{Rules: []string{ruleName(rule)}, Requests: size.Requests, Hits: size.Hits}})
	}
	for _, rule := range t.rest.InexactRules() {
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
			add(rule, reasonOverflow, size)
			delete(t.errors, rule)
		}
	}
	for _, rule := range slices.SortedFunc(maps.Keys(t.errors), usage.Rule.Compare) {
		add(rule, reasonUnsettled, t.errors[rule])
	}
}
