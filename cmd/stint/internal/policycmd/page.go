package policycmd

import (
	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/transport/policy"
)

func newPolicyPage() *cobra.Command {
	var asHTML bool
	cmd := &cobra.Command{
		Use:   "page FILE",
		Short: "Write the page about rate limits that you publish, from the policy",
		Long: `Writes the page that tells callers their limits: which requests count, the headers, the answer to a denied
request, and what to do then. It is Markdown, or a whole HTML page with --html. Shadow rules and overrides are not on it.`,
		Example: `  stint policy page api.yaml > rate-limits.md
  stint policy page api.yaml --html > rate-limits.html`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := onePolicy(args[0], "", false)
			if err != nil {
				return err
			}
			write := (*policy.Policy).WriteMarkdown
			if asHTML {
				write = (*policy.Policy).WriteHTML
			}
			return write(p, cmd.OutOrStdout())
		},
	}
	cmd.Flags().BoolVar(&asHTML, "html", false, "a whole HTML page instead of Markdown")
	return cmd
}
