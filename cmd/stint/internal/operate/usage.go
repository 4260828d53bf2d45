package operate

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin"
)

const (
	// usageTimeout is how long all nodes may take to read their history.
	usageTimeout = 30 * time.Second
	// tableRows is the default number of keys per period in the table.
	tableRows = 20
)

func newUsage() *cobra.Command {
	var by string
	var rows uint
	var denied, asCSV, strict, attributes bool
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Report usage per key over hours, days or months",
		Long: `Report how many requests of each key were allowed and denied across all nodes, and
how many hits the allowed requests cost. A key has one row for each rule that counts it. All times
are UTC.`,
		Example: `  # Show the busiest keys of the last 24 hours
  stint usage

  # Show one customer's daily usage
  stint usage --since 30d --per day --key user=42

  # Show who was denied, or would be by a shadow rule, and since when
  stint usage --denied

  # Show totals per rule
  stint usage --since 7d --by rule

  # Export a month for billing, and fail if anything is missing
  stint usage --since 2027-02-01 --until 2027-03-01 --csv --strict > feb.csv`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if rows == 0 && !asCSV && !strict && !nodeapi.AsJSON() {
				rows = tableRows
			}
			q := url.Values{}
			for _, name := range []string{"since", "until", "by", "per", "key", "policy", "rule", "denied"} {
				q.Set(name, cmd.Flag(name).Value.String())
			}
			if rows > 0 {
				q.Set("rows", fmt.Sprint(rows))
			}
			u := usageTable{History: new(admin.History), byRule: by == "rule", denied: denied, attributes: attributes}
			text, err := nodeapi.JSON(usageTimeout, http.MethodGet, "/v1/usage?"+q.Encode(), nil, u.History)
			switch {
			case err != nil:
			case nodeapi.AsJSON():
				err = nodeapi.PrintJSON(cmd.OutOrStdout(), text)
			case asCSV:
				u.writeNotes(cmd.ErrOrStderr())
				err = u.csvTable().WriteCSV(cmd.OutOrStdout())
			default:
				err = u.write(cmd.OutOrStdout())
			}
			if err == nil && strict && !u.Complete {
				return exit.Failed.With(errors.New("the report is incomplete, or comes from a node whose release cannot tell"))
			}
			return err
		},
	}
	f := cmd.Flags()
	nodeapi.AdminFlags(cmd)
	f.String("since", "24h", "`TIME` Start the report at this time: a duration before now, such as 90m, 24h or 7d, "+
		"or a date, such as 2027-03-01 or 2027-03-01T12:00.")
	f.String("until", "", "`TIME` End the report at this time, in the same format as --since. (default: now)")
	f.StringVar(&by, "by", "key", "`key|rule` Report each key, or the total of each rule.")
	f.String("per", "", "`minute|hour|day|month` Break the report down into periods of this length. (default: one total)")
	f.String("key", "", "`KEY` Report only this key, written as stint top shows it.")
	f.String("policy", "", "`NAME` Report only the rules of this policy.")
	f.String("rule", "", "`NAME` Report only this rule.")
	f.BoolVar(&denied, "denied", false,
		"Report only keys that were denied or that a shadow rule would have denied, the most denied first.")
	f.UintVar(&rows, "rows", 0, "`N` List this many keys per period. (default: 20 in the table; all with --csv, --json or --strict)")
	f.BoolVar(&asCSV, "csv", false, "Print the report as CSV.")
	f.BoolVar(&attributes, "attributes", false, "Add a column to the CSV for each attribute of the keys, with its plain value.")
	f.BoolVar(&strict, "strict", false, "Exit with status 1 if the report is incomplete or not exact for every customer.")
	nodeapi.JSONFlag(cmd, "")
	cmd.MarkFlagsMutuallyExclusive("csv", "json")
	cmd.MarkFlagsMutuallyExclusive("strict", "rows")
	cmd.MarkFlagsMutuallyExclusive("strict", "denied")
	return cmd
}

// A usageTable formats a usage report.
type usageTable struct {
	*admin.History
	byRule, denied, attributes bool
}

func (u *usageTable) write(w io.Writer) error {
	fmt.Fprintf(w, "%s to %s UTC, %s\n\n",
		u.From.Format(show.MinuteLayout), u.To.Format(show.MinuteLayout), show.Plural(uint64(u.Nodes), "node"))
	t := show.NewTable(strings.ToUpper(u.Per), show.If(!u.byRule, "KEY"), "RULE", "ALLOWED", "DENIED", "HITS",
		show.If(!u.byRule, "ERROR"),
		show.If(u.denied, "WOULD DENY"), show.If(u.denied, "SINCE"))
	// Keys without a row are summarized: the most that any one of them had, and their total.
	var maxUnlistedRequests, maxUnlistedHits, totalUnlistedHits int64
	for i := range u.Periods {
		p := &u.Periods[i]
		maxUnlistedRequests, maxUnlistedHits = max(maxUnlistedRequests, p.Unseen), max(maxUnlistedHits, p.UnseenHits)
		for _, e := range p.Entries {
			errorBound := "0"
			if e.Error > 0 || e.HitsError > 0 {
				errorBound = fmt.Sprintf("+%d", e.Error) + show.If(e.HitsError != e.Error, fmt.Sprintf(", +%d hits", e.HitsError))
			}
			t.Row(p.From.Format(show.MinuteLayout), e.Key, ruleName(e.Policy, e.Rule.Rule), e.Allowed, e.Denied, e.Hits,
				errorBound, e.WouldDeny, show.Since(e.Since))
		}
		for _, r := range p.Unlisted {
			totalUnlistedHits += r.Hits
		}
	}
	if err := t.Write(w); err != nil {
		return err
	}
	fmt.Fprintln(w)
	if !u.byRule {
		fmt.Fprintf(w, "each unlisted key had at most %d requests and %d hits%s\n",
			maxUnlistedRequests, maxUnlistedHits, show.If(u.Per != "", " in any "+u.Per))
		if totalUnlistedHits > 0 {
			fmt.Fprintf(w, "unlisted keys had %d hits in total\n", totalUnlistedHits)
		}
	}
	u.writeNotes(w)
	return nil
}

// writeNotes reports what the counts are missing.
func (u *usageTable) writeNotes(w io.Writer) {
	if len(u.Absent) > 0 {
		fmt.Fprintf(w, "nodes not included: %s\n", abbreviate(u.Absent))
	}
	const maxGaps = 20
	for _, gap := range u.Gaps[:min(len(u.Gaps), maxGaps)] {
		fmt.Fprintf(w, "incomplete: %s: %s\n", describeGap(gap), show.Plain(gap.Reason))
	}
	if more := len(u.Gaps) - maxGaps; more > 0 {
		fmt.Fprintf(w, "incomplete: %d more gaps; --json lists all\n", more)
	}
	for _, name := range slices.Sorted(maps.Keys(u.Failed)) {
		fmt.Fprintf(w, "the history on the disk of %s is not included: %s\n", name, show.Plain(u.Failed[name]))
	}
	switch {
	case u.Begins == nil:
		fmt.Fprintln(w, "no usage has been recorded yet")
	case u.Begins.After(u.From):
		fmt.Fprintf(w, "the history begins at %s UTC\n", u.Begins.Format(show.MinuteLayout))
	}
	if len(u.InMemory) > 0 {
		fmt.Fprintf(w, "history is not persisted on %s, and is lost if all nodes stop. Set --data to keep it\n", abbreviate(u.InMemory))
	}
}

// abbreviate joins the first few names, and counts the rest.
func abbreviate(names []string) string {
	const maxNames = 10
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}
