package policycmd

import (
	"errors"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/transport/dryrun"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

func newPolicyTest() *cobra.Command {
	var hashKeyFile string
	cmd := &cobra.Command{
		Use:   "test FILE TESTS...",
		Short: "Check a policy against requests with expected results",
		Long: `Run the tests in each TESTS file against the policy FILE, in simulated time and without a node.
Each test starts with empty counters. A test file looks like this:

  tests:
    logins are limited:
      - request: POST /login
        times: 11
        expect: { allowed: 10, status: 429, headers: { Retry-After: 900 } }
      - after: 16m
        request: POST /login
        expect: { status: 200 }

A step has request or descriptor, and optionally from, certificate, headers, claims, attributes,
body, times, every, after, at, response and expect. expect can have allowed, denied, status, rule,
rules, delay, headers and body_contains.

Exit status: 0 all tests passed, 1 a test failed or a file has errors, 2 usage error.`,
		Example: `  # Run the tests of a policy
  stint policy test api.yaml api.test.yaml

  # Print tests to start from
  stint policy example stripe --tests > stripe.test.yaml`,
		Args: cobra.MinimumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if first := slices.Index(args, "-"); first >= 0 && slices.Contains(args[first+1:], "-") {
				return errors.New("only one file can be standard input")
			}
			p, err := loadPolicy(args[0], loadOptions{hashKeyFile: hashKeyFile})
			if err != nil {
				return err
			}
			allPassed := true
			for _, path := range args[1:] {
				passed, err := runTestFile(cmd.OutOrStdout(), p, path)
				if err != nil {
					return exit.Failed.With(err)
				}
				allPassed = allPassed && passed
			}
			if !allPassed {
				return exit.Failed.With(nil)
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&hashKeyFile, "hash-key-file", "", hashKeyUsage)
	return cmd
}

// runTestFile writes the results of one file, or its errors.
func runTestFile(w io.Writer, p *policy.Policy, path string) (passed bool, err error) {
	file := yamlfile.File{Name: path}
	if path == "-" {
		file.Name = "stdin"
		file.Src, err = cli.ReadAll("read standard input", os.Stdin)
	} else {
		file.Src, err = os.ReadFile(path)
	}
	if err != nil {
		return false, err
	}
	tests, problems := dryrun.ParseTests(p, file)
	if tests == nil {
		return false, problems.WriteText(w)
	}
	failed, err := tests.Run(w)
	return failed == 0, err
}
