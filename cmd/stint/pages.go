//go:build pages

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
)

// With the build tag "pages", the program only generates the man pages and shell completions for the
// release packages.
//
//	SOURCE_DATE_EPOCH=$(git log -1 --format=%ct) go run -tags pages ./cmd/stint DIR
func init() {
	if err := writePages(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func writePages(dir string) error {
	epoch, err := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	if err != nil {
		return fmt.Errorf("read the date of the manual pages from SOURCE_DATE_EPOCH: %w", err)
	}
	date := time.Unix(epoch, 0).UTC().Format(time.DateOnly)
	root := newRoot()
	cli.Each(root, func(c *cobra.Command) {
		name := strings.ReplaceAll(c.CommandPath(), " ", "-")
		err = errors.Join(err, os.WriteFile(filepath.Join(dir, name+".1"), []byte(manualPage(c, name, date)), 0o644))
	})
	return errors.Join(err,
		root.GenBashCompletionFileV2(filepath.Join(dir, "stint.bash"), true),
		root.GenZshCompletionFile(filepath.Join(dir, "stint.zsh")),
		root.GenFishCompletionFile(filepath.Join(dir, "stint.fish"), true))
}

// manualPage turns a command's --help into a man page.
func manualPage(c *cobra.Command, name, date string) string {
	var help strings.Builder
	c.SetOut(&help)
	_ = c.Help() // writing to a strings.Builder cannot fail
	return fmt.Sprintf(".TH %s 1 %s \"Stint %s\" Stint\n.SH NAME\n%s \\- %s\n.SH DESCRIPTION\n.in 0\n.nf\n%s\n.fi\n",
		strings.ToUpper(name), date, ownVersion(), name, roff(c.Short), roff(help.String()))
}

// roff escapes text so that man shows it verbatim.
func roff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`, "\n.", "\n\\&.", "\n'", "\n\\&'").Replace(text)
	if strings.HasPrefix(text, ".") || strings.HasPrefix(text, "'") {
		text = `\&` + text
	}
	return text
}
