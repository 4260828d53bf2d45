package usagehistory

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

var (
	accountRule = usage.Rule{Policy: "shop", Rule: "account"}
	otherTeam   = []usage.Rule{{Policy: "blog", Rule: "a"}, {Policy: "blog", Rule: "b"}, {Policy: "blog", Rule: "c"}}
)

func limitsLogins(r usage.Rule) bool { return r == login || r == accountRule }

// book counts one request of each key under each rule.
func (h *History) book(from, to int, rules ...usage.Rule) {
	for i := from; i < to; i++ {
		for _, r := range rules {
			h.Recorder.Add(&usage.Decision{Key: fmt.Append(nil, r.Rule, "=", i), Rule: r, Allowed: true, Hits: 1})
		}
	}
}

func withLogins() *History {
	h := shrunk(newHistory("", DayKeys))
	h.LimitsLogins = limitsLogins
	h.Recorder.DroppingFirst(limitsLogins)
	return h
}

func TestAFloodTakesNoCustomerFromABill(t *testing.T) {
	const customers, names = 30_000 / shrink, 40_000 / shrink
	for name, c := range map[string]struct {
		flood  []usage.Rule
		slices int
		policy string
	}{
		"logins in one slice":   {flood: []usage.Rule{login, accountRule}, slices: 1},
		"logins in many slices": {flood: []usage.Rule{login, accountRule}, slices: 10},
		"another team's policy": {flood: otherTeam[:2], slices: 10, policy: search.Policy},
		"three rules of a team": {flood: otherTeam, slices: 10, policy: search.Policy},
	} {
		h := withLogins()
		h.book(0, customers, search)
		for i := range c.slices {
			h.book(i*names/c.slices, (i+1)*names/c.slices, c.flood...)
			h.Rotate(monday.Add(time.Duration(i+1) * usage.SliceTime))
		}
		now := monday.Add(2 * day)
		h.Rotate(now)
		h.Maintain(now)
		e := Export{Query: Query{Policy: c.policy}, LimitsLogins: limitsLogins}
		e.BillingPeriod = func(string, usage.Rule, usage.Calendar) (from, to time.Time, err error) {
			return monday, monday.Add(day), nil
		}
		bill := export(t, h, e, now)
		var rows []Row
		for _, p := range bill.Periods {
			rows = append(rows, p.Entries...)
		}
		var wantLeftOut []string
		if limitsLogins(c.flood[0]) {
			wantLeftOut = []string{"shop/account", "shop/login"}
		}
		expectEqual(t, name+": the rules that are left out", bill.LoginRules, wantLeftOut)
		isWrong := func(r Row) bool { return r.Rule != search || r.Hits != 1 || r.HitsError != 0 }
		if len(rows) != customers || slices.ContainsFunc(rows, isWrong) || !bill.Complete {
			t.Errorf("%s: the bill has %d rows and the gaps %v, want %d exact ones and none", name, len(rows), gapTexts(bill.Gaps), customers)
		}
	}
}

func TestDroppedLoginNamesAreAGapOnlyIfTheReportNamesTheirRule(t *testing.T) {
	h := withLogins()
	h.book(0, 130_000/shrink, login)
	h.book(0, 5, search)
	now := monday.Add(time.Hour)
	h.Rotate(monday.Add(usage.SliceTime))
	h.Rotate(now)
	h.Maintain(now)
	for rule, want := range map[string]bool{"": true, login.Rule: false} {
		r := export(t, h, Export{Query: Query{From: monday, To: now, Rule: rule}, LimitsLogins: limitsLogins}, now)
		expectEqual(t, fmt.Sprintf("the report of the rule %q is complete", rule), r.Complete, want)
	}
	expectEqual(t, "the warning", h.Overflow().Warning(now), "")
}

func TestHealthWarnsBeforeACustomerIsDropped(t *testing.T) {
	five := append([]usage.Rule{search, login}, otherTeam...)
	for _, c := range []struct {
		customers   int
		rules       []usage.Rule
		wantWarning bool
	}{
		{DayKeys, five, false},
		{DayKeys, five[:1], false},
		{3 * DayKeys, five[:1], false},
		{4 * DayKeys, five[:2], true},
		{DayKeys * 3 / 2, five, true},
	} {
		h := newHistory("", DayKeys)
		for i, r := range c.rules {
			h.book(0, c.customers, r)
			h.Rotate(monday.Add(time.Duration(i+1) * usage.SliceTime))
		}
		now := monday.Add(time.Minute)
		h.Rotate(now)
		h.Maintain(now)
		if o := h.Overflow(); (o.Warning(now) != "") != c.wantWarning || o.Count > 0 {
			t.Errorf("%d customers under %d rules have %+v, want a warning: %v, and no loss", c.customers, len(c.rules), o, c.wantWarning)
		}
	}
}
