package operate

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy/describe"
)

func newExplain() *cobra.Command {
	var limits []string
	var isDirect bool
	cmd := &cobra.Command{
		Use:   "explain KEY",
		Short: "Show why a key is allowed or denied",
		Long: `Show a caller's denials in the last 24 hours, whichever key denied them. Then
show how much of each limit it has spent, whether its next request would be
allowed, why its rules apply, and its overrides and blocks. No hits are counted.

Write KEY as a plain value, or as attribute=value. If rules count by several attributes, separate
them with commas: user=42,ip=203.0.113.9.`,
		Example: `  stint explain ip=203.0.113.9

  # Explain a limit that clients send with their checks
  stint explain account:42 --limit 100/1m`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := url.Values{"key": args, "limit": limits}
			if isDirect {
				query.Set("direct", "true")
			}
			return nodeapi.Print(nodeapi.ShortWait, "/v1/explain?"+query.Encode(), cmd.OutOrStdout(), writeExplanation)
		},
	}
	nodeapi.AdminFlags(cmd)
	nodeapi.JSONFlag(cmd, "")
	cmd.Flags().StringArrayVar(&limits, "limit", nil,
		"`LIMIT` Include a limit that is sent with checks instead of defined in a policy, such as 100/1m. Repeatable.")
	cmd.Flags().BoolVar(&isDirect, "direct", false, "Take KEY for the whole key of direct checks, if it could also mean other callers.")
	return cmd
}

// nextDecision describes the decision that the next request would get under a limit.
func nextDecision(l *node.LimitState) string {
	text, wait := "allowed", describe.Wait(time.Duration(l.RetryMS)*time.Millisecond)
	switch {
	case l.Via == "unavailable":
		return "no node can decide: failure_mode applies"
	case l.LockedOut:
		text = fmt.Sprint("locked out for ", wait)
	case l.Paused:
		text = fmt.Sprint("denied for ", wait, " (paused)")
	case !l.Allowed && l.RetryMS > 0:
		text = fmt.Sprint("denied for ", wait)
	case !l.Allowed:
		text = "denied"
	case l.DependsOn != "":
		text = fmt.Sprintf("depends on %s: add it to KEY, as in KEY,%[1]s=100", show.Plain(l.DependsOn))
	}
	if l.CutBack {
		text += fmt.Sprintf(" (above its fair share of %d)", l.Share)
	} else if l.Share > 0 {
		text += fmt.Sprintf(" (its fair share is %d)", l.Share)
	}
	isSent := l.Policy == "" || l.Policy == codekey.Policy
	if l.Conditional && isSent {
		text += " (if its checks send this limit)"
	}
	return text + show.If(l.Per != "", " (counts messages)") +
		show.If(l.CountsDenied, " (SPENT includes denied requests)") +
		show.If(l.Cost > 1, fmt.Sprintf(" (costs %d)", l.Cost)) +
		show.If(l.NewValue, " (for a new value; counted values pass)") +
		show.If(l.Conditional && !l.Allowed && !isSent, " (if the rule's condition holds)") +
		show.If(l.Shadow, " (shadow rule: not enforced)")
}

// describeRecord returns a sentence about an override, a block or shadow mode.
// writeLayers prints what applies now, and then what applies once a higher layer has ended.
func writeLayers(w io.Writer, r *adminapi.Record) {
	for i, layer := range r.Layers() {
		now, afterward := *layer, *layer
		now.Limits = slices.DeleteFunc(slices.Clone(layer.Limits), func(text string) bool { return slices.Contains(layer.Afterward, text) })
		afterward.Limits = layer.Afterward
		isHidden := i > 0 && len(now.Limits) == 0
		if !isHidden {
			fmt.Fprintln(w, describeRecord(&now))
		}
		if isHidden || len(afterward.Limits) > 0 {
			fmt.Fprintln(w, "afterward,", describeRecord(&afterward))
		}
	}
}

func describeRecord(r *adminapi.Record) string {
	text := r.Key + " has " + strings.Join(r.Limits, ", ") + describeExtent(r)
	switch r.Kind {
	case "block":
		text = r.Key + " is blocked"
	case "shadow":
		text = "shadow mode is on"
	}
	switch {
	case r.Policy == adminapi.DirectPolicy:
		text += " for direct checks"
	case r.Rule != "":
		text += " for " + show.Rule(r.Policy, r.Rule)
	case r.Policy != "":
		text += " for " + r.Policy
	}
	text += show.If(r.Expires > 0, " until "+show.Timestamp(r.Expires))
	text += show.If(r.Author != "", ", by "+r.Author)
	text += show.If(r.Reason != "", ": "+r.Reason)
	return show.Plain(text)
}

func writeExplanation(e *adminapi.Explanation, w io.Writer) error {
	if err := writeDenials(e, w); err != nil {
		return err
	}
	if e.Row != "" {
		fmt.Fprintln(w, show.Plain(e.Caller+" is listed in "+e.Row))
	}
	if e.PausedMS > 0 {
		left := describe.Wait(time.Duration(e.PausedMS) * time.Millisecond)
		fmt.Fprintf(w, "%s is paused for %v: a check with pause_ms has paused it, and stint reset ends that\n", show.Plain(e.PausedKey), left)
	}
	blocked := false
	for _, r := range e.Operators {
		blocked = blocked || r.Kind == "block"
		writeLayers(w, &r)
		if r.Unmatched != "" {
			fmt.Fprintln(w, show.Plain(nodeapi.DescribeUnmatched(r)))
		}
	}
	for _, r := range e.PartlyBlocked {
		fmt.Fprintln(w, "some of its requests are denied:", describeRecord(&r))
	}
	for _, r := range e.Reasons {
		verdict := "does not apply"
		if r.Conditional {
			verdict = "may apply"
		} else if r.Applies {
			verdict = "applies"
		}
		fmt.Fprintln(w, show.Plain(fmt.Sprintf("rule %s %s: %s", show.Rule(r.Policy, r.Rule), verdict, r.Because)))
	}
	nodeapi.WriteNotes(w, e.Hint, nil)
	for _, r := range e.Narrower {
		fmt.Fprintf(w, "rule %s may deny it, and is not shown because it counts by %s: explain %s,%s=VALUE\n",
			show.Rule(r.Policy, r.Rule), r.Key, show.Plain(e.Caller), strings.Join(r.Needs, "=VALUE,"))
	}
	if len(e.Limits) == 0 {
		if !blocked && e.PausedMS == 0 && len(e.Narrower) == 0 {
			fmt.Fprintf(w, "%s has no usage under any policy. For a limit that is sent with checks, add --limit\n", show.Plain(e.Key))
		}
		return writeCutBack(e.CutBack, w)
	}
	t := show.NewTable("KEY", "RULE", "LIMIT", "SPENT", "REMAINING", "NEXT REQUEST")
	for _, l := range e.Limits {
		spent, left := fmt.Sprint(l.Spent), fmt.Sprint(l.Remaining)
		if l.Limit == "unlimited" {
			spent, left = "-", "-"
		}
		limit := l.Limit
		if l.DependsOn != "" {
			limit, left = "at most "+limit, "at most "+left
		}
		t.Row(cmp.Or(l.Key, e.Key), show.Rule(l.Policy, l.Rule), limit, spent, left, nextDecision(&l))
	}
	if err := t.Write(w); err != nil {
		return err
	}
	if e.Holder != "" {
		fmt.Fprintf(w, "%s is the holder of %s\n", show.Plain(e.Holder), show.Plain(e.Key))
	}
	return writeCutBack(e.CutBack, w)
}

// maxCutBackRows bounds the table of tenants. The JSON output has all of them.
const maxCutBackRows = 20

func writeCutBack(tenants []node.CutBackTenant, w io.Writer) error {
	if len(tenants) == 0 {
		return nil
	}
	fmt.Fprintln(w, "\nTenants above their fair share in the last minute:")
	t := show.NewTable("TENANT", "KEY", "RULE", "LIMIT", "WEIGHT", "SHARE", "DENIED")
	for _, c := range tenants[:min(len(tenants), maxCutBackRows)] {
		denied := fmt.Sprint(c.Denied) + show.If(c.Shadow, " (shadow rule: not enforced)")
		t.Row(c.Tenant, c.Key, show.Rule(c.Policy, c.Rule), c.Limit, fmt.Sprint(c.Weight), fmt.Sprint(c.Share), denied)
	}
	if err := t.Write(w); err != nil {
		return err
	}
	if more := len(tenants) - maxCutBackRows; more > 0 {
		fmt.Fprintf(w, "and %d more; --json lists all\n", more)
	}
	return nil
}
