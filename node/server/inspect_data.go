package server

import (
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

// This file lets a program choose a directory for Config.Data.

// DataWritten returns when a node last saved state in a directory. It returns the zero time if the directory has
// none, or cannot be listed.
func DataWritten(dir string, log *slog.Logger) time.Time {
	return awaitDisk(dir, log, func() time.Time { return datadir.LastWritten(dir) })
}

// DataRules returns some of the rules under which stopped nodes have counted requests in a directory, as POLICY/RULE.
// Checks without a policy have the rule "inline".
func DataRules(dir string, log *slog.Logger) []string {
	return awaitDisk(dir, log, func() (rules []string) {
		files, _ := os.ReadDir(dir) // whoever uses the directory reports the error
		for _, file := range files {
			if name, isUsage := strings.CutSuffix(file.Name(), datafile.Usage.Suffix); isUsage {
				rules = append(rules, usagehistory.StoredRules(dir, name)...)
			}
		}
		return rules
	})
}

// IsDataInUse reports whether a running node keeps its state in a directory.
func IsDataInUse(dir string, log *slog.Logger) bool {
	return awaitDisk(dir, log, func() bool { return datadir.IsInUse(dir) })
}
