package serve

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
)

// refusePolicyArgument names the flag that `stint serve api.yaml` lacks.
func refusePolicyArgument(cmd *cobra.Command, args []string) error {
	for _, arg := range args {
		if cli.IsPolicyFileName(arg) {
			return fmt.Errorf("%s takes no file as an argument; to enforce a policy, use --policy %s", cmd.CommandPath(), arg)
		}
	}
	return nil
}
