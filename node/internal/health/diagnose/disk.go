package diagnose

import (
	"fmt"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// Saves returns a finding for each file whose latest save has failed.
func Saves(stores lifecycle.Stores) (findings []health.Finding) {
	for _, f := range stores.Failures() {
		text := fmt.Sprintf("This node cannot save %s (%s). It keeps retrying, but the changes are lost if all nodes stop.",
			f.File.Contents, textlist.FirstError(f.Err))
		findings = append(findings, health.Disk.Advises(text).Of(f.File.Contents))
	}
	return findings
}

// NoDataDirectory returns the finding for a node that runs from memory, although nobody has asked for that.
func NoDataDirectory(cause error) health.Finding {
	text := fmt.Sprintf("This node has no directory for its state (%s). Counters, overrides, blocks and usage are lost if all nodes stop. "+
		"Set --data to a directory that it can write, or to off.", textlist.FirstError(cause))
	return health.Disk.Holds(text)
}
