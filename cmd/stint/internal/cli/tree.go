package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// Parent makes cmd a command that only holds subcommands, and returns it. Cobra alone would print
// help for `policy chek FILE` and exit with 0, so a pipeline with that typo would pass.
func Parent(cmd *cobra.Command) *cobra.Command {
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 0 {
			return cmd.Help()
		}
		var names []string
		for _, c := range cmd.Commands() {
			names = append(names, c.Name())
		}
		return fmt.Errorf("unknown command %q for %q; available commands: %s", args[0], cmd.CommandPath(), strings.Join(names, ", "))
	}
	return cmd
}

// AddCommands adds subcommands that help lists under one title, in the order given. The title is
// also the ID of their cobra group.
func AddCommands(parent *cobra.Command, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, c := range commands {
		c.GroupID = title
		parent.AddCommand(c)
	}
}

// Each calls do for a command and all its descendants.
func Each(cmd *cobra.Command, do func(*cobra.Command)) {
	do(cmd)
	for _, c := range cmd.Commands() {
		Each(c, do)
	}
}
