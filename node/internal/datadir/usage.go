package datadir

import (
	"slices"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// A node reads the usage files of other names too. This file says which, and deletes those that it has replaced.

// MayImport reports whether the usage under another name is part of this node's data. Otherwise it would reach
// a cluster without a decision of package provenance.
func (m *Memory) MayImport(name string) bool {
	m.mu.Lock()
	isPredecessor := name == m.next.Predecessor.Name
	m.mu.Unlock()
	return isPredecessor || m.node.isStandalone() || !m.node.pastOf(readSet(m.own.dir, name)).IsNewcomer
}

// DropImported deletes a usage file of which the node has saved a whole copy, if nothing else is left of that name.
func (m *Memory) DropImported(name string) {
	old := fileSet{dir: m.own.dir, name: name}
	if m.node.IsNamed || !old.hasOnlyHistory() {
		return
	}
	if err := old.remove(historyFiles...); err != nil {
		m.log.Warn("cannot delete the usage history of an earlier host name", "error", err, "hint", "this node has a copy, so you can delete it")
	}
}

func (s fileSet) hasOnlyHistory() bool {
	return !s.hasContent(datafile.Record) && !slices.ContainsFunc(stateFiles, s.hasContent)
}
