package policycmd

import (
	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/transport/policy"
)

func newPolicyImportEnvoy() *cobra.Command {
	var strict bool
	cmd := &cobra.Command{
		Use:   "envoy FILE...",
		Short: "Turn the configuration of envoyproxy/ratelimit into a policy",
		Long: `Reads configuration files of envoyproxy/ratelimit (- is standard input), and writes a policy to standard output. All files are
about one domain. If Envoy's own configuration is among them, with its routes and their rate_limits, the policy is for requests and
needs no descriptors: then it also works with stint proxy. What cannot be carried over is on standard error, with its line and what to do.

Exit status: 0 the policy is written, 1 errors (with --strict also warnings), 2 wrong use.`,
		Example: `  stint policy import envoy ratelimit.yaml > edge.yaml
  stint policy import envoy ratelimit.yaml envoy.yaml > requests.yaml
  stint policy check edge.yaml`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			files, problems, err := readPolicyFiles(args)
			if err != nil {
				return err
			}
			var text []byte
			if !problems.Err() {
				text, problems = policy.ImportEnvoy(files)
			}
			if err := problems.WriteText(cmd.ErrOrStderr()); err != nil {
				return err
			}
			if err := verdict(problems, strict); err != nil {
				return err
			}
			_, err = cmd.OutOrStdout().Write(text)
			return err
		},
	}
	cmd.Flags().BoolVar(&strict, "strict", false, "warnings fail too, and no policy is written")
	return cmd
}
