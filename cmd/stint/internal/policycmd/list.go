package policycmd

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/nodeapi"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
	"github.com/stint-limiter/stint/node/admin/adminapi"
)

func newPolicyList() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List a node's active policies, and which traffic gets each",
		Long: `List the policies that are active on a node, with the push or the file that each comes from.
DEFAULT FOR says which traffic gets a policy without naming it: the node's proxy, middleware
and ext_proc, and gateways and checks.`,
		Example: `  stint policy list`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var last adminapi.LastPush
			if _, err := nodeapi.JSON(nodeapi.LongWait, http.MethodGet, "/v1/policies", nil, &last); err != nil {
				return err
			}
			if nodeapi.AsJSON() {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(last.Policies)
			}
			return writePolicies(last.Policies, cmd.OutOrStdout())
		},
	}
	nodeapi.AdminFlags(cmd)
	nodeapi.JSONFlag(cmd, "")
	return cmd
}

func writePolicies(policies []adminapi.ActivePolicy, w io.Writer) error {
	if len(policies) == 0 {
		_, err := fmt.Fprintln(w, "the node has no policy")
		return err
	}
	t := show.NewTable("POLICY", "SOURCE", "DEFAULT FOR")
	for _, p := range policies {
		source := "own file"
		if p.Push > 0 {
			source = fmt.Sprint("push ", p.Push)
		}
		t.Row(p.Name, source, strings.Join(p.DefaultFor, ", "))
	}
	return t.Write(w)
}
