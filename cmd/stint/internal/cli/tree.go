package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

const parentAnnotation = "parent"

// Parent makes cmd a command that only holds subcommands, and returns it. Cobra alone would print
// help for `policy chek FILE` and exit with 0, so a pipeline with that typo would pass.
func Parent(cmd *cobra.Command) *cobra.Command {
	cmd.Annotations = map[string]string{parentAnnotation: "true"}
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

// Synopsis returns the ways to call a command: by itself, with a subcommand, or both.
func Synopsis(cmd *cobra.Command) (lines []string) {
	if cmd.Runnable() && cmd.Annotations[parentAnnotation] == "" {
		lines = append(lines, cmd.UseLine())
	}
	if cmd.HasAvailableSubCommands() {
		lines = append(lines, cmd.CommandPath()+" COMMAND")
	}
	return lines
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
