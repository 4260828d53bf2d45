package lateends

import (
	"fmt"
	"regexp"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/transport/admission"
)

const format = 1

// A batch is the content of one file. Its names are fixed.
type batch[Entry any] struct {
	Format int `json:"format"`
	// First is the number of entries before this batch. A write that seems to have failed is repeated, so batches may overlap.
	First   int     `json:"first"`
	Entries []Entry `json:"entries"`
	// IsLast says that the run has no other requests.
	IsLast bool `json:"last,omitempty"`
}

// An entry has either checks or a record.
type entry struct {
	Checks admission.SavedChecks  `json:"checks,omitempty"`
	Record *admission.SavedRecord `json:"record,omitempty"`
}

// pathOf returns paths that sort in the order of their numbers.
func pathOf(dir, node string, startID uint64, number int) string {
	return datafile.Ends.Path(dir, fmt.Sprintf("%s.%d.%08d", node, startID, number))
}

// fileName matches the names of pathOf. Its groups are the node and the start ID.
var fileName = regexp.MustCompile(`^(.+)\.(\d+)\.\d+` + regexp.QuoteMeta(datafile.Ends.Suffix) + `$`)
