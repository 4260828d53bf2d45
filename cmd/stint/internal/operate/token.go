package operate

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/node/access"
)

func newToken() *cobra.Command {
	var out string
	cmd := &cobra.Command{
		Use:   "token NAME ROLE",
		Short: "Make a token for a caller or an operator",
		Long: `Makes a random token. Standard output has the line for the file that the nodes' --token-file names. The line has the
hash of the token, and nobody can use it as a token. The token itself is shown once, or written into a new file that
only you may read.

ROLE is one of these, or several with commas between them:
  check   spend hits and give them back
  read    read counts, usage, members and metrics
  steer   change overrides, blocks, counts and pushed policies, and read
  admin   everything`,
		Example: `  stint token shop check --out shop.token >> tokens
  stint token ann steer >> tokens               # shows the token on the terminal`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			role, err := access.ParseRole(args[1])
			if err != nil {
				return err
			}
			token, line, err := access.New(args[0], role)
			if err != nil {
				return err
			}
			if out == "" {
				fmt.Fprintf(cmd.ErrOrStderr(), "the token of %s, which is shown only now: %s\n", args[0], token)
			} else if err := cli.WriteNew(out, token+"\n", 0o600); err != nil {
				return exit.Failed.With(fmt.Errorf("--out: %w", err))
			}
			fmt.Fprintln(cmd.OutOrStdout(), line)
			return nil
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "write the token into this new `FILE`, and do not show it")
	return cmd
}
