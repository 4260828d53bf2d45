// Command stint is the one binary: it runs a node and asks one. `stint --help` lists what it does. The commands are in the packages below internal.
// This one puts them together, and gives them their help and their completion.
package main

import (
	"fmt"
	"os"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"
	_ "golang.org/x/crypto/x509roots/fallback" // authorities for webhooks and backends, where the system has none: in the image

	"github.com/stint-limiter/stint/cmd/stint/internal/ask"
	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/exit"
	"github.com/stint-limiter/stint/cmd/stint/internal/hangup"
	"github.com/stint-limiter/stint/cmd/stint/internal/operate"
	"github.com/stint-limiter/stint/cmd/stint/internal/policycmd"
	"github.com/stint-limiter/stint/cmd/stint/internal/serve"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
)

// version is set by the linker (Makefile). Only ownVersion reads it.
var version = "dev"

func main() { os.Exit(run(os.Args[1:])) }

// run is main without the exit, for tests.
func run(args []string) int {
	root := newRoot()
	root.SetArgs(args)
	end := exit.Of(root.Execute())
	if end.Err != nil {
		fmt.Fprintln(os.Stderr, "stint:", show.Visible(end.Error()))
	}
	return int(end.Code)
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "stint",
		Short:         "A rate limiter that runs as a cluster of equal nodes, in memory",
		SilenceUsage:  true,
		SilenceErrors: true,
		Version:       versionText(),
		Long: `Stint answers one question, "may this caller do this now?", from any node of a cluster,
in memory, without a database and without consensus.

Every flag may also be given as an environment variable (--leave-timeout is STINT_LEAVE_TIMEOUT)
or as a key of the file that --config names (leave-timeout: 10s). A flag wins over the
environment, and the environment over the file.`,
	}
	root.SetVersionTemplate("{{.Name}} {{.Version}}\n") // as `stint version` has it
	root.SetFlagErrorFunc(cli.FlagError)
	root.PersistentFlags().String("config", "", "a YAML `FILE` with settings, named as the flags are")
	root.PersistentPreRunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Lookup("leave-timeout") == nil { // the command runs no node
			hangup.Stop()
		}
		if err := cli.Settle(cmd); err != nil || cmd.Flags().Lookup("token-from") == nil {
			return err // the command asks no node
		}
		return ask.ReadCredentials()
	}
	root.AddCommand(serve.Command(ownVersion()), serve.ProxyCommand(ownVersion()), policycmd.Command(), newVersion())
	root.AddCommand(operate.Commands()...)
	makeReadable(root)
	return root
}

func newVersion() *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		Args:  cobra.NoArgs,
		Run: func(cmd *cobra.Command, _ []string) {
			fmt.Fprintln(cmd.OutOrStdout(), "stint", versionText())
		},
	}
}

// ownVersion returns the version of this program. `make build` sets it with a linker flag. `go build` and `go install` do not, so then it is the version of the
// module. In a clone, Go makes that of the commit.
func ownVersion() string {
	if info, ok := debug.ReadBuildInfo(); version == "dev" && ok && info.Main.Version != "" && info.Main.Version != "(devel)" {
		return info.Main.Version
	}
	return version
}

func versionText() string {
	return fmt.Sprintf("%s (%s, %s/%s)", ownVersion(), runtime.Version(), runtime.GOOS, runtime.GOARCH)
}
