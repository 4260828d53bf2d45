package lifetime

import "github.com/stint-limiter/stint/transport"

// A Keeper gets the records of the requests whose checks it has left unrecorded. It is a node, or a
// client that sends them to one.
type Keeper interface {
	Record(*Record)
	// Running adds to the number of allowed requests that have no record yet, which a crash would
	// lose. An integration adds 1 when such a request starts, and -1 after its Record.
	Running(delta int)
}

// A Node is a Checker in the same process, which keeps the records.
type Node interface {
	transport.Checker
	transport.Blocker
	transport.BlockWatcher
	Keeper
}

// LeavesUnrecorded reports whether a node must keep the checks of r out of its records. If they have a
// source, that learns who wants its record.
func LeavesUnrecorded(r *transport.Request, node Keeper) bool {
	if r.Unrecorded || r.Source == nil || !r.Source.Owns(r) {
		return r.Unrecorded
	}
	r.Source.Entrust(node)
	return true
}
