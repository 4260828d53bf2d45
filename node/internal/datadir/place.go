package datadir

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// A place is the part of a record that says where the files were in use.
type place struct {
	// Join is Node.Join, with nameSeparator between the entries. A node that has moved keeps the old value until
	// it is in a cluster. So a wrong --join changes nothing.
	Join        string `json:"join,omitempty"`
	IsJoinKnown bool   `json:"join_known,omitempty"`
	// Origin is provenance.State.Origin.
	Origin uint64 `json:"origin,string,omitempty"`
	// IsCopy says that the files are inherited or from a backup, so their node may still run elsewhere.
	IsCopy bool `json:"copy,omitempty"`
}

func (n Node) place(origin uint64) place {
	return place{Join: strings.Join(n.Join, nameSeparator), IsJoinKnown: true, Origin: origin}
}

func (n Node) isStandalone() bool { return len(n.Join) == 0 }

// staysAt reports whether most entries of the shorter --join are in the longer one. That is so when a cluster
// grows, shrinks or replaces a machine: a,b,c may become a,b,c,d,e or a,b,d, but not c,d,e.
func (n Node) staysAt(p place) bool {
	former := strings.Fields(p.Join)
	common := 0
	for _, entry := range former {
		if slices.Contains(n.Join, entry) {
			common++
		}
	}
	return 2*common > min(len(former), len(n.Join))
}

// A Past says where a node's files come from. Package provenance decides what follows from it.
type Past struct {
	// IsNewcomer says that they were written without --join, or in a cluster with another --join.
	IsNewcomer bool
	// WasMeantToJoin says that they were written by a node that has found nobody in its --join, which may have been wrong.
	WasMeantToJoin bool
	// Origin is provenance.State.Origin. It is 0 for a single node that has none yet.
	Origin uint64
}

// pastOf returns the past that the files have for this node.
func (n Node) pastOf(s fileSet) Past {
	p := s.record.place
	if cluster := roster.Peek(s.dir, s.name).Cluster; cluster != 0 && n.hasLeft(p) {
		return Past{IsNewcomer: true, Origin: cluster}
	}
	wasAlone := s.hasRecord && !s.hasContent(datafile.Roster) // before there were records, members had no roster either
	wasMeantToJoin := wasAlone && p.Origin == 0 && p.Join != "" && !n.isStandalone()
	return Past{IsNewcomer: wasAlone && !wasMeantToJoin, WasMeantToJoin: wasMeantToJoin, Origin: p.Origin}
}

// hasLeft reports whether the files of a member are now used in another place.
func (n Node) hasLeft(p place) bool {
	switch {
	case n.isStandalone(): // a member that has only lost its --join waits for the others to call
		return p.IsCopy && p.Join != ""
	case !p.IsJoinKnown:
		return p.IsCopy
	}
	return !n.staysAt(p)
}

// placeOfCopy returns the place of the files that the node inherits.
func (n Node) placeOfCopy(from fileSet) place {
	p := from.record.place
	if !from.hasRecord && roster.Peek(from.dir, from.name).Cluster == 0 {
		p = n.place(0) // nothing says where they were
	}
	p.IsCopy = true
	return p
}

// arrive returns the past of the node's own files, and the place to record for them.
func (n Node) arrive(own fileSet) (Past, place, error) {
	past := n.pastOf(own)
	switch {
	case !past.IsNewcomer:
		return past, n.place(past.Origin), nil
	case n.isStandalone() && own.hasContent(datafile.Roster): // the copy of a member becomes a single node
		return Past{IsNewcomer: true}, n.place(0), own.remove(datafile.Roster)
	case n.isStandalone():
		return past, n.place(past.Origin), nil
	}
	return past, own.record.place, nil
}

// Past returns where the node's files come from. m may be nil.
func (m *Memory) Past() Past {
	if m == nil {
		return Past{}
	}
	return m.past
}

// Settle records the origin of the node's data, and its new place once it has stored the ID of its cluster. m may be nil.
func (m *Memory) Settle(cluster, origin uint64) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	here := m.node.place(origin)
	if m.next.MustSetAside || m.next.place == here || roster.Peek(m.own.dir, m.own.name).Cluster != cluster {
		return
	}
	m.next.Origin = origin
	if cluster != 0 {
		m.next.place = here
	}
	m.save()
}
