package main

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/cmd/stint/internal/show"
)

// This file makes what cobra says of commands readable: help in 80 columns, values to complete, and an example where arguments are missing.

// helpWidth is how wide a terminal is at least.
const helpWidth = 80

// makeReadable prepares a command and all below it. Their flags must be complete.
func makeReadable(cmd *cobra.Command) {
	cobra.AddTemplateFunc("flags", flagHelp)
	usage := cmd.UsageTemplate()
	for _, of := range []string{"LocalFlags", "InheritedFlags"} {
		usage = strings.ReplaceAll(usage, "."+of+".FlagUsages | trimTrailingWhitespaces", "flags ."+of)
	}
	cmd.SetUsageTemplate(usage)
	cli.Each(cmd, func(c *cobra.Command) {
		c.Long, c.Example = reflow(c.Long), spaces.ReplaceAllString(c.Example, "$1  #")
		for _, flags := range []*pflag.FlagSet{c.Flags(), c.PersistentFlags()} {
			flags.VisitAll(func(f *pflag.Flag) { completeFlag(c, f) })
		}
		completeArguments(c)
		if args := c.Args; args != nil {
			c.Args = func(c *cobra.Command, given []string) error { return withExample(c, args(c, given)) }
		}
	})
}

// flagHelp lists flags, each with its text below it.
func flagHelp(flags *pflag.FlagSet) string {
	var b strings.Builder
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden {
			return
		}
		value, text := pflag.UnquoteUsage(f)
		name := show.If(f.Shorthand != "", "-"+f.Shorthand+", ") + strings.TrimRight("--"+f.Name+" "+value, " ")
		if !slices.Contains([]string{"", "[]", "false", "0", "0s"}, f.DefValue) && !strings.Contains(text, "(default") {
			text += " (default " + f.DefValue + ")"
		}
		b.WriteString("  " + name + "\n" + wrap(text, "        "))
	})
	return strings.TrimRight(b.String(), "\n")
}

// wrap breaks a text between words, and puts an indent in front of each line.
func wrap(text, indent string) string {
	var b strings.Builder
	line := indent
	for _, word := range strings.Fields(text) {
		if len([]rune(line))+1+len([]rune(word)) > helpWidth && line != indent {
			b.WriteString(line + "\n")
			line = indent
		}
		if line != indent {
			line += " "
		}
		line += word
	}
	return b.String() + line + "\n"
}

// spaces are those that line comments up in examples.
var spaces = regexp.MustCompile(`(\S) +#`)

// reflow wraps the paragraphs of a text. Indented lines stay as they are.
func reflow(text string) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		if !strings.Contains("\n"+p, "\n ") {
			paragraphs[i] = strings.TrimSuffix(wrap(p, ""), "\n")
		}
	}
	return strings.Join(paragraphs, "\n\n")
}

// withExample turns cobra's count of arguments into the command's usage, with an example.
func withExample(cmd *cobra.Command, err error) error {
	if err == nil || !strings.Contains(err.Error(), "arg(s)") {
		return err
	}
	text := "usage: " + strings.TrimSuffix(cmd.UseLine(), " [flags]")
	if example, _, _ := strings.Cut(strings.TrimSpace(cmd.Example), "\n"); example != "" {
		example, _, _ = strings.Cut(example, "  #")
		text += "; for example: " + strings.TrimSpace(example)
	}
	return errors.New(text)
}
