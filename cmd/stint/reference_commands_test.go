package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
)

// connectionGroup is the title of the flags that all commands share that call a node.
const connectionGroup = "Connection"

// commandsReference returns an index of all commands, a section for each, and their shared flags.
func commandsReference() string {
	var index, sections, shared []string
	root := newRoot()
	root.InitDefaultCompletionCmd()
	cli.Each(root, func(cmd *cobra.Command) {
		if cmd == root || cmd.Hidden || cmd.Parent().Name() == "completion" {
			return
		}
		path := cmd.CommandPath()
		index = append(index, fmt.Sprintf("| [`%s`](#%s) | %s |", path, strings.ReplaceAll(path, " ", "-"), inCell(cmd.Short)))
		own, connection := commandFlags(cmd)
		for _, row := range connection {
			if !slices.Contains(shared, row) {
				shared = append(shared, row)
			}
		}
		sections = append(sections, commandSection(cmd, own, len(connection) > 0))
	})
	return manualTable("command | purpose", index) + "\n" + strings.Join(sections, "\n") +
		"\n## Connection flags\n\n" + manualTable("flag | default | description", shared)
}

// commandFlags returns the table rows of a command's own flags, and of its connection flags. The
// address is among its own, because commands differ in the port that they call.
func commandFlags(cmd *cobra.Command) (own, connection []string) {
	for _, group := range cli.FlagGroups(cmd.Flags()) {
		for _, f := range group.Flags {
			if cmd.Root().PersistentFlags().Lookup(f.Name) != nil {
				continue
			}
			if group.Title == connectionGroup && cmd.Flags().Lookup("admin") != nil {
				connection = append(connection, settingRow(f))
			} else {
				own = append(own, settingRow(f))
			}
		}
	}
	return own, connection
}

func commandSection(cmd *cobra.Command, flags []string, callsAdminPort bool) string {
	usage := strings.Join(cli.Synopsis(cmd), "\n")
	parts := []string{"## " + cmd.CommandPath() + "\n", codeBlock("text", usage), helpAsMarkdown(cmd)}
	if cmd.Example != "" {
		parts = append(parts, codeBlock("sh", cmd.Example))
	}
	switch {
	case cmd.Flags().Lookup("leave-timeout") != nil: // the command runs a node
		parts = append(parts, fmt.Sprintf("Its flags are listed in [Settings](settings.md#stint-%s).\n", cmd.Name()))
	case len(flags) > 0:
		parts = append(parts, manualTable("flag | default | description", flags))
	}
	if callsAdminPort {
		parts = append(parts, "It accepts the [connection flags](#connection-flags).\n")
	}
	return strings.Join(parts, "\n")
}

// helpAsMarkdown returns the description of a command. Paragraphs with indented lines keep their layout.
func helpAsMarkdown(cmd *cobra.Command) string {
	text := strings.TrimSpace(cmd.Long)
	if text == "" {
		text = cmd.Short + "."
	}
	escape := strings.NewReplacer("\n", " ", "*", `\*`, "<", "&lt;")
	var paragraphs []string
	for paragraph := range strings.SplitSeq(text, "\n\n") {
		if strings.Contains("\n"+paragraph, "\n ") {
			paragraphs = append(paragraphs, codeBlock("text", paragraph))
		} else {
			paragraphs = append(paragraphs, links(escape.Replace(paragraph))+"\n")
		}
	}
	return strings.Join(paragraphs, "\n")
}

// codeBlock fences a text, without the indent that help gives all of its lines.
func codeBlock(language, text string) string {
	if strings.HasPrefix(text, "  ") {
		text = regexp.MustCompile(`(?m)^  `).ReplaceAllString(text, "")
	}
	return "```" + language + "\n" + text + "\n```\n"
}
