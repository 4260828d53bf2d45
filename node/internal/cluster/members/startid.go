package members

import "fmt"

// Members ignore messages from an earlier run of a node. Start IDs, which identify runs, are
// timestamps. If a node's clock was ahead and is corrected, its next run has a lower start ID than
// its last one, and would be ignored until the clock has caught up. So the members tell a node
// which of its runs they know, and the node restarts if one of them is later than its own.

// A LaterStartError reports that the members know a run of this node with a later start ID. The
// node must restart with a higher one.
type LaterStartError struct{ StartID uint64 }

func (e *LaterStartError) Error() string {
	return fmt.Sprintf("the cluster knows a later start of this node (start ID %d): the clock has moved backward since then", e.StartID)
}

// checkOwnRun handles a run of this node that another member knows. It never blocks.
func (m *Members) checkOwnRun(startID uint64) {
	if startID <= m.cfg.StartID {
		return
	}
	select {
	case m.fatal <- &LaterStartError{startID}:
	default:
	}
}
