package operate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/transport"
)

const (
	// usageStall is how long a node may send nothing of a report.
	usageStall = time.Minute
	// tableRows is the default number of keys per period in the table.
	tableRows = 20
)

// usageFlags are the flags that the command reads itself. The others only go to the node.
type usageFlags struct {
	by, billing, timeZone             string
	columns                           []string
	rows                              uint
	denied, asCSV, strict, attributes bool
}

func newUsage() *cobra.Command {
	var o usageFlags
	cmd := &cobra.Command{
		Use:   "usage",
		Short: "Report usage per key over hours, days or months",
		Long: `Report how many requests of each key were allowed and denied across all nodes, and
how many hits the allowed requests cost. A key has one row for each rule that counts it. Times are
in UTC, or in --time-zone. A duration is rounded down to what is kept of that time. A date or a time
of day is taken exactly, or else the report covers a longer period and says so.`,
		Example: `  # Show the busiest keys of the last 24 hours
  stint usage

  # Show one customer's daily usage
  stint usage --since 30d --per day --key user=42

  # Show who was denied, or would be by a shadow rule, and since when
  stint usage --denied

  # Show totals per rule
  stint usage --since 7d --by rule

  # Export a month for billing, and fail if anything is missing
  stint usage --since 2027-02-01 --until 2027-03-01 --csv --strict > feb.csv

  # Export each customer's last billing period, with a column of their table
  stint usage --billing last --column subscription --csv --strict`,
		Args: cobra.NoArgs,
		RunE: o.run,
	}
	f := cmd.Flags()
	nodeapi.AdminFlags(cmd)
	f.String("since", "24h", "`TIME` Start the report at this time: a duration before now, such as 90m, 24h or 7d, "+
		"or a date, such as 2027-03-01 or 2027-03-01T12:00.")
	f.String("until", "", "`TIME` End the report at this time, in the same format as --since. (default: now)")
	f.StringVar(&o.timeZone, "time-zone", "", "`NAME` Read dates, and begin days and months, in this time zone, such as Asia/Kolkata. "+
		"(default: UTC; with --billing, that of the policy)")
	f.StringVar(&o.billing, "billing", "", "`last|current` Report each customer for their own billing period, instead of one time range.")
	f.String("time-zone-from", "", "`ATTRIBUTE` With --billing, take each customer's time zone from this attribute.")
	f.StringSliceVar(&o.columns, "column", nil, "`ATTRIBUTE` Add the value that this attribute, such as a column of a table, had for the "+
		"customer's requests to the CSV or JSON. Repeat the flag for several.")
	f.StringVar(&o.by, "by", "key", "`key|rule` Report each key, or the total of each rule.")
	f.String("per", "", "`minute|hour|day|month` Break the report down into periods of this length. (default: one total)")
	f.String("key", "", "`KEY` Report only this key, written as stint top shows it.")
	f.String("policy", "", "`NAME` Report only the rules of this policy.")
	f.String("rule", "", "`NAME` Report only this rule.")
	f.BoolVar(&o.denied, "denied", false,
		"Report only keys that were denied or that a shadow rule would have denied, the most denied first.")
	f.UintVar(&o.rows, "rows", 0, "`N` List this many keys per period. (default: 20 in the table; all with --csv, --json or --strict)")
	f.BoolVar(&o.asCSV, "csv", false, "Print the report as CSV.")
	f.BoolVar(&o.attributes, "attributes", false, "Add a column to the CSV for each attribute of the keys, with its plain value.")
	f.BoolVar(&o.strict, "strict", false, "Exit with status 1 if the report is incomplete, is not exact for every customer, "+
		"covers a longer period than you asked for, or is for an unknown rule. Warn if it has estimated hits.")
	nodeapi.JSONFlag(cmd, "")
	cmd.MarkFlagsMutuallyExclusive("csv", "json")
	cmd.MarkFlagsMutuallyExclusive("strict", "rows")
	cmd.MarkFlagsMutuallyExclusive("strict", "denied")
	for _, name := range []string{"since", "until", "per", "rows", "denied"} {
		cmd.MarkFlagsMutuallyExclusive("billing", name)
	}
	cli.AddCommands(cmd, "Commands", newUsageAccept())
	return cmd
}

func (o *usageFlags) query(cmd *cobra.Command) url.Values {
	q := url.Values{}
	for _, name := range []string{"since", "until", "by", "per", "key", "policy", "rule", "denied", "billing", "time-zone", "time-zone-from"} {
		if value := cmd.Flag(name).Value.String(); value != "" {
			q.Set(strings.ReplaceAll(name, "-", "_"), value)
		}
	}
	if q.Get("rule") == show.Rule("", transport.Inline) {
		q.Set("rule", transport.Inline)
	}
	if o.strict {
		q.Set("strict", "true")
	}
	if len(o.columns) > 0 {
		q.Set("columns", strings.Join(o.columns, ","))
	}
	switch {
	case o.billing != "":
		q.Del("since")
	case o.rows > 0:
		q.Set("rows", fmt.Sprint(o.rows))
	case !o.asCSV && !o.strict && !nodeapi.AsJSON():
		q.Set("rows", fmt.Sprint(tableRows))
	}
	return q
}

func (o *usageFlags) run(cmd *cobra.Command, _ []string) error {
	zone, err := bucket.ParseTimeZone(cmp.Or(o.timeZone, "UTC"))
	if err != nil {
		return fmt.Errorf("--time-zone: %w", err)
	}
	u := usageTable{usageReport: new(usageReport), usageFlags: o, byRule: o.by == "rule", zone: zone.Location(), estimated: map[string]int64{}}
	defer u.spool.close()
	if err := u.download("/v1/usage?"+o.query(cmd).Encode(), cmd.ErrOrStderr(), u.noteColumns); err != nil {
		return err
	}
	switch {
	case nodeapi.AsJSON():
		if o.strict {
			writeGaps(cmd.ErrOrStderr(), "incomplete", u.Gaps, true)
			u.writeBeginning(cmd.ErrOrStderr())
		}
		u.writeWarnings(cmd.ErrOrStderr())
		_, err = io.Copy(cmd.OutOrStdout(), u.spool.reader())
	case o.asCSV:
		u.writeNotes(cmd.ErrOrStderr())
		if u.dividedRows > 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "warning: the columns of %s have changed within the period. "+
				"The CSV has the last values, and --json has the hits of each\n", show.Plural(u.dividedRows, "row"))
		}
		err = u.writeCSV(cmd.OutOrStdout())
	default:
		err = u.write(cmd.OutOrStdout())
	}
	if err == nil && o.strict {
		u.writeEstimates(cmd.ErrOrStderr())
	}
	if err == nil && o.strict && !u.Complete {
		return exit.Failed.With(u.incompleteError())
	}
	if err == nil && o.strict && u.Inexact {
		return exit.Failed.With(errors.New("the report is not exactly the one that you asked for: see the warning"))
	}
	return err
}

// A usageTable formats a usage report.
type usageTable struct {
	*usageReport
	*usageFlags
	byRule bool
	zone   *time.Location
	// keyAttributes has the names of the attributes in keys, with --attributes.
	keyAttributes map[string]bool
	// estimated adds up the estimated hits of the rows, by the name of their rule.
	estimated map[string]int64
	// dividedRows counts the rows that have parts.
	dividedRows uint64
}

func (u *usageTable) minute(t time.Time) string { return t.In(u.zone).Format(show.MinuteLayout) }

func (u *usageTable) write(w io.Writer) error {
	fmt.Fprintf(w, "%s to %s %s, %s\n\n", u.minute(u.From), u.minute(u.To), u.zone, show.Plural(uint64(u.Nodes), "node"))
	isBilling := u.billing != ""
	t := show.NewTable(cmp.Or(strings.ToUpper(u.Per), show.If(isBilling, "FROM")), show.If(isBilling, "TO"),
		show.If(!u.byRule, "KEY"), "RULE", "ALLOWED", "DENIED", "HITS", show.If(len(u.estimated) > 0, "ESTIMATED"),
		show.If(!u.byRule, "ERROR"), show.If(u.denied, "WOULD DENY"), show.If(u.denied, "SINCE"))
	err := u.eachRow(func(period int, e *usageRow) error {
		errorBound := "0"
		if e.Error > 0 || e.HitsError > 0 {
			errorBound = fmt.Sprintf("+%d", e.Error) + show.If(e.HitsError != e.Error, fmt.Sprintf(", +%d hits", e.HitsError))
		}
		p := &u.Periods[period]
		t.Row(u.minute(p.From), u.minute(p.To), e.Key, show.Rule(e.Policy, e.Rule.Rule), e.Allowed, e.Denied, e.Hits, e.Estimated,
			errorBound, e.WouldDeny, show.Since(e.Since))
		return nil
	})
	if err != nil {
		return err
	}
	// Keys without a row are summarized: the most that any one of them had, and their total.
	var maxUnlistedRequests, maxUnlistedHits, totalUnlistedHits int64
	for i := range u.Periods {
		p := &u.Periods[i]
		maxUnlistedRequests, maxUnlistedHits = max(maxUnlistedRequests, p.Unseen), max(maxUnlistedHits, p.UnseenHits)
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
	writeGaps(w, "incomplete", u.Gaps, true)
	writeGaps(w, "accepted", u.Accepted, false)
	u.writeWarnings(w)
	for _, name := range slices.Sorted(maps.Keys(u.Failed)) {
		fmt.Fprintf(w, "the history on the disk of %s is not included: %s\n", name, show.Plain(u.Failed[name]))
	}
	if len(u.LoginRules) > 0 {
		fmt.Fprintf(w, "rules not included, because they count login attempts: %s. To report one, name it with --rule\n",
			show.Plain(strings.Join(u.LoginRules, ", ")))
	}
	u.writeBeginning(w)
	if len(u.InMemory) > 0 {
		fmt.Fprintf(w, "history is not persisted on %s, and is lost if all nodes stop. Set --data to a directory to keep it\n", abbreviate(u.InMemory))
	}
}

// writeBeginning names a history that begins within the report. For a stored one that is no gap, because a cluster
// that has lost all its disks looks like a new one in its first month.
func (u *usageTable) writeBeginning(w io.Writer) {
	switch {
	case u.Begins == nil:
		fmt.Fprintln(w, "no usage has been recorded yet")
	case u.Begins.After(u.From):
		fmt.Fprintf(w, "the history begins at %s %s%s\n", u.minute(*u.Begins), u.zone,
			show.If(u.strict, ". If the cluster had requests before that, their usage is lost"))
	}
}

func (u *usageTable) writeWarnings(w io.Writer) {
	for _, warning := range u.Warnings {
		fmt.Fprintf(w, "warning: %s\n", show.Plain(warning))
	}
}

// writeEstimates keeps an estimate from being billed unnoticed. It is no gap, because nothing better exists,
// as when a client cancels its stream.
func (u *usageTable) writeEstimates(w io.Writer) {
	var amounts []string
	for _, rule := range slices.Sorted(maps.Keys(u.estimated)) {
		if hits := u.estimated[rule]; hits > 0 {
			amounts = append(amounts, fmt.Sprintf("%d under %s", hits, rule))
		}
	}
	if len(amounts) > 0 {
		fmt.Fprintf(w, "warning: some hits are estimates, because their cost was not reported or had no price: %s. "+
			"Each row has them as estimated_hits, and --json has the causes\n", show.Plain(abbreviate(amounts)))
	}
}

func writeGaps(w io.Writer, state string, gaps []adminapi.HistoryGap, canAccept bool) {
	const maxGaps = 20
	for _, gap := range gaps[:min(len(gaps), maxGaps)] {
		fmt.Fprintf(w, "%s: %s: %s\n", state, describeGap(gap), show.Plain(gap.Reason))
		if gap.Size != nil {
			fmt.Fprintf(w, "  %s\n", show.Plain(describeSize(&gap)))
		}
		if canAccept && gap.MayClose {
			fmt.Fprintf(w, "  first run the report again when %s responds: accepting the gap bills without its usage\n", show.Plain(gap.Node))
		}
		if canAccept && gap.ID != "" {
			fmt.Fprintf(w, "  to accept it: stint usage accept %s\n", show.Plain(gap.ID))
		}
	}
	if more := len(gaps) - maxGaps; more > 0 {
		fmt.Fprintf(w, "%s: %d more gaps; --json lists all\n", state, more)
	}
}

func describeSize(gap *adminapi.HistoryGap) string {
	size := gap.Size
	requests := show.Plural(uint64(max(size.Requests, 0)), "request")
	rules := cmp.Or(abbreviate(size.Rules), "any rule"+show.If(gap.Policy != "", " of "+gap.Policy))
	switch {
	case gap.Node == "" && size.IsEstimate && size.Hits == 0:
		return fmt.Sprintf("at the node's highest rate, %s under %s", requests, rules)
	case gap.Node == "" && size.IsEstimate:
		return fmt.Sprintf("%s, estimated at %d hits, under %s", requests, size.Hits, rules)
	case gap.Node == "" && size.Hits == 0:
		return fmt.Sprintf("at most %s under %s", requests, rules)
	}
	bound := "at most"
	if size.IsEstimate {
		bound = "at the node's highest rate,"
	}
	return fmt.Sprintf("%s %d requests and %d hits under %s%s", bound, size.Requests, size.Hits, rules,
		show.If(gap.Node != "", "; other rules may lack usage too"))
}

// abbreviate joins the first few names, and counts the rest.
func abbreviate(names []string) string {
	const maxNames = 10
	if len(names) > maxNames {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	}
	return strings.Join(names, ", ")
}

// incompleteError names the first gap, because a job's output may have gone to a file.
func (u *usageTable) incompleteError() error {
	if len(u.Gaps) == 0 {
		return errors.New("the report is incomplete, or comes from a node whose release cannot tell")
	}
	return fmt.Errorf("the report is incomplete: its first gap is %s: %s", show.Plain(u.Gaps[0].ID), show.Plain(u.Gaps[0].Reason))
}
