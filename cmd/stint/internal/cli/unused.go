package cli

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// An UnusedSetting is a configuration key or an environment variable that only other commands read.
// It is not an error, because several commands may share a file or an environment.
type UnusedSetting struct {
	Origin   string   // STINT_BACKEND, or stint.yaml:3: backend. It omits the value, which may be secret.
	Commands []string // the commands that read it, such as "stint proxy"
}

// UnusedSettings lists those of this process. ApplySettings sets it before a node has a logger.
var UnusedSettings []UnusedSetting

// findUnusedSettings returns the keys of the file at path, and the variables among name=value pairs,
// that have no effect on cmd.
func findUnusedSettings(cmd *cobra.Command, path string, keys map[string]setting, environ []string) []UnusedSetting {
	var unused []UnusedSetting
	add := func(flag, origin string) {
		if commands := commandsWith(cmd.Root(), flag); cmd.Flags().Lookup(flag) == nil && len(commands) > 0 {
			unused = append(unused, UnusedSetting{origin, commands})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(keys)) {
		add(name, fmt.Sprintf("%s:%d: %s", path, keys[name].line, name))
	}
	for _, variable := range environ {
		name, value, _ := strings.Cut(variable, "=")
		if flag, ours := flagOf(name); ours && value != "" {
			add(flag, name)
		}
	}
	return unused
}

// commandsWith returns the commands that have a flag.
func commandsWith(root *cobra.Command, flag string) (paths []string) {
	Each(root, func(c *cobra.Command) {
		if c.Flags().Lookup(flag) != nil {
			paths = append(paths, c.CommandPath())
		}
	})
	return paths
}
