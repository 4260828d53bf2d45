package datadir

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// While a node cannot save a file, an empty marker stands beside it, from which the next start learns of the loss. A
// marker needs no block, so it fits on a full volume. Its modification time is that of the first failure.

// irreplaceableFiles are those whose changes the node cannot fetch again.
var irreplaceableFiles = []datafile.Kind{datafile.Snapshot, datafile.Overrides, datafile.Usage}

func (s fileSet) unsavedMarker(kind datafile.Kind) string { return s.path(kind) + ".unsaved" }

// MarkUnsaved records which files are out of date. It replaces what an earlier call or run has recorded. m may be nil.
func (m *Memory) MarkUnsaved(kinds []datafile.Kind) {
	if m == nil {
		return
	}
	for _, kind := range irreplaceableFiles {
		marker := m.own.unsavedMarker(kind)
		if !slices.Contains(kinds, kind) {
			_ = os.Remove(marker)
		} else if f, err := os.OpenFile(marker, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600); err == nil { // health has the disk's error
			_ = f.Close()
		}
	}
}

// takeUnsavedMarkers moves those of a predecessor to the node's own name.
func (s fileSet) takeUnsavedMarkers(from fileSet) {
	for _, kind := range irreplaceableFiles {
		_ = os.Rename(from.unsavedMarker(kind), s.unsavedMarker(kind)) // there is usually none
	}
}

// describeUnsaved reports what the last run could not save, or returns "".
func (s fileSet) describeUnsaved() string {
	var lost []string
	for _, kind := range irreplaceableFiles {
		if info, err := os.Stat(s.unsavedMarker(kind)); err == nil {
			lost = append(lost, fmt.Sprintf("%s (since %s)", kind.Contents, info.ModTime().UTC().Format(time.RFC3339)))
		}
	}
	if len(lost) == 0 {
		return ""
	}
	return "The last run of this node could not save " + strings.Join(lost, "; ") + ". It has started from the files as they " +
		"were before, so later changes that no other node had are lost. Check the disk, and make lost overrides, blocks and pushes again."
}
