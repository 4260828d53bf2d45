package operate

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/ask"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin"
)

// How often --wait asks. For --settled all nodes are asked.
const (
	healthPoll  = 200 * time.Millisecond
	settledPoll = time.Second
)

func newHealth() *cobra.Command {
	var live, settled bool
	var wait time.Duration
	cmd := &cobra.Command{
		Use:   "health",
		Short: "Say whether a node is ready: for containers and deploy scripts",
		Long: `Asks a node whether load balancers may send callers to it, and prints the reasons if they may not. It warns if a node is ready, but
has met no member that it is to join, or has a certificate that has ended.

With --settled it asks whether any node may be taken away by force. It may if each count is on two nodes: then a crash costs
no more than the last moments. A node that stops in order hands its counts over, and needs no --settled.

Exit status: 0 ready, 1 not ready or not there, 2 wrong use.`,
		Example: `  stint health
  stint health --live                                      # only whether the process answers
  systemctl restart stint && stint health --wait 1m  # then the next node
  stint health --settled --wait 1m                         # before you take a node away by force`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if wait < 0 {
				return fmt.Errorf("--wait %v: want 0 or more", wait)
			}
			word, page, poll := "ready", "/readyz?verbose", healthPoll
			if live {
				word, page = "live", "/livez"
			}
			var warnings []string
			once := func(timeout time.Duration) (err error) {
				warnings, err = askHealth(page, timeout)
				return err
			}
			if settled {
				word, poll, once = "settled", settledPoll, askSettled
			}
			if err := waitForHealth(once, wait, poll, os.Stderr); err != nil {
				return exit.Failed.With(fmt.Errorf("not %s: %w", word, err))
			}
			fmt.Fprintln(cmd.OutOrStdout(), word)
			for _, text := range warnings {
				fmt.Fprintln(cmd.ErrOrStderr(), "warning:", text)
			}
			return nil
		},
	}
	ask.AdminFlags(cmd)
	cmd.Flags().BoolVar(&live, "live", false, "ask only whether the process answers, ready or not")
	cmd.Flags().BoolVar(&settled, "settled", false, "ask whether any node may be taken away by force")
	cmd.Flags().DurationVar(&wait, "wait", 0, "keep asking for so long until the node is ready")
	cmd.MarkFlagsMutuallyExclusive("live", "settled")
	return cmd
}

// waitForHealth asks until there is no error or the time is over, at least once. It returns the last reason, and writes each new one while it waits.
func waitForHealth(once func(timeout time.Duration) error, wait, poll time.Duration, progress io.Writer) error {
	deadline := time.Now().Add(wait)
	shown := ""
	for {
		err := once(max(time.Until(deadline), time.Second))
		if err == nil || time.Until(deadline) < poll {
			return err
		}
		if err.Error() != shown {
			shown = err.Error()
			fmt.Fprintln(progress, "waiting:", shown)
		}
		time.Sleep(poll)
	}
}

// askHealth asks a health page once. Its error is the page's text where the node has answered.
func askHealth(page string, timeout time.Duration) (warnings []string, err error) {
	status, text, err := ask.Page(min(timeout, ask.ShortWait), http.MethodGet, page, nil)
	if err != nil {
		return nil, err
	}
	lines := strings.Split(show.Visible(strings.TrimSpace(string(text))), "\n")
	if status == http.StatusOK {
		return lines[1:], nil // the first line is "ok"
	}
	if len(lines) > 1 {
		lines = lines[1:] // the first line is the node's phase, which the reasons below it explain
	}
	return nil, errors.New(cmp.Or(strings.Join(lines, "; "), http.StatusText(status)))
}

// askSettled asks a node once whether each count is on two nodes. Its error has the reasons if not.
func askSettled(time.Duration) error {
	var top admin.Usage
	_, err := ask.JSON(ask.ShortWait, http.MethodGet, "/v1/top", nil, &top)
	switch {
	case err != nil:
		return err
	case top.Unsettled == nil:
		return errors.New("the node's release does not say it")
	case len(top.Unsettled) > 0:
		return errors.New(show.Visible(strings.Join(top.Unsettled, "; ")))
	}
	return nil
}
