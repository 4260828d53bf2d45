package members

import "fmt"

// A member ignores what an earlier run of a node still says. It knows runs by their start IDs,
// which are times. If a node's clock was ahead and an operator has put it right, the next run has a
// lower start ID than the last one, and the others would ignore it until the clock has caught up.
// So the others tell a node which runs of it they know, and a node that is older than one of them
// starts again.

// A LaterStartError says that the members know a run of this node with a later start ID. The node
// must start again with a higher one.
type LaterStartError struct{ StartID uint64 }

func (e *LaterStartError) Error() string {
	return fmt.Sprintf("the cluster knows a later start of this node (start ID %d): the clock has moved backward since then", e.StartID)
}

// checkOwnRun takes a run of this node that another member knows. It never blocks.
func (m *Members) checkOwnRun(startID uint64) {
	if startID <= m.cfg.StartID {
		return
	}
	select {
	case m.fatal <- &LaterStartError{startID}:
	default:
	}
}
