package facts

import (
	"fmt"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
)

const (
	// ResetKind is the kind of a Reset.
	ResetKind = "reset"
	// maxRecordsWithResets keeps resets from crowding out overrides and blocks.
	maxRecordsWithResets = 150_000
)

// A Reset takes an operator's reset of counters to other regions. See package regions.
type Reset struct {
	replica.Header
	// Counters is an encoded block of charges.
	Counters []byte `json:"counters,omitempty"`
	// Region is where the reset was made.
	Region string `json:"region,omitempty"`
}

// NewReset returns a reset with a random ID, which lasts until its counters would have ended anyway.
func NewReset(id uint64, region string, counters []byte, until time.Time) *Reset {
	return &Reset{Kind: ResetKind, Key: strconv.FormatUint(id, 16), Region: region, Counters: counters, Expires: until.UnixMilli()}
}

// LogEntry implements replica.Loggable.
func (r *Reset) LogEntry() (string, []any) { return "reset for all regions", []any{"region", r.Region} }

func admitReset(_, _ *replica.Entry, held replica.Counts) error {
	if held.All >= maxRecordsWithResets {
		return fmt.Errorf("the nodes already retain %d overrides, blocks and resets", maxRecordsWithResets)
	}
	return nil
}
