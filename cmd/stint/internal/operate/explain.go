package operate

import (
	"cmp"
	"fmt"
	"io"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/ask"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin"
)

func newExplain() *cobra.Command {
	var limits []string
	cmd := &cobra.Command{
		Use:   "explain KEY",
		Short: "Say why a customer is denied, or is not",
		Long: `Shows what a key has spent of each limit, how its next request would be answered, and what operators have said of it. It spends nothing.
Name the customer as you know it: ip=203.0.113.9, or user=42,ip=203.0.113.9 if rules count by both.`,
		Example: `  stint explain ip=203.0.113.9
  stint explain account:42 --limit 100/1m      # with a limit of the requests`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return ask.Print(ask.ShortWait, "/v1/explain?"+url.Values{"key": args, "limit": limits}.Encode(), cmd.OutOrStdout(), writeExplanation)
		},
	}
	ask.AdminFlags(cmd)
	ask.JSONFlag(cmd, "")
	cmd.Flags().StringArrayVar(&limits, "limit", nil, "a `LIMIT` that comes with the requests, such as 100/1m; repeatable")
	return cmd
}

// next says how a request under a limit would be answered now.
func next(l *node.LimitState) string {
	text, wait := "allowed", (time.Duration(l.RetryMS) * time.Millisecond).Round(time.Second/10)
	switch {
	case l.Via == "unavailable":
		return "no node can decide: failure_mode answers"
	case l.LockedOut:
		text = fmt.Sprint("locked out for ", wait)
	case !l.Allowed && l.RetryMS > 0:
		text = fmt.Sprint("denied for ", wait)
	case !l.Allowed:
		text = "denied"
	}
	return text + show.If(l.Shadow, " (shadow: it never denies)") +
		show.If(l.CountsOnly, " (its node runs an older release, and only counts requests, in days of UTC)")
}

func writeExplanation(e *admin.Explanation, w io.Writer) error {
	blocked := false
	for _, o := range e.Operators {
		what := "has " + strings.Join(o.Limits, ", ")
		if o.Kind == "block" {
			what, blocked = "is blocked", true
		}
		rules := strings.Trim(o.Policy+"/"+o.Rule, "/")
		what += show.If(rules != "", " for "+rules)
		what += show.If(o.Expires > 0, " until "+show.Moment(o.Expires))
		what += show.If(o.Author != "", ", by "+o.Author)
		what += show.If(o.Reason != "", ": "+o.Reason)
		fmt.Fprintln(w, show.Plain(o.Key+" "+what))
	}
	if len(e.Limits) == 0 {
		if !blocked {
			fmt.Fprintf(w, "%s has spent nothing that a policy counts. For limits that come with the requests, add --limit\n", show.Plain(e.Key))
		}
		return nil
	}
	t := show.NewTable("KEY", "RULE", "LIMIT", "SPENT", "LEFT", "NEXT REQUEST")
	for _, l := range e.Limits {
		spent, left := fmt.Sprint(l.Spent), fmt.Sprint(l.Remaining)
		if l.Limit == "unlimited" {
			spent, left = "-", "-"
		}
		t.Row(cmp.Or(l.Key, e.Key), ruleName(l.Policy, l.Rule), l.Limit, spent, left, next(&l))
	}
	if err := t.Write(w); err != nil {
		return err
	}
	if e.Holder != "" {
		fmt.Fprintf(w, "%s decides for %s\n", show.Plain(e.Holder), show.Plain(e.Key))
	}
	return nil
}

// ruleName returns the name of a rule, with that of its policy before it if it has one.
func ruleName(policy, rule string) string { return strings.TrimPrefix(policy+"/"+rule, "/") }
