package datadir

import (
	"strings"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// This package treats a file by its role. datafile.Role has the reasons.
var (
	stateFiles    = datafile.WithRoles(datafile.State)
	queueFiles    = datafile.WithRoles(datafile.Queue)
	historyFiles  = datafile.WithRoles(datafile.History)
	leftoverFiles = datafile.WithRoles(datafile.Leftover)
	// inheritedFiles is all that a node takes over from its earlier host name.
	inheritedFiles = datafile.WithRoles(datafile.State, datafile.Queue, datafile.Cache)
	// backupFiles precede the record in a backup.
	backupFiles = datafile.WithRoles(datafile.State, datafile.Cache, datafile.History)
)

// cutSuffix returns the name of a file without its suffix, if it is of one of the kinds.
func cutSuffix(file string, kinds []datafile.Kind) (name string, found bool) {
	for _, k := range kinds {
		if name, found := strings.CutSuffix(file, k.Suffix); found {
			return name, true
		}
	}
	return "", false
}
