package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
)

// connectionGroup is the title of the flags that all commands share that call a node.
const connectionGroup = "Connection"

// commandsReference returns a row for each command, and the flags that those with a node share. The
// rest is in each command's help.
func commandsReference() string {
	var rows, shared []string
	root := newRoot()
	root.InitDefaultCompletionCmd()
	cli.Each(root, func(cmd *cobra.Command) {
		isGroup := cmd.HasSubCommands() && !cmd.HasAvailableLocalFlags() && cmd.Name() != "completion"
		if cmd == root || cmd.Hidden || isGroup || cmd.Parent().Name() == "completion" {
			return
		}
		own, connection := commandFlags(cmd)
		for _, row := range connection {
			if !slices.Contains(shared, row) {
				shared = append(shared, row)
			}
		}
		flags := strings.Join(own, " ")
		if cmd.Flags().Lookup("leave-timeout") != nil { // the command runs a node
			flags = fmt.Sprintf("[Settings](settings.md#stint-%s)", cmd.Name())
		}
		rows = append(rows, fmt.Sprintf("| `%s %s` | %s | %s |", cmd.Parent().CommandPath(), inCell(cmd.Use), inCell(cmd.Short), flags))
	})
	return manualTable("command | purpose | flags", rows) +
		"\n## Connection flags\n\nCommands that call the admin port also have these flags:\n\n" + manualTable("flag | default | description", shared)
}

// commandFlags returns the names of a command's own flags, and the table rows of its connection flags.
func commandFlags(cmd *cobra.Command) (own, connection []string) {
	for _, group := range cli.FlagGroups(cmd.Flags()) {
		for _, f := range group.Flags {
			if cmd.Root().PersistentFlags().Lookup(f.Name) != nil {
				continue
			}
			if group.Title == connectionGroup && cmd.Flags().Lookup("admin") != nil {
				connection = append(connection, settingRow(f))
			} else {
				own = append(own, "`--"+f.Name+"`")
			}
		}
	}
	return own, connection
}
