package cli

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Settings with a wrong name or a wrong value. A flag or a key of the settings file that nobody
// knows ends the command. A variable does not, because other programs may have variables that begin
// with STINT_ too. A node logs it.

// FlagError says what is wrong with a flag, in the words that Settle has for variables and for the
// settings file.
func FlagError(cmd *cobra.Command, err error) error {
	var value *pflag.InvalidValueError
	var unknown *pflag.NotExistError
	switch {
	case errors.As(err, &value):
		f := value.GetFlag()
		return fmt.Errorf("--%s %q: %w", f.Name, value.GetValue(), wanted(f, errors.Unwrap(err)))
	case errors.As(err, &unknown) && unknown.GetSpecifiedShortnames() == "":
		return fmt.Errorf("%w (%s --help lists them)%s", err, cmd.CommandPath(), didYouMean(func(flag string) string { return "--" + flag }, unknown.GetSpecifiedName(), cmd))
	}
	return err
}

// A StrayVariable looks like a setting of the command that runs, and is none.
type StrayVariable struct{ Name, Hint string }

// StrayVariables has those of this process. Settle sets it, before a node has its log.
var StrayVariables []StrayVariable

// findStray returns the variables among name=value pairs that look like settings and are none.
func findStray(cmd *cobra.Command, environ []string) (stray []StrayVariable) {
	known := allFlagNames(cmd.Root())
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		flag, ours := flagOf(name)
		if !ours || value == "" || flag == "token" || known[flag] || serviceLink.MatchString(name) {
			continue
		}
		stray = append(stray, StrayVariable{name, didYouMean(envName, flag, cmd)})
	}
	return stray
}

// serviceLink matches the variables that Kubernetes sets for each Service whose name begins with
// stint, such as STINT_ADMIN_PORT_7073_TCP_ADDR.
var serviceLink = regexp.MustCompile(`_SERVICE_(HOST|PORT)(_|$)|_PORT(_[0-9]+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?)?$`)

// flagOf returns the flag that a variable would stand for, and whether it has the form of a
// setting's variable.
func flagOf(variable string) (flag string, ours bool) {
	name, ours := strings.CutPrefix(variable, "STINT_")
	return strings.ToLower(strings.ReplaceAll(name, "_", "-")), ours
}

// allFlagNames returns the flags of a command and of those below it. Several commands may have the
// same environment.
func allFlagNames(cmd *cobra.Command) map[string]bool {
	all := map[string]bool{}
	Each(cmd, func(c *cobra.Command) {
		c.Flags().VisitAll(func(f *pflag.Flag) { all[f.Name] = true })
	})
	return all
}

// didYouMean returns "; did you mean --port?", or "" if no flag of the command is near. Cobra finds
// near names of commands, so the flags pose as such.
func didYouMean(written func(flag string) string, name string, cmd *cobra.Command) string {
	all := cobra.Command{SuggestionsMinimumDistance: 2}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		all.AddCommand(&cobra.Command{Use: f.Name, Hidden: f.Hidden, Run: func(*cobra.Command, []string) {}})
	})
	near := all.SuggestionsFor(name)
	slices.Sort(near)
	for i, flag := range near {
		near[i] = written(flag)
	}
	if len(near) == 0 {
		return ""
	}
	return "; did you mean " + strings.Join(near, " or ") + "?"
}
