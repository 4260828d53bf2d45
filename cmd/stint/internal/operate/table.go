package operate

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
)

func newTable() *cobra.Command {
	cmd := cli.Parent(&cobra.Command{
		Use:     "table",
		Short:   "Refresh the tables that policies take from URLs",
		Example: `  stint table refresh customers`,
	})
	cli.AddCommands(cmd, "Commands", newTableRefresh())
	return cmd
}

func newTableRefresh() *cobra.Command {
	var q adminapi.TableRefresh
	cmd := &cobra.Command{
		Use:   "refresh [TABLE]",
		Short: "Fetch a table now, and use it on all nodes",
		Long: `Have a node fetch a table from its URL, and wait until all nodes use it. Without a name,
refresh every table that has a URL.

With --accept-shrink, it also activates a table file whose reload the nodes have refused.

Exit status:
  0  the table is current, also if it has warnings
  1  it cannot be fetched or a node has refused it; the last good version stays
  2  usage error
  3  the node is unreachable or refused the request`,
		Example: `  stint table refresh customers

  # After you have deleted many customers
  stint table refresh customers --accept-shrink`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				q.Table = args[0]
			}
			slow := time.AfterFunc(2*time.Second, func() { fmt.Fprintln(os.Stderr, "waiting for the source and the nodes") })
			defer slow.Stop()
			var all adminapi.RefreshedTables
			response, err := nodeapi.JSON(nodeapi.LongWait, http.MethodPost, "/v1/tables/refresh", q, &all)
			if err != nil {
				return err
			}
			if nodeapi.AsJSON() {
				err = nodeapi.PrintJSON(cmd.OutOrStdout(), response)
			} else {
				printRefreshed(cmd.OutOrStdout(), all.Tables)
			}
			if err == nil && slices.ContainsFunc(all.Tables, isLeftUndone) {
				return exit.Failed.With(errors.New("some nodes still use their previous version: check them with stint health, and refresh again"))
			}
			return err
		},
	}
	nodeapi.AdminFlags(cmd)
	nodeapi.JSONFlag(cmd, "")
	cmd.Flags().StringVar(&q.Policy, "policy-name", "", "`NAME` Refresh only the tables of this policy.")
	cmd.Flags().BoolVar(&q.AcceptShrink, "accept-shrink", false, "Use the table even if it has lost many of its rows.")
	return cmd
}

func isLeftUndone(t adminapi.RefreshedTable) bool {
	return slices.ContainsFunc(t.Missed, func(text string) bool {
		miss, ok := tablesync.ParseMiss(text)
		return ok && miss.Reason == tablesync.Refused
	})
}

func printRefreshed(w io.Writer, all []adminapi.RefreshedTable) {
	for _, t := range all {
		fmt.Fprintf(w, "table %s of policy %s has %d rows%s\n", show.Plain(t.Table), show.Plain(t.Policy), t.Rows, show.If(!t.Changed, ", as before"))
		for _, warning := range t.Warnings {
			fmt.Fprintln(w, "warning:", show.Plain(warning))
		}
		for _, member := range t.Missed {
			fmt.Fprintln(w, "not in use yet at", show.Plain(member))
		}
	}
}
