package policycmd

import (
	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/transport/policy/envoyimport"
)

func newPolicyImport() *cobra.Command {
	cmd := cli.Parent(&cobra.Command{
		Use:     "import",
		Short:   "Convert another rate limiter's configuration to a policy",
		Example: `  stint policy import envoy ratelimit.yaml > edge.yaml`,
	})
	cli.AddCommands(cmd, "Commands", newPolicyImportEnvoy())
	return cmd
}

func newPolicyImportEnvoy() *cobra.Command {
	var strict bool
	var domain string
	cmd := &cobra.Command{
		Use:   "envoy FILE...",
		Short: "Convert an envoyproxy/ratelimit configuration to a policy",
		Long: `Convert the envoyproxy/ratelimit configuration files of one domain to a policy, and
print it. Use - for standard input. Anything that cannot be converted is reported on standard error,
with its line and a suggested fix. A file can also be Kubernetes manifests, such as a ConfigMap, or
the values of a Helm chart.

Also pass the service's Deployment or Compose file, because its environment variables change limits.
SHADOW_MODE and USE_CALENDAR_MONTH_RATE_LIMIT are imported, and the others are reported.

If you also pass Envoy's own configuration, with its routes and their rate_limits, the policy
matches HTTP requests instead of descriptors. Such a policy also works with "stint proxy".

Exit status:
  0  the policy was printed
  1  errors, or warnings with --strict
  2  usage error`,
		Example: `  stint policy import envoy ratelimit.yaml > edge.yaml

  # Read the configuration and the service's settings from a cluster
  kubectl get configmap,deploy ratelimit -o yaml | stint policy import envoy -

  # Include Envoy's routes, for a policy that needs no descriptors
  stint policy import envoy ratelimit.yaml envoy.yaml > requests.yaml`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			files, problems, err := readPolicyFiles(args)
			if err != nil {
				return err
			}
			var text []byte
			if !problems.Err() {
				text, problems = envoyimport.Envoy(files, domain)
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
	cmd.Flags().StringVar(&domain, "domain", "", "`DOMAIN` Import this domain, if the files have several.")
	cmd.Flags().BoolVar(&strict, "strict", false, "Treat warnings as errors, and print no policy if there are any.")
	return cmd
}
