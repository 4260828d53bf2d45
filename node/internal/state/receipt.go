package state

import "github.com/stint-limiter/stint/node/internal/state/replica"

// A Receipt describes how new records have reached the other members.
type Receipt struct {
	Stamp  int64    // of the first record
	Missed []string // members that did not respond
	// Newer is the record of a concurrent change that has superseded one of them, or nil.
	Newer replica.Value
	// Caveat says why the change may not last, or may undo another one. It is usually "".
	Caveat string
}
