package policycmd

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin/adminapi"
)

func newPolicyHistory() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "history [POLICY]",
		Short:   "List the recent pushes, with who made them and why",
		Example: `  stint policy history shop`,
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "/v1/policies/history"
			if len(args) > 0 {
				path += "?policy=" + url.QueryEscape(args[0])
			}
			return nodeapi.Print(nodeapi.ShortWait, path, cmd.OutOrStdout(), writeHistory)
		},
	}
	nodeapi.AdminFlags(cmd)
	nodeapi.JSONFlag(cmd, "")
	return cmd
}

func writeHistory(history *adminapi.PushHistory, w io.Writer) error {
	if len(history.Pushes) == 0 {
		fmt.Fprintln(w, "nothing has been pushed: the nodes use their own policy files")
		return nil
	}
	t := show.NewTable("PUSH", "POLICY", "FILES", "SINCE", "BY", "REASON")
	for _, p := range history.Pushes {
		number, files := "-", "own files"
		if p.Push > 0 {
			number, files = fmt.Sprint(p.Push), strings.Join(p.Files, ", ")
		} else if p.Removed {
			files = "removed"
		}
		if p.Restores != nil {
			files += " (rollback" + show.If(*p.Restores > 0, fmt.Sprint(" to ", *p.Restores)) + ")"
		}
		files += show.If(p.Dropped, " (not kept)")
		t.Row(number+show.If(p.Active, " (active)"), cmp.Or(p.Policy, "(all)"), files, show.If(p.Since > 0, show.Timestamp(p.Since)), p.Author, p.Reason)
	}
	return t.Write(w)
}

func newPolicyRollback() *cobra.Command {
	var o adminapi.Rollback
	cmd := &cobra.Command{
		Use:   "rollback [POLICY] [PUSH]",
		Short: "Undo the last push, or return to an earlier one",
		Long: `Restore the version of a policy that preceded its last push, on all nodes. A second rollback
goes further back. PUSH selects a push by its number in "stint policy history".

Without POLICY, it restores all policies of the push. That fails if the active policies were
not pushed together, unless you give PUSH.

An API key that you have removed from a table stays removed: that table is left as it is.

Exit status:
  0  the earlier policies are active
  1  the history lacks them, they need --restore-keys, the nodes' own files have
     changed, a node rejected them, or a concurrent push won
  2  usage error, or the token has the wrong role
  3  the node is unreachable or refused the request`,
		Example: `  stint policy rollback shop --reason "denies paying customers"

  # See what a return to push 7 would change
  stint policy rollback 7 --dry-run`,
		Args: cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if len(args) == 2 || (len(args) == 1 && strings.Trim(args[0], "0123456789") != "") {
				o.Policy, args = args[0], args[1:]
			}
			if len(args) > 0 {
				if o.To, err = strconv.ParseInt(args[0], 10, 64); err != nil || o.To < 1 {
					return fmt.Errorf("push %q: want a number from stint policy history, such as 7", args[0])
				}
			}
			o.Author = nodeapi.AuthorOr(o.Author)
			response, err := replacePolicies(http.MethodPost, "/v1/policies/rollback", &o, o.DryRun)
			if err != nil {
				return err
			}
			fmt.Fprintln(cmd.OutOrStdout(), confirmRollback(response, o.DryRun))
			writePushEffect(cmd.OutOrStdout(), response, o.DryRun)
			return nil
		},
	}
	nodeapi.ChangeFlags(cmd, &o.Reason, &o.Author)
	cmd.Flags().BoolVar(&o.RestoreKeys, "restore-keys", false, "Also restore a table with secret keys that have since been removed. Those keys work again.")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, dryRunHelp)
	return cmd
}

// confirmRollback names the restored policies, and those for which nothing came before.
func confirmRollback(response *adminapi.Pushed, isDryRun bool) string {
	restored := *response
	restored.Policies = slices.DeleteFunc(slices.Clone(response.Policies), func(name string) bool { return slices.Contains(response.Ended, name) })
	var lines []string
	if len(restored.Policies) > 0 || len(response.Ended) == 0 {
		lines = append(lines, describeRollback(response, isDryRun)+forPolicies(&restored))
	}
	if len(response.Ended) > 0 {
		verb := "ended: "
		if isDryRun {
			verb = "this would end: "
		}
		lines = append(lines, verb+show.Plain(strings.Join(response.Ended, ", ")))
	}
	return strings.Join(lines, "\n")
}

func describeRollback(response *adminapi.Pushed, isDryRun bool) string {
	isOwnFiles := response.Restores == nil || *response.Restores == 0
	switch {
	case isOwnFiles && isDryRun:
		return "all nodes would use their own policy files"
	case isOwnFiles:
		return "all nodes use their own policy files again"
	case isDryRun:
		return fmt.Sprintf("this would restore push %d", *response.Restores)
	}
	return fmt.Sprintf("push %d is restored, and active as push %d", *response.Restores, response.Push)
}
