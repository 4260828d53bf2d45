package usagehistory

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// A BillingPeriod returns the period for which a customer's usage under a rule is reported, as far as it
// has one recorded calendar or none. The period is within the last billingRetention, and may end in the
// future. An empty key and rule stand for a customer without a billing day.
type BillingPeriod func(key string, r usage.Rule, recorded usage.Calendar) (from, to time.Time, err error)

// A window is a period in Unix seconds.
type window struct{ from, to int64 }

func (w window) times() (from, to time.Time) {
	return time.Unix(w.from, 0).UTC(), time.Unix(w.to, 0).UTC()
}

// An account is what has a billing period. A customer whose billing day has changed has one for each day,
// so every hit stays in the period in which it was booked.
type account struct {
	key      string
	rule     usage.Rule
	calendar usage.Calendar
}

func accountOf(e *usage.Entry) account { return account{e.Key, e.Rule, e.Calendar} }

// accounts has the customers in one part of the keys.
type accounts struct {
	windows map[account]window
	// shares has those of all their periods.
	shares map[rowKey][]usage.Share
}

// sharesAfter returns the shares of an entry's customer that were used since a time. a may be nil.
func (a *accounts) sharesAfter(e *usage.Entry, t time.Time) []usage.Share {
	if a == nil {
		return nil
	}
	all := slices.Clone(a.shares[rowKey{e.Key, e.Rule}])
	return slices.DeleteFunc(all, func(s usage.Share) bool { return s.Order < t.UnixMilli() })
}

// reportBillingPeriods reports each customer for their own period, and leaves out addresses. For each
// part of the keys it first lists the customers, and then reads the time between each two ends of
// their periods once. A large report has several periods with the same range.
func (g *reporter) reportBillingPeriods(ctx context.Context) error {
	from, to, err := g.BillingPeriod("", usage.Rule{}, 0)
	if err != nil {
		return err
	}
	g.result.From, g.result.To = from.UTC(), time.Unix(min(to.Unix(), g.now.Unix()+1), 0).UTC()
	g.periods = []window{{from.Unix(), to.Unix()}}
	earliest := Day.begin(g.now.Add(-billingRetention))
	g.begin(ctx, earliest, g.now)
	g.readFrom = earliest
	g.readTo = g.now.UTC()
	// Overflows are named once for each period, not for each part.
	tallies := map[window]*tally{}
	err = eachPart(allKeys, func(keys part) error {
		found, err := g.findAccounts(ctx, keys, earliest)
		if err != nil {
			return err
		}
		totals, err := g.sumWindows(ctx, keys, found.windows)
		if err != nil {
			return err
		}
		for a, w := range found.windows {
			if a.calendar == 0 && !totals[w].Has(a.key, a.rule) { // it may lack a row only because its period is wrong
				start, end := w.times()
				g.addCustomerGaps(g.checkBillingDay(rowKey{a.key, a.rule}, w), start, end)
			}
		}
		for _, w := range slices.SortedFunc(maps.Keys(totals), byTime) {
			if tallies[w] == nil {
				tallies[w] = g.newTally(w.times())
			}
			if err := tallies[w].addAndEnd(new(totals[w].All()), found); err != nil {
				return err
			}
		}
		return nil
	})
	g.warnOfCustomersWithoutDay()
	if len(tallies) > 0 {
		g.periods = slices.Collect(maps.Keys(tallies))
	}
	for _, t := range tallies {
		t.addOverflows(false)
		g.result.From = minTime(g.result.From, t.from)
		g.result.To = maxTime(g.result.To, t.to)
	}
	g.result.To = minTime(g.result.To, g.now.UTC())
	return err
}

// withPossiblePeriods extends a range by the billing periods of customers of whom no usage is left.
func (g *reporter) withPossiblePeriods(from, to time.Time) (time.Time, time.Time) {
	for _, calendar := range g.Calendars {
		if start, end, err := g.BillingPeriod("", usage.Rule{}, calendar); err == nil {
			from, to = minTime(from, start), maxTime(to, end)
		}
	}
	return from, to
}

func byTime(a, b window) int { return cmp.Or(cmp.Compare(a.from, b.from), cmp.Compare(a.to, b.to)) }

// addAndEnd passes on some customers as a period of their own.
func (t *tally) addAndEnd(s *usage.Sums, of *accounts) error {
	t.accounts = of
	defer func() { t.accounts = nil }() // a report holds one part at a time
	t.rest.Join(s)
	t.rest.SortByKey()
	if err := t.flush(); err != nil {
		return err
	}
	bound := s.CustomerBound()
	return t.Sink.EndPeriod(&ResultPeriod{From: t.from, To: t.to, Unseen: bound.Requests, UnseenHits: bound.Hits})
}

// findAccounts returns each customer that has had usage since a time.
func (g *reporter) findAccounts(ctx context.Context, keys part, since time.Time) (*accounts, error) {
	s, err := g.sum(ctx, window{since.Unix(), g.now.Unix() + 1}, keys)
	if err != nil {
		return nil, err
	}
	found := &accounts{windows: map[account]window{}, shares: map[rowKey][]usage.Share{}}
	for _, e := range s.Entries {
		if usage.IsAddress(e.Key) {
			continue
		}
		from, to, err := g.BillingPeriod(e.Key, e.Rule, e.Calendar)
		if err != nil {
			return nil, err
		}
		found.windows[accountOf(&e)] = window{from.Unix(), to.Unix()}
		row := rowKey{e.Key, e.Rule}
		for _, share := range e.Shares() {
			if hasColumns(share) {
				found.shares[row] = append(found.shares[row], share)
			}
		}
	}
	inheritCalendars(found.windows)
	return found, nil
}

// sumWindows adds up the usage of customers in their periods.
func (g *reporter) sumWindows(ctx context.Context, keys part, windows map[account]window) (map[window]*usage.Total, error) {
	totals := map[window]*usage.Total{}
	var ends []int64
	for _, w := range windows {
		if totals[w] == nil {
			totals[w], ends = newPartTotal(), append(ends, w.from, w.to)
		}
	}
	slices.Sort(ends)
	ends = slices.Compact(ends)
	for i := 1; i < len(ends); i++ {
		segment := window{ends[i-1], ends[i]}
		s, err := g.sum(ctx, segment, keys)
		if err != nil {
			return nil, err
		}
		s.Inexact = s.InexactRules()
		entries := map[window][]usage.Entry{}
		for _, e := range s.Entries {
			w, isKnown := windows[accountOf(&e)]
			if !isKnown { // the day was summed without the calendars of its hours: see formats.go
				w = windows[account{e.Key, e.Rule, 0}]
			}
			entries[w] = append(entries[w], e)
		}
		for w, total := range totals {
			if w.from <= segment.from && segment.to <= w.to {
				s.Entries = entries[w]
				total.Add(&s)
			}
		}
	}
	return totals, nil
}

// sum returns the usage of some keys in exactly one period.
func (g *reporter) sum(ctx context.Context, w window, keys part) (usage.Sums, error) {
	from, to := w.times()
	spans := spansOf(from, minTime(to, g.now), g.now)
	if !g.plan.keeps(spans) {
		return usage.Sums{}, fmt.Errorf("a billing period needs usage that has expired: %s is no longer kept in such detail. "+
			"Report it with since and until, which give the nearest period", describeRange(from, to))
	}
	totals, err := g.fetch(ctx, interval{from: from, to: to, spans: spans}, keys)
	if total := totals[w.from]; total != nil {
		return total.All(), err
	}
	return usage.Sums{}, err
}
