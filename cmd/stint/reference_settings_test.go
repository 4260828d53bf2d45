package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/serve"
	"github.com/stint-limiter/stint/docs/manual"
)

// settingsReference returns a section for each command that runs a node.
func settingsReference() string {
	node := serve.Command("")
	return "## stint serve\n\nThese settings apply to `stint proxy` too.\n\n" + settingsTables(node, nil) +
		"\n## stint proxy\n\nIt accepts all settings of `stint serve`, and these:\n\n" + settingsTables(serve.ProxyCommand(""), node.Flags())
}

// settingsTables returns the flags of a command as help groups them, with a table for each group.
// It omits hidden flags and those in without. A single group gets no heading.
func settingsTables(cmd *cobra.Command, without *pflag.FlagSet) string {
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
			tables[i] = "### " + title + "\n\n" + tables[i]
		}
	}
	return strings.Join(tables, "\n")
}

// A reader of a checkout lacks the site's tables, and finds each setting by its name on the short page.
func TestDocsNameEverySetting(t *testing.T) {
	const page = "docs/reference/settings.md"
	named := regexp.MustCompile(`--[a-z][a-z-]+`).FindAllString(manual.Page(t, page), -1)
	flags := []string{"--config"}
	for _, cmd := range []*cobra.Command{serve.Command(""), serve.ProxyCommand("")} {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if !f.Hidden {
				flags = append(flags, "--"+f.Name)
			}
		})
	}
	for _, flag := range flags {
		if !slices.Contains(named, flag) {
			t.Errorf("%s does not name the setting %s", page, flag)
		}
	}
	for _, name := range named {
		if !slices.Contains(flags, name) {
			t.Errorf("%s names %s, which is no setting", page, name)
		}
	}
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
