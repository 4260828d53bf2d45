package main

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/docs/manual"
)

// connectionGroup is the title of the flags that all commands share that call a node.
const connectionGroup = "Connection"

// auditFlags are the same in every command that changes something, so the page lists them once.
var auditFlags = []string{"author", "reason"}

const flagColumns = "flag | default | description"

// listedCommands returns the commands that the manual has, in the order of the help.
func listedCommands() (commands []*cobra.Command) {
	root := newRoot()
	addCompletionCommand(root)
	cli.Each(root, func(cmd *cobra.Command) {
		if cmd != root && !cmd.Hidden && cmd.Parent().Name() != "completion" {
			commands = append(commands, cmd)
		}
	})
	return commands
}

func onlyHoldsOthers(cmd *cobra.Command) bool {
	flags := commandFlags(cmd)
	return cmd.HasSubCommands() && len(flags.own) == 0 && len(flags.connection) == 0 && cmd.Name() != "completion"
}

// A reader of a checkout lacks the site's sections, and finds each command by its name on the short page.
func TestDocsNameEveryCommand(t *testing.T) {
	const page = "docs/reference/commands.md"
	_, rows, _ := strings.Cut(manual.Section(t, page, "Commands by task"), "|---|---|\n")
	var named, commands []string
	for _, m := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(rows, -1) {
		named = append(named, "stint "+m[1])
	}
	for _, cmd := range slices.DeleteFunc(listedCommands(), onlyHoldsOthers) {
		commands = append(commands, cmd.CommandPath())
	}
	slices.Sort(named)
	slices.Sort(commands)
	if !slices.Equal(named, commands) {
		t.Errorf("%s names the commands\n%q, want\n%q", page, named, commands)
	}
}

// commandsReference returns the flags that many commands have in common, and a section with each command's help.
func commandsReference() string {
	var sections, connection, audit []string
	for _, cmd := range listedCommands() {
		flags := commandFlags(cmd)
		connection = appendMissing(connection, flags.connection)
		audit = appendMissing(audit, flags.audit)
		sections = append(sections, commandSection(cmd, flags))
	}
	return "## Connection flags\n\nCommands that call the admin port also have these flags:\n\n" + manualTable(flagColumns, connection) +
		"\n## Audit flags\n\nCommands that make a change record who made it, and why:\n\n" + manualTable(flagColumns, audit) +
		"\n" + strings.Join(sections, "\n")
}

func appendMissing(rows, more []string) []string {
	for _, row := range more {
		if !slices.Contains(rows, row) {
			rows = append(rows, row)
		}
	}
	return rows
}

// commandSection returns a command's help as Markdown.
func commandSection(cmd *cobra.Command, flags flagRows) string {
	level := "###"
	if cmd.Parent() == cmd.Root() {
		level = "##"
	}
	parts := []string{
		level + " " + cmd.CommandPath() + "\n",
		codeBlock("text", cli.Synopsis(cmd)),
		helpAsMarkdown(cmp.Or(cmd.Long, cmd.Short+".")),
	}
	if !onlyHoldsOthers(cmd) { // its examples would repeat theirs
		parts = append(parts, codeBlock("sh", unindent(cmd.Example)))
	}
	switch {
	case cmd.Flags().Lookup("leave-timeout") != nil: // the command runs a node
		parts = append(parts, fmt.Sprintf("Its flags are in [Settings](settings.md#%s).\n", anchorOf(cmd.CommandPath())))
	case len(flags.own) > 0:
		parts = append(parts, manualTable(flagColumns, flags.own))
	}
	var shared []string
	if len(flags.connection) > 0 {
		shared = append(shared, "the [connection flags](#connection-flags)")
	}
	if len(flags.audit) > 0 {
		shared = append(shared, "the [audit flags](#audit-flags)")
	}
	if len(shared) > 0 {
		parts = append(parts, "It takes "+strings.Join(shared, " and ")+".\n")
	}
	return strings.Join(parts, "\n")
}

// flagRows are the table rows of a command's flags, by the table that lists them.
type flagRows struct{ own, connection, audit []string }

func commandFlags(cmd *cobra.Command) (rows flagRows) {
	for _, group := range cli.FlagGroups(cmd.Flags()) {
		for _, f := range group.Flags {
			if cmd.Root().PersistentFlags().Lookup(f.Name) != nil {
				continue
			}
			switch {
			case slices.Contains(auditFlags, f.Name):
				rows.audit = append(rows.audit, settingRow(f))
			case group.Title == connectionGroup && cmd.Flags().Lookup("admin") != nil:
				rows.connection = append(rows.connection, settingRow(f))
			default:
				rows.own = append(rows.own, settingRow(f))
			}
		}
	}
	return rows
}

// keyParagraph begins the paragraph that the help of many commands has about their argument KEY.
const keyParagraph = "KEY identifies a caller"

var markdownEscapes = strings.NewReplacer("*", `\*`, "<", "&lt;")

// helpAsMarkdown converts the description of a command. Indented lines become a code block.
func helpAsMarkdown(text string) string {
	var blocks []string
	for paragraph := range strings.SplitSeq(strings.TrimSpace(text), "\n\n") {
		if strings.HasPrefix(paragraph, keyParagraph) {
			blocks = append(blocks, "KEY [names a caller](overrides.md#naming-a-caller).\n")
			continue
		}
		sentences, indented, hasIndented := strings.Cut("\n"+paragraph, "\n  ")
		if sentences != "" {
			line := strings.Join(strings.Fields(sentences), " ")
			blocks = append(blocks, links(markdownEscapes.Replace(line))+"\n")
		}
		if hasIndented {
			blocks = append(blocks, codeBlock("text", unindent(indented)))
		}
	}
	return strings.Join(blocks, "\n")
}

// unindent returns the lines of a text without the two spaces by which help indents them.
func unindent(text string) (lines []string) {
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, strings.TrimPrefix(line, "  "))
	}
	return lines
}

func codeBlock(language string, lines []string) string {
	return "```" + language + "\n" + strings.Join(lines, "\n") + "\n```\n"
}

func TestHelpAsMarkdown(t *testing.T) {
	const help = "Run \"stint block --dry-run\".\n\nAdd --for to match\ncorp-*.\n\n" +
		"KEY identifies a caller, as in user=42.\n\nExit status:\n  0  done\n  1  not done"
	const want = "Run `stint block --dry-run`.\n\nAdd `--for` to match corp-\\*.\n\n" +
		"KEY [names a caller](overrides.md#naming-a-caller).\n\nExit status:\n\n```text\n0  done\n1  not done\n```\n"
	if got := helpAsMarkdown(help); got != want {
		t.Errorf("helpAsMarkdown(%q) = %q, want %q", help, got, want)
	}
}

// The section of each command that runs no node has every flag and example of its --help.
func TestCommandSectionsHaveFlagsAndExamples(t *testing.T) {
	page := commandsReference()
	eachCommand(t, func(t *testing.T, cmd *cobra.Command) {
		if cmd.Hidden || !cmd.HasParent() {
			return
		}
		_, section, found := strings.Cut(page, "## "+cmd.CommandPath()+"\n")
		if !found {
			t.Fatal("the page has no section for the command")
		}
		section, _, _ = strings.Cut(section, "\n##")
		if cmd.HasSubCommands() && !cmd.HasAvailableLocalFlags() {
			return
		}
		for line := range strings.SplitSeq(cmd.Example, "\n") {
			if !strings.Contains(section, strings.TrimSpace(line)) {
				t.Errorf("the section lacks the example %q", line)
			}
		}
		if strings.Contains(section, "(settings.md#") {
			return
		}
		for _, heading := range []string{"Connection flags", "Audit flags"} {
			if strings.Contains(section, "(#"+anchorOf(heading)+")") {
				_, shared, _ := strings.Cut(page, "## "+heading+"\n")
				shared, _, _ = strings.Cut(shared, "\n##")
				section += shared
			}
		}
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
			if !strings.Contains(section, settingRow(f)) && !f.Hidden {
				t.Errorf("the section lacks the flag --%s", f.Name)
			}
		})
	})
}
