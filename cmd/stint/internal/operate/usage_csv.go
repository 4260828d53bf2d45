package operate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin"
	"github.com/stint-limiter/stint/transport/caller"
)

// csvTable returns a table with a row for each key and rule. A row with an empty key sums the
// unlisted keys, so that the rows add up to the total hits. A gap in a period without usage gets an
// empty row, so that it cannot be overlooked.
func (u *usageTable) csvTable() *show.Table {
	ofKeys := func(heading string) string { return show.If(!u.byRule, heading) }
	headings := []string{"from", ofKeys("key"), "policy", "rule", "allowed", "denied", "hits",
		ofKeys("error"), ofKeys("hits_error"), ofKeys("unseen"), ofKeys("unseen_hits"), ofKeys("would_deny"),
		ofKeys("since"), "missing"}
	names := u.attributeNames()
	for _, name := range names {
		headings = append(headings, "key."+name)
	}
	t := show.NewTable(headings...)
	t.KeepPlain(len(names))
	row := func(key string, cells ...any) {
		values := attributesOf(key)
		for _, name := range names {
			cells = append(cells, values[name])
		}
		t.Row(cells...)
	}
	unreported := slices.Clone(u.Gaps)
	for _, p := range u.Periods {
		from, end := p.From.Format(time.RFC3339), u.endOf(p.From)
		overlaps := func(gap admin.HistoryGap) bool { return gap.From.Before(end) && gap.To.After(p.From) }
		missing := u.missing(overlaps)
		for _, e := range p.Entries {
			since := show.If(e.Since > 0, time.UnixMilli(e.Since).UTC().Format(time.RFC3339))
			row(e.Key, from, e.Key, e.Policy, e.Rule.Rule, e.Allowed, e.Denied, e.Hits, e.Error, e.HitsError, p.Unseen,
				p.UnseenHits, e.WouldDeny, since, missing)
		}
		for _, r := range p.Unlisted {
			row("", from, "", r.Policy, r.Rule.Rule, r.Allowed, r.Denied, r.Hits, 0, 0, 0, 0, 0, "", missing)
		}
		if len(p.Entries)+len(p.Unlisted) > 0 {
			unreported = slices.DeleteFunc(unreported, overlaps)
		}
	}
	for _, gap := range unreported {
		row("", gap.From.Format(time.RFC3339), "", "", "", 0, 0, 0, 0, 0, 0, 0, 0, "", describeGap(gap))
	}
	return t
}

// endOf returns the end of the period that starts at from.
func (u *usageTable) endOf(from time.Time) time.Time {
	lengths := map[string]time.Duration{"minute": time.Minute, "hour": time.Hour, "day": 24 * time.Hour}
	switch u.Per {
	case "":
		return u.To
	case "month":
		return from.AddDate(0, 1, 0)
	}
	return from.Add(lengths[u.Per])
}

// missing returns the value of the column missing for a period.
func (u *usageTable) missing(overlaps func(admin.HistoryGap) bool) string {
	if len(u.Gaps) == 0 { // a node of an earlier release names only nodes
		return strings.Join(append(slices.Sorted(maps.Keys(u.Failed)), u.Absent...), ", ")
	}
	var gaps []string
	for _, gap := range u.Gaps {
		if overlaps(gap) {
			gaps = append(gaps, describeGap(gap))
		}
	}
	return abbreviate(gaps)
}

func describeGap(gap admin.HistoryGap) string {
	return fmt.Sprintf("%s (from %s to %s)",
		cmp.Or(gap.Node, "some customers"), gap.From.Format(time.RFC3339), gap.To.Format(time.RFC3339))
}

// attributeNames returns the attributes that get a column.
func (u *usageTable) attributeNames() []string {
	if !u.attributes {
		return nil
	}
	names := map[string]string{}
	for _, p := range u.Periods {
		for _, e := range p.Entries {
			maps.Copy(names, attributesOf(e.Key))
		}
	}
	const maxColumns = 100 // programs can send keys with any names
	return slices.Sorted(maps.Keys(names))[:min(len(names), maxColumns)]
}

// attributesOf splits a key such as user="a,b",org=7. A key of another form has no attributes.
func attributesOf(key string) map[string]string {
	values := map[string]string{}
	for rest := key; rest != ""; {
		name, text, isNamed := strings.Cut(rest, "=")
		if !isNamed || name == "" || strings.ContainsAny(name, `", `) {
			return nil
		}
		value, after, isQuoted := caller.Unquote(text)
		if !isQuoted {
			value, after, _ = strings.Cut(text, ",")
		}
		values[name], rest = value, strings.TrimPrefix(after, ",")
	}
	return values
}
