package operate

import (
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/ask"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin"
)

const (
	// usageTimeout is how long all nodes may take to read their history.
	usageTimeout = 30 * time.Second
	// tableRows is how many keys the table has of each period, unless the caller says otherwise.
	tableRows = 20
)

func newUsage() *cobra.Command {
	var by string
	var rows uint
	var denied, asCSV bool
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Show what each customer has asked, over hours, days and months",
		Long: `Shows how many requests of each key were allowed and denied, and the hits that the allowed ones cost, over all nodes.
A key that several rules count has a line for each of them. All times are UTC.`,
		Example: `  stint usage                                   # the last 24 hours, the busiest keys first
  stint usage --since 30d --per day --key user=42
  stint usage --denied                          # who was denied, or would be by a rule in the shadow, and since when
  stint usage --since 7d --by rule
  stint usage --since 2027-02-01 --until 2027-03-01 --per month --csv > february.csv`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if rows == 0 && !asCSV && !ask.AsJSON() {
				rows = tableRows
			}
			q := url.Values{}
			for _, name := range []string{"since", "until", "by", "per", "key", "policy", "rule", "denied"} {
				q.Set(name, cmd.Flag(name).Value.String())
			}
			if rows > 0 {
				q.Set("rows", fmt.Sprint(rows))
			}
			return ask.Print(usageTimeout, "/v1/usage?"+q.Encode(), cmd.OutOrStdout(), func(answer *admin.History, w io.Writer) error {
				u := usageTable{answer, by == "rule", denied}
				if !asCSV {
					return u.write(w)
				}
				u.writeNotes(cmd.ErrOrStderr())
				return u.forSpreadsheet().WriteCSV(w)
			})
		},
	}
	f := cmd.Flags()
	ask.AdminFlags(cmd)
	ask.JSONFlag(cmd, "")
	f.String("since", "24h", "from when: how long ago, such as 90m, 24h or 7d, or a `TIME` such as 2027-03-01 or 2027-03-01T12:00")
	f.String("until", "", "until when, written as --since (default: now)")
	f.StringVar(&by, "by", "key", "`key|rule`: each key, or all keys of a rule together")
	f.String("per", "", "`minute|hour|day|month`: each of them for itself (default: one total)")
	f.String("key", "", "only this `KEY`, written as stint top shows it")
	f.String("policy", "", "only rules of this policy, by its `NAME`")
	f.String("rule", "", "only this rule, by its `NAME`")
	f.BoolVar(&denied, "denied", false, "only keys that were denied, or that a rule in the shadow would have denied, these first")
	f.UintVar(&rows, "rows", 0, "how many `KEYS` of each period (default: 20 in the table, else all that are kept)")
	f.BoolVar(&asCSV, "csv", false, "print a file for a spreadsheet")
	cmd.MarkFlagsMutuallyExclusive("csv", "json")
	return cmd
}

// A usageTable shows a history.
type usageTable struct {
	*admin.History
	byRule, denied bool
}

func (u *usageTable) write(w io.Writer) error {
	fmt.Fprintf(w, "%s to %s UTC, %s\n\n", u.From.Format(show.MinuteLayout), u.To.Format(show.MinuteLayout), show.Several(uint64(u.Nodes), "node"))
	t := show.NewTable(strings.ToUpper(u.Per), show.If(!u.byRule, "KEY"), "RULE", "ALLOWED", "DENIED", "HITS", show.If(!u.byRule, "ERROR"),
		show.If(u.denied, "WOULD DENY"), show.If(u.denied, "SINCE"))
	var unseen, unseenHits, unlisted int64
	for i := range u.Periods {
		p := &u.Periods[i]
		unseen, unseenHits = max(unseen, p.Unseen), max(unseenHits, p.UnseenHits)
		for _, e := range p.Entries {
			missed := "0"
			if e.Error > 0 || e.HitsError > 0 {
				missed = fmt.Sprintf("+%d", e.Error) + show.If(e.HitsError != e.Error, fmt.Sprintf(", +%d hits", e.HitsError))
			}
			t.Row(p.From.Format(show.MinuteLayout), e.Key, ruleName(e.Policy, e.Rule.Rule), e.Allowed, e.Denied, e.Hits, missed, e.WouldDeny, show.Since(e.Since))
		}
		for _, r := range p.Unlisted {
			unlisted += r.Hits
		}
	}
	if err := t.Write(w); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if !u.byRule {
		fmt.Fprintf(w, "a key that is not listed had at most %d requests and %d hits%s\n", unseen, unseenHits, show.If(u.Per != "", " in any "+u.Per))
		if unlisted > 0 {
			fmt.Fprintf(w, "all keys that are not listed had %d hits together\n", unlisted)
		}
	}
	u.writeNotes(w)
	return nil
}

// forSpreadsheet returns a table with a row for each key and rule. A row without a key has all keys together that have none, so the hits of all rows are those that the
// nodes have counted. The column missing names nodes whose counts are missing.
func (u *usageTable) forSpreadsheet() *show.Table {
	ofKeys := func(heading string) string { return show.If(!u.byRule, heading) }
	t := show.NewTable("from", ofKeys("key"), "policy", "rule", "allowed", "denied", "hits",
		ofKeys("error"), ofKeys("hits_error"), ofKeys("unseen"), ofKeys("unseen_hits"), ofKeys("would_deny"), ofKeys("since"), "missing")
	missing := strings.Join(append(slices.Sorted(maps.Keys(u.Failed)), u.Absent...), ", ")
	for _, p := range u.Periods {
		from := p.From.Format(time.RFC3339)
		for _, e := range p.Entries {
			since := show.If(e.Since > 0, time.UnixMilli(e.Since).UTC().Format(time.RFC3339))
			t.Row(from, e.Key, e.Policy, e.Rule.Rule, e.Allowed, e.Denied, e.Hits, e.Error, e.HitsError, p.Unseen, p.UnseenHits, e.WouldDeny, since, missing)
		}
		for _, r := range p.Unlisted {
			t.Row(from, "", r.Policy, r.Rule.Rule, r.Allowed, r.Denied, r.Hits, 0, 0, 0, 0, 0, "", missing)
		}
	}
	return t
}

// writeNotes says what is missing in the counts.
func (u *usageTable) writeNotes(w io.Writer) {
	if len(u.Absent) > 0 {
		fmt.Fprintf(w, "not counted: %s\n", some(u.Absent))
	}
	for _, name := range slices.Sorted(maps.Keys(u.Failed)) {
		fmt.Fprintf(w, "without what is on the disk of %s: %s\n", name, show.Plain(u.Failed[name]))
	}
	switch {
	case u.Begins == nil:
		fmt.Fprintln(w, "nothing was counted yet")
	case u.Begins.After(u.From):
		fmt.Fprintf(w, "the history begins at %s UTC\n", u.Begins.Format(show.MinuteLayout))
	}
	if len(u.InMemory) > 0 {
		fmt.Fprintf(w, "in memory alone, until the node stops: %s. With --data a node keeps its history\n", some(u.InMemory))
	}
}

// some names the first of many.
func some(names []string) string {
	const most = 10
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
	}
	return strings.Join(names, ", ")
}
