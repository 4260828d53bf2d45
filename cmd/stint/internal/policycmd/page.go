package policycmd

import (
	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/transport/policy/publish"
)

func newPolicyPage() *cobra.Command {
	var asHTML bool
	cmd := &cobra.Command{
		Use:   "page FILE",
		Short: "Generate rate limit documentation for your API's users",
		Long: `Generate a page that documents a policy for your API's users: the limits, which
requests count, the response headers, the response to a denied request, and how to handle it. Shadow
rules and overrides are omitted.`,
		Example: `  stint policy page api.yaml > rate-limits.md
  stint policy page api.yaml --html > rate-limits.html`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := loadPolicy(args[0], loadOptions{})
			if err != nil {
				return err
			}
			write := publish.WriteMarkdown
			if asHTML {
				write = publish.WriteHTML
			}
			return write(cmd.OutOrStdout(), p)
		},
	}
	cmd.Flags().BoolVar(&asHTML, "html", false, "Print a complete HTML page instead of Markdown.")
	return cmd
}
