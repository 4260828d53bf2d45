package ledger

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
)

const (
	// messageTime is more than any message between clients, nodes and the backend takes.
	messageTime = 100 * time.Millisecond
	// cacheTime is how long a node may repeat a denial after its cause has gone.
	cacheTime = time.Second + messageTime
)

// An audit compares a cluster with the ledger, after everything has ended.
type audit struct {
	*scenario
	*book
	cluster  *cluster
	findings []string
}

func (a *audit) report(format string, args ...any) {
	a.findings = append(a.findings, fmt.Sprintf(format, args...))
}

// An account is the entries of one key under one rule.
type account struct {
	*rule
	key     string
	entries []*entry
}

func (c *account) String() string { return fmt.Sprintf("rule %s, key %s", c.Name, c.key) }

func (a *audit) accounts() (all []*account) {
	for i := range a.Rules {
		r := &a.Rules[i]
		byKey := map[string]*account{}
		for _, e := range a.entries {
			if e.Path != r.Path {
				continue
			}
			key := r.keyOf(&e.request)
			if byKey[key] == nil {
				byKey[key] = &account{rule: r, key: key}
				all = append(all, byKey[key])
			}
			byKey[key].entries = append(byKey[key].entries, e)
		}
	}
	return all
}

func (a *audit) run() []string {
	accounts := a.accounts()
	a.checkUsage(accounts)
	for _, c := range accounts {
		a.checkCounters(c)
		a.checkConcurrency(c)
	}
	for _, e := range a.entries {
		a.checkDenial(e, accounts)
		a.checkResponse(e)
	}
	return a.findings
}

// checkUsage compares the sum of the daily rows with the ledger.
func (a *audit) checkUsage(accounts []*account) {
	query := server.HistoryQuery{From: a.start.Add(-time.Hour), To: time.Now().Add(time.Hour), Each: true, Unit: server.HistoryDay}
	report := a.cluster.nodes[0].History(context.Background(), &query)
	if !report.Complete && !a.has(crash) {
		a.report("usage: the report has the gaps %v, want none", report.Gaps)
	}
	var rows []server.HistoryRow
	for _, period := range report.Periods {
		rows = append(rows, period.Entries...)
	}
	for _, c := range accounts {
		var allowed, hits span
		for _, e := range c.entries {
			allowed, hits = allowed.plus(a.allowed(e)), hits.plus(a.cost(c.rule, e))
		}
		var gotAllowed, gotHits, gotEstimated int
		for _, row := range rows {
			if row.Rule.Rule == c.Name && row.Key == c.key {
				gotAllowed += int(row.Allowed)
				gotHits += int(row.Hits)
				gotEstimated += int(row.Estimated)
			}
		}
		if want := a.estimated(c); !want.has(gotEstimated) {
			a.report("usage: %v has %d estimated hits, want %v", c, gotEstimated, want)
		}
		if !allowed.has(gotAllowed) || !hits.has(gotHits) {
			a.report("usage: %v has %d allowed and %d hits, want %v and %v", c, gotAllowed, gotHits, allowed, hits)
		}
	}
	a.checkDeniedUsage(rows)
	a.checkMessages(rows)
}

// checkDeniedUsage compares the denials of each path. Several of its rules may deny one request.
func (a *audit) checkDeniedUsage(rows []server.HistoryRow) {
	rulesOf := map[string][]string{}
	for _, r := range a.Rules {
		rulesOf[r.Path] = append(rulesOf[r.Path], r.Name)
	}
	for path, rules := range rulesOf {
		var want span
		for _, e := range a.entries {
			if allowed := a.allowed(e); e.Path == path {
				want = want.plus(span{1 - allowed.high, (1 - allowed.low) * len(rules)})
			}
		}
		got := 0
		for _, row := range rows {
			if slices.Contains(rules, row.Rule.Rule) {
				got += int(row.Denied)
			}
		}
		if !want.has(got) {
			a.report("usage: the rules of %s have %d denied, want %v", path, got, want)
		}
	}
}

// checkCounters reads each limit of an account from the cluster.
func (a *audit) checkCounters(c *account) {
	n := a.cluster.nodes[0]
	limits := 0
	for _, peek := range n.Policies()[0].PeeksOf(c.key, bucket.Instant(time.Now().UnixMicro())) {
		if peek.Limits[0].Rule != c.Name || string(peek.Key) != c.key {
			continue
		}
		limits++
		d := transport.Peek(n, []transport.Check{peek}, time.Now().Add(time.Second))[0]
		switch {
		case peek.Limits[0].Unit == bucket.Places:
			if most := a.lostEnds(c); int(d.Current) > most {
				a.report("slots: %v has %d taken, want at most %d", c, d.Current, most)
			}
		case c.Delay == 0 && !c.Shadow: // a rate has refilled, and a shadow limit skips what it would deny
			a.checkCounter(c, &d)
		}
	}
	if limits == 0 {
		a.report("counter: %v has no limit", c)
	}
}

func (a *audit) checkCounter(c *account, d *transport.Decision) {
	spent := a.spent(c, func(e *entry) span { return a.counted(c.rule, e) })
	sinceReset := a.spent(c, func(e *entry) span { return a.costAfterResets(c, e) })
	if !sinceReset.has(int(d.Current)) {
		a.report("counter: %v is %d, want %v", c, d.Current, sinceReset)
	}
	mayExceed := c.NoReserve || c.Estimate > 0 || c.BySize || len(a.resetsOf(c)) > 0
	if spent.low > c.Count && !mayExceed {
		a.report("limit: %v was served %v, want at most %d", c, spent, c.Count)
	}
	// A request that an outage keeps from the backend counts until the proxy has given up.
	peak := a.spent(c, func(e *entry) span {
		if !e.wasServed && a.allowed(e).low == 1 && !c.settles() {
			return exactly(c.reserved())
		}
		return a.counted(c.rule, e)
	})
	if d.LockedOut && peak.high+max(c.reserved(), 1) <= c.Count {
		a.report("lockout: %v is locked out, and has spent %v of %d", c, spent, c.Count)
	}
}

// spent adds up the costs of an account's entries. Under a distinct limit, each user counts once.
func (a *audit) spent(c *account, cost func(*entry) span) (total span) {
	users := map[string]span{}
	for _, e := range c.entries {
		if n := cost(e); c.Distinct {
			users[e.User] = span{max(users[e.User].low, n.low), max(users[e.User].high, n.high)}
		} else {
			total = total.plus(n)
		}
	}
	for _, n := range users {
		total = total.plus(n)
	}
	return total
}

func (a *audit) resetsOf(c *account) (times []time.Duration) {
	for _, event := range a.Events {
		if event.Verb == reset && c.key == "user="+event.User {
			times = append(times, event.At.duration())
		}
	}
	return times
}

// costAfterResets returns what is left of an entry's cost in the counter.
func (a *audit) costAfterResets(c *account, e *entry) span {
	cost := a.counted(c.rule, e)
	for _, at := range a.resetsOf(c) {
		switch {
		case e.lastMoment()+messageTime < at && a.resetIsCertain(c.rule, e, at):
			return exactly(0)
		case e.sent < at+messageTime+a.faultDelay():
			cost.low = 0
		}
	}
	return cost
}

func (e *entry) lastMoment() time.Duration { return max(e.ended, e.finished) }

// checkConcurrency counts the requests that the backend worked on at once.
func (a *audit) checkConcurrency(c *account) {
	if c.Concurrent == 0 || c.Shadow || a.movesHolders() { // each side has its own slots
		return
	}
	for _, e := range c.entries {
		running := 0
		for _, o := range c.entries {
			// The backend learns of a cancellation later than Stint does.
			if o.wasServed && o.served <= e.served && e.served < o.finished-messageTime && !a.mayBeFreed(c.rule, o, e.served) {
				running++
			}
		}
		if e.wasServed && running > c.Concurrent {
			a.report("limit: %v ran %d requests at %v, want at most %d", c, running, e.served, c.Concurrent)
			return
		}
	}
}

// mayBeFreed reports whether an operator may have freed a request's slot of a rule, up to some time.
func (a *audit) mayBeFreed(r *rule, e *entry, until time.Duration) bool {
	return r.Path == e.Path && r.Concurrent > 0 && r.Key == "user" && slices.ContainsFunc(a.Events, func(event event) bool {
		at := event.At.duration()
		return event.Slots && event.User == e.User && e.sent <= at+messageTime+a.faultDelay() && at <= min(until, e.lastMoment())
	})
}

func (a *audit) mayBeBlocked(e *entry) bool {
	return slices.ContainsFunc(a.Events, func(event event) bool {
		from := event.At.duration()
		until := from + time.Second + event.For.duration() + messageTime + a.faultDelay() // a command waits for silent members
		return event.Verb == block && event.User == e.User && from <= e.lastMoment() && e.sent <= until
	})
}

// checkDenial looks for a limit that the other requests could have used up.
func (a *audit) checkDenial(e *entry, accounts []*account) {
	if !e.wasDenied() || a.mayBeBlocked(e) || (a.OnSplit == "share" && a.meetsFailover(e)) {
		return
	}
	for _, c := range accounts {
		if !c.Shadow && slices.Contains(c.entries, e) && a.mayDeny(c, e) {
			return
		}
	}
	a.report("denial: %+v was denied, and is under all its limits", e.request)
}

func (a *audit) mayDeny(c *account, e *entry) bool {
	recent := cacheTime + c.Delay.duration() + a.faultDelay()
	overlapping := 0
	used := a.spent(c, func(o *entry) span {
		if o == e || o.sent > e.ended {
			return a.ownCopy(c.rule, o, e)
		}
		cost := a.counted(c.rule, o).high
		if o.lastMoment()+recent >= e.sent || a.mayStillHold(o, e) {
			copies := a.copies(o)
			overlapping += copies
			cost = max(cost, copies*c.reserved())
		}
		return exactly(cost)
	})
	switch {
	case c.Delay > 0:
		return overlapping >= c.Count
	case c.Concurrent > 0 && overlapping >= c.Concurrent:
		return true
	}
	return used.high+max(c.reserved(), 1) > c.Count
}

// checkResponse requires the backend's whole response, unless someone had a reason to end it.
func (a *audit) checkResponse(e *entry) {
	if e.wasDenied() || e.ClientLeaves != "" || e.BackendFails != "" || a.mayBeBlocked(e) {
		return
	}
	hadOutage := slices.ContainsFunc(a.Events, func(event event) bool { return event.Verb == backendDown })
	wasFreed := slices.ContainsFunc(a.Rules, func(r rule) bool { return !r.Shadow && a.mayBeFreed(&r, e, e.ended) })
	if (!e.wasServed && hadOutage) || a.wasUndecided(e) || a.mayLoseSlot(e) || (wasFreed && e.status == e.Status) {
		return
	}
	if e.status != e.Status || !e.complete {
		a.report("response: %+v got status %d, complete: %v", e.request, e.status, e.complete)
	}
}
