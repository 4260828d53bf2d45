package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
)

// settingsTable returns the flags of a command as help groups them, with a table for each group.
// It omits hidden flags and those in without. A single group gets no heading or introduction.
func settingsTable(t *testing.T, cmd *cobra.Command, without *pflag.FlagSet) string {
	var titles, tables []string
	for _, group := range cli.FlagGroups(cmd.Flags()) {
		var rows []string
		for _, f := range group.Flags {
			if without == nil || without.Lookup(f.Name) == nil {
				rows = append(rows, settingRow(f))
			}
		}
		if len(rows) > 0 {
			titles = append(titles, group.Title)
			tables = append(tables, manualTable("setting | default | description", rows))
		}
	}
	if len(tables) > 1 {
		for i, title := range titles {
			tables[i] = introduction(t, "settings", title) + tables[i]
		}
	}
	return strings.Join(tables, "\n")
}

func settingRow(f *pflag.Flag) string {
	help := cli.HelpOf(f)
	preset := help.Default
	switch {
	case preset != "":
	case f.Value.Type() == "bool":
		preset = "false"
	default:
		preset = "none"
	}
	name := strings.TrimSpace("--" + f.Name + " " + inCell(help.Value))
	if f.Shorthand != "" {
		name = "-" + f.Shorthand + ", " + name
	}
	return fmt.Sprintf("| `%s` | %s | %s |", name, links(inCell(preset)), links(inCell(help.Text)))
}
