package members

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/stint-limiter/stint/node/internal/cluster/affiliation"
	"github.com/stint-limiter/stint/node/internal/cluster/provenance"
)

// This file counts the addresses of the seeds by what is there. Its callers hold seedsMu.

// A seedAddr is one address of another node among the seeds, or a host name that has none.
type seedAddr struct {
	affiliation.Seed
	outcome Seed // of the last join or lookup
}

func (a seedAddr) isSilent() bool {
	return a.outcome.State == SeedUntried || a.outcome.State == SeedSilent
}

// seedAddrs returns each address once.
func (m *Members) seedAddrs() (list []seedAddr) {
	seen := map[netip.AddrPort]bool{}
	for _, s := range m.seeds {
		if len(s.addrs) == 0 {
			list = append(list, seedAddr{affiliation.Seed{Addr: s.text}, Seed{State: SeedNoName}})
		}
		counts := m.countedAddrs(s)
		for _, a := range s.addrs {
			o := s.outcomes[a]
			if seen[a] || !counts(a) || !m.hasOtherAt(a, o) {
				continue
			}
			seen[a] = true
			isMember := m.table.memberAt(a) != "" || o.State == SeedAdmitted // a member may advertise another address
			wasMember := m.cfg.FormerMembers[nodeIDAt(a)] != ""
			list = append(list, seedAddr{affiliation.Seed{Addr: a.String(), IsMember: isMember, WasMember: wasMember, Cluster: o.cluster}, o})
		}
	}
	return list
}

// AwaitedSeeds describes the addresses in --join at which a provisional cluster has never had a member.
type AwaitedSeeds struct {
	Count     int
	First     string // one of them
	Of        int    // all addresses, including this node's
	Silent    int    // see View.SilentSeeds
	Rejecting int    // a node runs there, and its settings rule out a join
	Rejection string // the first of their reasons, for an operator
	// IsOneSided says that a seed has another secret, and does not try to join this node. So it is probably a member
	// of a running cluster, and not another new node.
	IsOneSided bool
}

// countSeeds fills in the fields of a view that count addresses.
func (m *Members) countSeeds(v *View) {
	addrs := m.seedAddrs()
	v.Awaited.Of = 1 + len(addrs)
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range addrs {
		switch {
		case a.IsMember:
			v.LiveSeeds++
		case a.isSilent():
			v.SilentSeeds++
		case a.outcome.State.verdict() != provenance.Belongs,
			a.Cluster != 0 && m.self.Cluster != 0 && !m.self.Includes(a.Cluster):
			v.ForeignSeed = cmp.Or(v.ForeignSeed, a.outcome.Why)
		}
		if m.affiliation.Awaits(a.Seed) {
			v.Awaited.add(a)
			v.Awaited.IsOneSided = v.Awaited.IsOneSided || (a.outcome.State == SeedSecret && !m.heardOtherSecret.Load())
		}
	}
}

func (s *AwaitedSeeds) add(a seedAddr) {
	s.Count++
	s.First = cmp.Or(s.First, a.Addr)
	switch {
	case a.isSilent():
		s.Silent++
	case slices.Contains([]SeedState{SeedSecret, SeedConstants, SeedHashKey}, a.outcome.State):
		s.Rejecting++
		s.Rejection = cmp.Or(s.Rejection, a.outcome.Why)
	}
}
