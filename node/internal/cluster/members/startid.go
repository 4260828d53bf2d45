package members

import (
	"fmt"
)

// Members ignore messages from an earlier run of a node. Start IDs, which identify runs, are
// timestamps. If a node's clock was ahead and is corrected, its next run has a lower start ID than
// its last one, and would be ignored until the clock has caught up. So the members tell a node
// which of its runs they know, and the node restarts if one of them is later than its own.

// A LaterStartError reports that the members ignore this run of the node. It must restart with a
// start ID above StartID.
type LaterStartError struct {
	StartID uint64
}

func (e *LaterStartError) Error() string {
	return fmt.Sprintf("the cluster knows a later start of this node (start ID %d): "+
		"another node has had its name, or the clock has moved backward", e.StartID)
}

// checkOwnRun handles a run of this node that another member knows. It never blocks.
func (m *Members) checkOwnRun(startID uint64) {
	if startID <= m.cfg.StartID {
		return
	}
	err := &LaterStartError{StartID: startID}
	if m.isSuperseded.Load() { // a graceful leave would wait in vain for its handoffs
		m.giveUpName(err)
		return
	}
	select {
	case m.fatal <- err:
	default:
	}
}

// sendLaterStarts tells each live member of a run that has its name and a later start ID.
//
// Only that member gets the message. Gossip may report a crashed run after the one that replaced it.
// The later run is then the live one, and the others must not hear that it has ended.
func (m *Members) sendLaterStarts() {
	for name, later := range m.table.laterStarts() {
		message := encodeEndedRuns([]endedRun{{name: name, startID: later.startID}})
		m.wg.Go(func() { _ = m.ml.SendReliable(asNode(name, later.addr), message) }) // greetLoop repeats it
	}
}

// laterStarts returns the live members of which a later run is known, by name. Each has its current
// address, and the start ID of that run.
func (t *table) laterStarts() map[string]run {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]run{}
	for name, p := range t.peers {
		if p.state.live() && p.latestStart > p.meta.startID {
			all[name] = run{p.addr, p.latestStart}
		}
	}
	return all
}
