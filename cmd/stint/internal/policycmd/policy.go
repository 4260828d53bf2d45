// Package policycmd has the commands below `stint policy`. They read flags and files and print;
// package policy does the work.
package policycmd

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/examples"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/sys/textfile"
)

// Command returns `stint policy`, with all commands below it.
func Command() *cobra.Command {
	cmd := cli.Parent(&cobra.Command{
		Use:   "policy",
		Short: "Create, validate, test and push policy files",
		Long:  `Work with policy files. Only push, remove, list, pushed, history and rollback need a running node.`,
		Example: `  # Create a policy, validate it, test it, and push it to the cluster
  stint policy init > api.yaml
  stint policy check api.yaml
  stint policy try api.yaml GET /
  stint policy push api.yaml`,
	})
	cli.AddCommands(cmd, "Create a policy", newPolicyInit(), newPolicyExample(), newPolicyImport())
	cli.AddCommands(cmd, "Test a policy", newPolicyCheck(), newPolicyTry(), newPolicyTest(), newPolicyExplain(),
		newPolicyKey(), newPolicyReplay())
	cli.AddCommands(cmd, "Publish a policy", newPolicyPush(), newPolicyRemove(), newPolicyList(), newPolicyPushed(), newPolicyHistory(),
		newPolicyRollback(), newPolicyPage())
	return cmd
}

func newPolicyCheck() *cobra.Command {
	var asJSON, github, strict bool
	cmd := &cobra.Command{
		Use:   "check FILE...",
		Short: "Validate policy files and summarize their rules",
		Long: `Validate policy files as "stint serve" would. Print a summary of their rules, or
each error with its line, column and a suggested fix. Use - for standard input.

To accept a warning, end its line with the comment "# stint:ignore".

Exit status:
  0  the files are valid
  1  errors, or warnings with --strict
  2  usage error`,
		Example: `  stint policy check api.yaml

  # In GitHub Actions, annotate problems and fail on warnings
  stint policy check --strict --github policies/*.yaml`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			_, policies, problems, err := readPolicies(args)
			if err != nil {
				return err
			}
			for _, p := range policies {
				tablesync.RefuseFutile(p.Tables(), problems)
				problems = append(problems, tablesync.UseLocalCopies(p.Tables())...)
			}
			w := cmd.OutOrStdout()
			switch {
			case asJSON:
				err = problems.WriteJSON(w)
			case github:
				err = problems.WriteGitHub(w)
			case problems.Err():
				err = problems.WriteText(w)
			default:
				for i, p := range policies {
					if i > 0 {
						fmt.Fprintln(w)
					}
					others := func(problem yamlfile.Problem) bool { return problem.File != p.File }
					if err = summary.WriteCheck(w, p, slices.DeleteFunc(slices.Clone(problems), others)); err != nil {
						break
					}
				}
			}
			if err != nil {
				return err
			}
			return verdict(problems, strict)
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "Print the problems as JSON.")
	cmd.Flags().BoolVar(&github, "github", false, "Print the problems as GitHub Actions annotations.")
	cmd.Flags().BoolVar(&strict, "strict", false, "Treat warnings as errors.")
	cmd.MarkFlagsMutuallyExclusive("json", "github")
	return cmd
}

// verdict fails if there are errors or, with strict, warnings.
func verdict(problems yamlfile.Problems, strict bool) error {
	if problems.Err() || (strict && problems.Count(yamlfile.Warning) > 0) {
		return exit.Failed.With(nil)
	}
	return nil
}

// readPolicies reads and checks files; - is standard input.
func readPolicies(paths []string) (files []yamlfile.File, policies []*policy.Policy, problems yamlfile.Problems, err error) {
	files, unread, err := readPolicyFiles(paths)
	if err != nil {
		return nil, nil, nil, err
	}
	policies, problems = policy.ParseAll(time.Now(), files)
	return files, policies, append(unread, problems...), nil
}

// readPolicyFiles reads files without validating them; - is standard input.
func readPolicyFiles(paths []string) (files []yamlfile.File, unread yamlfile.Problems, err error) {
	if !slices.Contains(paths, "-") {
		files, unread = policy.ReadFiles(paths...)
		return files, unread, nil
	}
	if len(paths) > 1 {
		return nil, nil, errors.New("- (standard input) cannot be combined with other files")
	}
	src, err := cli.ReadAll("read standard input", os.Stdin)
	if err != nil {
		return nil, nil, err
	}
	return policy.WithTables([]yamlfile.File{{Name: "stdin", Src: textfile.Decode(src)}}), nil, nil
}

// loadOptions say how a command loads its policy.
type loadOptions struct {
	hashKeyFile string
	// plaintextSecrets lets the file contain secret values that are not hashed yet.
	plaintextSecrets bool
	// onDemand is for a command about one request. See table.Options.
	onDemand bool
}

// loadPolicy reads and validates one policy, and prints its errors to standard error.
func loadPolicy(path string, o loadOptions) (*policy.Policy, error) {
	hashKey, err := cli.ReadKey("hash-key-file", o.hashKeyFile)
	if err != nil {
		return nil, err
	}
	files, problems, err := readPolicyFiles([]string{path})
	if err != nil {
		return nil, err
	}
	var p *policy.Policy
	loader := policy.Loader{OnDemand: o.onDemand}
	if o.plaintextSecrets && len(files) > 0 {
		p, problems = loader.ParseInClear(files[0], hashKey, files[1:]...)
	} else if len(files) > 0 {
		var all []*policy.Policy
		all, problems = loader.ParseAll(time.Now(), files)
		if all != nil {
			p = all[0]
			p.SetHashKey(hashKey)
		}
	}
	if !problems.Err() && p != nil {
		problems = append(problems, tablesync.UseLocalCopies(p.Tables())...)
	}
	if problems.Err() {
		return nil, exit.Failed.With(problems.Of(yamlfile.Error).WriteText(os.Stderr))
	}
	if err := tablesync.MissingCopies(p.Tables()).WriteText(os.Stderr); err != nil {
		return nil, err
	}
	p.FetchKeys(lazyKeys())
	return p, nil
}

func newPolicyExample() *cobra.Command {
	var tests bool
	cmd := &cobra.Command{
		Use:   "example [NAME]",
		Short: "Print an example policy, or list the examples",
		Example: `  # List the examples
  stint policy example

  # Start from one of them
  stint policy example stripe > api.yaml`,
		Args:      cobra.MaximumNArgs(1),
		ValidArgs: examples.Names(),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				_, err := fmt.Fprintln(cmd.OutOrStdout(), strings.Join(examples.Names(), "\n"))
				return err
			}
			text, ok := examples.Policy(args[0])
			if !ok {
				return fmt.Errorf("unknown example %q; available examples: %s", args[0], strings.Join(examples.Names(), ", "))
			}
			if tests {
				text, _ = examples.Tests(args[0])
			}
			_, err := cmd.OutOrStdout().Write(text)
			return err
		},
	}
	cmd.Flags().BoolVar(&tests, "tests", false, "Print the example's file for stint policy test instead of its policy.")
	return cmd
}

func newPolicyInit() *cobra.Command {
	var limits, trustedProxies []string
	cmd := &cobra.Command{
		Use:     "init",
		Short:   "Print a small, commented starter policy",
		Example: `  stint policy init > api.yaml`,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			text := examples.Init()
			if len(limits) > 0 {
				text, err = cli.LimitPolicy(limits, trustedProxies)
			} else if len(trustedProxies) > 0 {
				err = errors.New("--trusted-proxies needs --limit: or list the proxies in the printed policy's client_ip.trusted_proxies")
			}
			if err != nil {
				return err
			}
			_, err = cmd.OutOrStdout().Write(text)
			return err
		},
	}
	cmd.Flags().StringSliceVar(&limits, "limit", nil, "`LIMIT` Print the policy that \"stint proxy --limit\" enforces. Repeatable.")
	cmd.Flags().StringSliceVar(&trustedProxies, "trusted-proxies", nil, "`CIDR,…` With --limit, trust these HTTP load balancers. Repeatable.")
	return cmd
}
