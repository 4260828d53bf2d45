// Package operate has the commands with which a person asks a running cluster and steers it, and the one that makes the tokens for that.
package operate

import "github.com/spf13/cobra"

// Commands returns the commands of this package.
func Commands() []*cobra.Command {
	return []*cobra.Command{
		newCheck(), newMembers(), newHealth(), newForget(), newExplain(), newTop(), newUsage(),
		newOverride(), newBlock(), newUnblock(), newReset(), newCustomer(), newNotify(), newToken(),
	}
}
