package usagehistory

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// A part selects the keys whose hash leaves index when it is divided by count.
type part struct{ index, count int }

var allKeys = part{0, 1}

func (p part) has(key string) bool {
	return p.count < 2 || int(crc32.ChecksumIEEE([]byte(key))%uint32(p.count)) == p.index
}

// errTooManyKeys says that a part or a batch must be split.
var errTooManyKeys = errors.New("too many keys for one response")

// eachPart calls f for a part. If that is too large, it calls f for its quarters instead.
func eachPart(p part, f func(part) error) error {
	err := f(p)
	if !errors.Is(err, errTooManyKeys) || p.count >= maxParts {
		return err
	}
	return eachQuarter(p, func(quarter part) error { return eachPart(quarter, f) })
}

func eachQuarter(p part, f func(part) error) error {
	for i := range 4 {
		if err := f(part{p.index + i*p.count, 4 * p.count}); err != nil {
			return err
		}
	}
	return nil
}

const (
	// partCapacity bounds the entries of one part. The history of MaxDayKeys customers has a
	// twelfth as many in the smallest part, so only a long flood of new keys reaches it.
	partCapacity = 100_000
	// attempts is how often a request is sent before its node counts as absent. A report may need
	// thousands, and one that is late on a busy node must not spoil it.
	attempts = 3
)

// A fetching is one round of requests to all nodes.
type fetching struct {
	*reporter
	interval interval
	keys     part
	only     filter
	totals   map[int64]*usage.Total // by the start of their period; protected by reporter.mu
	// diskErrors has the nodes whose responses lack a part, with the reason. It is protected by reporter.mu.
	diskErrors map[string]string
	// needsReadableKeys says that the totals may be wrong without reporter.readable. It is protected by reporter.mu.
	needsReadableKeys bool
}

// A filter selects usage as the fields of a Query do.
type filter struct{ key, policy string }

// A target is what one query reads.
type target struct {
	filter
	keys part
	// isExtra says that the query is for hashesElsewhere. The totals of its rules come with another one.
	isExtra bool
}

// fetch adds up one part of the keys of an interval, for each of its periods.
func (g *reporter) fetch(ctx context.Context, in interval, keys part) (map[int64]*usage.Total, error) {
	f, err := g.fetchOnly(ctx, in, keys, filter{g.Key, g.Policy})
	if err == nil && f.needsReadableKeys && g.readable == nil {
		if g.readable, err = g.findReadableKeys(ctx); err == nil && len(g.readable) > 0 {
			return g.fetch(ctx, in, keys)
		}
	}
	if err != nil {
		return nil, err
	}
	return f.totals, nil
}

// fetchOnly makes one round of requests.
func (g *reporter) fetchOnly(ctx context.Context, in interval, keys part, only filter) (*fetching, error) {
	f := &fetching{reporter: g, interval: in, keys: keys, only: only, totals: map[int64]*usage.Total{}, diskErrors: map[string]string{}}
	failures := map[string]error{}
	var all sync.WaitGroup
	for name, source := range g.nodes {
		all.Go(func() {
			if err := f.queryNode(ctx, name, source); err != nil {
				g.mu.Lock()
				defer g.mu.Unlock()
				failures[name] = err
			}
		})
	}
	all.Wait()
	if err := ctx.Err(); errors.Is(err, context.Canceled) {
		return nil, err
	}
	if g.replaceStopped(ctx, f.newlyFailed(failures), in.spans) {
		return g.fetchOnly(ctx, in, keys, only)
	}
	for name, why := range f.diskErrors {
		g.result.Failed[name] = why
		g.isSharedKnown = false
	}
	var tooMany error
	for name, err := range failures {
		if errors.Is(err, errTooManyKeys) {
			tooMany = err
			continue
		}
		delete(g.nodes, name)
		g.absent[name] = noResponse
		// The node may also be the source for replicas, so the gap is not limited to its own runs.
		gap := unread(name, in.from, g.readTo, reasonSilent)
		if g.BillingPeriod != nil {
			gap.From = g.readFrom // later parts read all periods again
		}
		g.unanswered = append(g.unanswered, gap)
		g.isSharedKnown = false
	}
	if tooMany != nil {
		return nil, tooMany
	}
	return f, g.Sink.Progress()
}

// newlyFailed returns the nodes that have not delivered their part for the first time.
func (f *fetching) newlyFailed(failures map[string]error) (names []string) {
	for name := range f.nodes {
		isSilent := failures[name] != nil && !errors.Is(failures[name], errTooManyKeys)
		if isSilent || (f.diskErrors[name] != "" && f.result.Failed[name] == "") {
			names = append(names, name)
		}
	}
	return names
}

// replaceStopped plans the rest of the report without some nodes, and reports true, if replicas have all that those were
// to deliver. A node that stops is a member for some time after it has handed over its history and closed its file.
func (g *reporter) replaceStopped(ctx context.Context, failed []string, spans []Span) bool {
	if len(failed) == 0 {
		return false
	}
	others := maps.Clone(g.nodes)
	maps.DeleteFunc(others, func(name string, _ Source) bool { return slices.Contains(failed, name) })
	next, silent := makePlan(ctx, others, time.Unix(g.plan.from, 0), time.Unix(g.plan.to-1, 0))
	if len(silent) > 0 || !next.replaces(g.plan, failed, slices.Concat(g.spans, spans), g.now) {
		return false
	}
	for _, name := range failed {
		g.absent[name] = noResponse
	}
	g.plan, g.nodes, g.isSharedKnown = next, others, false
	return true
}

func (f *fetching) queryNode(ctx context.Context, name string, source Source) error {
	for _, only := range append(f.hashesElsewhere(), target{filter: f.only, keys: f.keys}) {
		for _, s := range f.interval.spans {
			if err := f.querySpan(ctx, name, source, s, only); err != nil {
				return err
			}
		}
	}
	return nil
}

// querySpan queries one node. If the response does not fit in one message, it halves the span.
func (f *fetching) querySpan(ctx context.Context, name string, source Source, s Span, only target) error {
	query := NodeQuery{
		Unit:   s.Unit,
		From:   s.From.Unix(),
		To:     s.To.Unix(),
		Each:   f.interval.isBatch,
		ByRule: f.ByRule,
		Key:    only.key,
		Policy: only.policy,
		Rule:   f.Rule,
		Runs:   f.plan.runsFor(name),
	}
	query.Columns = f.Columns
	query.ByCalendar = f.BillingPeriod != nil
	if only.key == "" && !f.ByRule {
		query.Part, query.Parts = only.keys.index, only.keys.count
	}
	request := Request{NodeQuery: query}
	a, err := source(ctx, request)
	for i := 1; i < attempts && err != nil && ctx.Err() == nil; i++ {
		a, err = source(ctx, request)
	}
	canSplit, isLongBatch := query.Parts > 0 && query.Parts < maxParts, a.TooLong && f.interval.isBatch
	switch {
	case err != nil:
		return err
	case only.isExtra && canSplit && (a.ManyKeys || isLongBatch): // a smaller round would send the same query
		return eachQuarter(only.keys, func(keys part) error {
			return f.querySpan(ctx, name, source, s, target{only.filter, keys, true})
		})
	case (a.ManyKeys && canSplit) || isLongBatch:
		return errTooManyKeys
	case a.ManyKeys || (a.TooLong && s.isOneUnit()):
		return fmt.Errorf("the response of %s for a single %s is too large", name, s.Unit)
	case a.TooLong:
		first, second := s.halves()
		if err := f.querySpan(ctx, name, source, first, only); err != nil {
			return err
		}
		return f.querySpan(ctx, name, source, second, only)
	}
	return f.merge(name, &a, s, only.isExtra)
}

// merge adds one response to the totals.
func (f *fetching) merge(name string, a *Response, s Span, isExtra bool) error {
	limits := newDecodeLimits() // for the whole response
	keep := func(key string, r usage.Rule) bool {
		if isExtra {
			return f.isElsewhere(key)
		}
		return f.keys.has(f.readable.Of(key, r))
	}
	for _, p := range a.Periods {
		start := p.Start
		if !f.interval.isBatch {
			start = f.interval.from.Unix()
		} else if start < s.From.Unix() || start >= s.To.Unix() || s.Unit.startOf(start) != start {
			return fmt.Errorf("the response from %s covers a different time range", name)
		}
		sums, err := decode(p.Block, keep, limits)
		if err != nil {
			return fmt.Errorf("response from %s: %w", name, err)
		}
		if f.BillingPeriod != nil {
			f.keepCustomers(&sums)
		}
		f.readable.Rename(sums.Entries)
		if isExtra {
			sums = usage.Sums{Entries: sums.Entries}
		}
		f.mu.Lock()
		f.needsReadableKeys = f.needsReadableKeys || f.mayHaveTwoKeys(&sums)
		if f.totals[start] == nil {
			f.totals[start] = newPartTotal().DroppingFirst(f.LimitsLogins)
			if f.BillingPeriod != nil {
				f.totals[start].ByCalendar()
			}
		}
		f.totals[start].Add(&sums)
		f.mu.Unlock()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	r := &f.result
	if begins := time.Unix(a.Begins, 0).UTC(); a.Begins > 0 && (r.Begins == nil || begins.Before(*r.Begins)) {
		r.Begins = &begins
	}
	if !a.OnDisk && !slices.Contains(r.InMemory, name) {
		r.InMemory = append(r.InMemory, name)
	}
	if a.Failed != "" {
		f.diskErrors[name] = a.Failed
	}
	return nil
}

// keepCustomers drops the rules that have none, and names them in the result.
func (g *reporter) keepCustomers(s *usage.Sums) {
	isDropped := map[usage.Rule]bool{}
	for _, r := range s.Rules {
		isDropped[r.Rule] = !g.hasCustomers(r.Rule)
	}
	s.KeepRules(func(r usage.Rule) bool { return !isDropped[r] })
	s.Entries = slices.DeleteFunc(s.Entries, func(e usage.Entry) bool { return isDropped[e.Rule] })

	g.mu.Lock()
	defer g.mu.Unlock()
	for r, dropped := range isDropped {
		if dropped && !slices.Contains(g.result.LoginRules, ruleName(r)) {
			g.result.LoginRules = append(g.result.LoginRules, ruleName(r))
		}
	}
}

func newPartTotal() *usage.Total {
	return usage.NewTotalFor(usage.Capacity{Addresses: partCapacity, Customers: partCapacity})
}
