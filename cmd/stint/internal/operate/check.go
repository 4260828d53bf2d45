package operate

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/ask"
	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/wire"
)

func newCheck() *cobra.Command {
	var addr string
	var hits int64
	var timeout time.Duration
	var check wire.Check
	cmd := &cobra.Command{
		Use:   "check KEY LIMIT...",
		Short: "Ask a node whether a key may be hit now",
		Long: `Asks any node of the cluster, and spends the hits if it is allowed.

Exit status: 0 allowed, 1 denied, 2 wrong use, 3 the node could not be asked.`,
		Example: `  stint check account:42 100/1m 1000/1h
  stint check account:42 100/1m --hits 0     # only look
  stint check account:42 100000/1m --id job-7 --reserve --hits 300
  stint check account:42 100000/1m --id job-7 --settle --hits 812`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if check.Key, check.Limits = args[0], args[1:]; cmd.Flags().Changed("hits") {
				check.Hits = &hits
			}
			question := wire.Request{Checks: []wire.Check{check}, Timeout: timeout.Milliseconds()}
			ask.At(cli.WithPort(addr, server.DefaultPort))
			var answer wire.Answer
			text, err := ask.JSON(timeout+time.Second, http.MethodPost, wire.Path, question, &answer)
			switch {
			case err != nil:
				return err
			case len(answer.Decisions) != 1:
				return ask.Unavailable("the node's answer cannot be read: %.200q", text)
			case ask.AsJSON():
				err = ask.PrintJSON(cmd.OutOrStdout(), text)
			default:
				printDecision(cmd.OutOrStdout(), &answer.Decisions[0])
			}
			if err == nil && !answer.Decisions[0].Allowed {
				err = exit.Denied.With(nil)
			}
			return err
		},
	}
	cmd.Flags().StringVar(&addr, "addr", "127.0.0.1:7070", "`HOST:PORT` of any node's checks")
	ask.Flags(cmd)
	cmd.Flags().Int64Var(&hits, "hits", 1, "how many hits; 0 only looks, negative gives back")
	jobFlags(cmd, &check)
	cmd.Flags().DurationVar(&timeout, "timeout", time.Second, "how long to wait for the answer, 1ms to 10s")
	ask.JSONFlag(cmd, "")
	return cmd
}

// printDecision prints a decision for a person.
func printDecision(w io.Writer, d *wire.Decision) {
	word := "denied "
	if d.Allowed {
		word = "allowed"
	}
	switch {
	case d.By == "":
		fmt.Fprintf(w, "%s  no limit decided (%s)\n", word, d.Via)
	case d.Never && strings.Contains(d.By, " concurrent "):
		fmt.Fprintf(w, "%s  %s  never: the place has ended; reserve another\n", word, d.By)
	case d.Never:
		fmt.Fprintf(w, "%s  %s  never: more hits than the limit has\n", word, d.By)
	case d.Allowed:
		fmt.Fprintf(w, "%s  %s  %d of %d remaining, more in %s  via %s\n", word, d.By, d.Remaining, d.Limit, millis(d.ResetMS), d.Via)
	default:
		fmt.Fprintf(w, "%s  %s  %d of %d remaining, retry in %s  via %s\n", word, d.By, d.Remaining, d.Limit, millis(d.RetryMS), d.Via)
	}
	fmt.Fprint(w, jobText(d))
}

// jobFlags adds flags that say which work a check is for, and what it does with its hits.
func jobFlags(cmd *cobra.Command, check *wire.Check) {
	f := cmd.Flags()
	f.StringVar(&check.ID, "id", "", "the id of your work: checks with the same id count once")
	f.BoolVar(&check.Charge, "charge", false, "spend the hits whatever the limits say")
	f.BoolVar(&check.Reserve, "reserve", false, "the hits are an estimate; takes a place under a limit on what runs at once")
	f.BoolVar(&check.Settle, "settle", false, "the hits are the true cost of what was reserved; gives the place back")
	f.BoolVar(&check.Renew, "renew", false, "keep the place for longer")
	cmd.MarkFlagsMutuallyExclusive("charge", "reserve", "settle", "renew")
}

// jobText says what an answer tells of the work, or "".
func jobText(d *wire.Decision) string {
	switch {
	case d.Repeat && !d.Allowed:
		return "         this id has ended: a new job needs a new one\n"
	case d.Repeat && d.Settled != nil && *d.Settled:
		return "         this id is settled already: nothing was spent\n"
	case d.Repeat:
		return "         this id was counted before: nothing was spent\n"
	case d.Settled != nil && !*d.Settled:
		return "         nothing was reserved for this id\n"
	}
	return ""
}

func millis(ms int64) string { return (time.Duration(ms) * time.Millisecond).String() }
