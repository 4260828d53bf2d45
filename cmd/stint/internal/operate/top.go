package operate

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/stint-limiter/stint/cmd/stint/internal/ask"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin"
)

// topEvery is how often the live table is drawn anew.
const topEvery = 2 * time.Second

func newTop() *cobra.Command {
	var by, policy, rule string
	var rows int
	var once bool
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show who asks most, and who is denied most",
		Long: `Shows the busiest keys of the last minute, over all nodes. On a terminal the table is drawn anew until you press Ctrl-C.
A key that several rules count has a line for each of them. The first line adds up the rules, so a request that two rules allow counts twice.`,
		Example: `  stint top
  stint top --by denied --once
  stint top --by near --rule search`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			order, ok := topOrders[by]
			if !ok {
				return fmt.Errorf("--by %q: want asked, denied or near", by)
			}
			if rows < 1 {
				return fmt.Errorf("--rows %d: want 1 and more", rows)
			}
			w := cmd.OutOrStdout()
			draw := func() error {
				var page bytes.Buffer // written at once, so that the live table does not flicker
				err := ask.Print(ask.ShortWait, "/v1/top", &page, func(u *admin.Usage, w io.Writer) error {
					u.Entries = slices.DeleteFunc(u.Entries, func(e admin.Entry) bool {
						return policy != "" && policy != e.Policy || rule != "" && rule != e.Rule.Rule
					})
					slices.SortStableFunc(u.Entries, order)
					return writeTop(u, w, rows)
				})
				if err == nil {
					_, err = page.WriteTo(w)
				}
				return err
			}
			if ask.AsJSON() || once || !term.IsTerminal(int(os.Stdout.Fd())) {
				return draw()
			}
			return live(w, draw)
		},
	}
	f := cmd.Flags()
	ask.AdminFlags(cmd)
	ask.JSONFlag(cmd, ", once")
	f.StringVar(&by, "by", "asked", "`asked|denied|near`: the most requests first, the most denied, or the least that is left of the limit")
	f.StringVar(&policy, "policy", "", "only keys of this policy's rules, by its `NAME`")
	f.StringVar(&rule, "rule", "", "only keys of this rule, by its `NAME`")
	f.IntVar(&rows, "rows", 20, "how many `ROWS` to show")
	f.BoolVar(&once, "once", false, "show the table once")
	return cmd
}

// live draws again and again, from the screen's first line on, until a signal comes.
func live(w io.Writer, draw func() error) error {
	end := make(chan os.Signal, 1)
	signal.Notify(end, syscall.SIGINT, syscall.SIGTERM)
	defer signal.Stop(end)
	tick := time.NewTicker(topEvery)
	defer tick.Stop()
	for {
		fmt.Fprint(w, "\x1b[H\x1b[2J")
		if err := draw(); err != nil {
			return err
		}
		select {
		case <-end:
			return nil
		case <-tick.C:
		}
	}
}

var topOrders = map[string]func(a, b admin.Entry) int{
	"asked": func(a, b admin.Entry) int { return cmp.Compare(b.Requests(), a.Requests()) },
	"denied": func(a, b admin.Entry) int {
		return cmp.Or(cmp.Compare(b.Denied, a.Denied), cmp.Compare(b.WouldDeny, a.WouldDeny))
	},
	"near": func(a, b admin.Entry) int { return cmp.Compare(left(&a), left(&b)) },
}

// left is the part of the limit that is left; 2 if it is not known.
func left(e *admin.Entry) float64 {
	if e.Limit == 0 {
		return 2
	}
	return float64(e.Remaining) / float64(e.Limit)
}

func writeTop(u *admin.Usage, w io.Writer, rows int) error {
	seconds := max(u.Seconds, 1)
	rate := func(n int64) string {
		r := float64(n) / seconds
		if r < 100 {
			return fmt.Sprintf("%.1f", r)
		}
		return fmt.Sprintf("%.0f", r)
	}
	fmt.Fprintf(w, "last %.0f s, %s, all rules added up: %s allowed and %s denied a second\n\n",
		seconds, show.Several(uint64(u.Nodes), "node"), rate(u.Allowed), rate(u.Denied))
	t := show.NewTable("KEY", "RULE", "ASKED/S", "DENIED/S", "LEFT", "SINCE")
	for _, e := range u.Entries[:min(len(u.Entries), rows)] {
		left := "?"
		switch {
		case e.Blocked:
			left = "blocked"
		case e.WouldDeny > 0:
			left = "shadow: would deny " + rate(e.WouldDeny) + "/s"
		case e.Limit > 0:
			left = fmt.Sprintf("%d of %d", e.Remaining, e.Limit)
		}
		t.Row(e.Key, ruleName(e.Policy, e.Rule.Rule), rate(e.Requests()), rate(e.Denied), left, show.Since(e.Since))
	}
	if err := t.Write(w); err != nil {
		return err
	}
	if len(u.Missing) > 0 {
		fmt.Fprintf(w, "\nnot counted, because they did not answer or run an older release: %s\n", strings.Join(u.Missing, ", "))
	}
	return nil
}
