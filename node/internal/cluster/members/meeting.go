package members

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// In a join, each side sees the other's members, and decides whether both are one cluster.

// A party is the other side of a join.
type party struct {
	cluster uint64         // the ID that prevails among its live members; 0: none has one
	members map[string]run // the live ones, by name

	isRunning     bool // one of them serves under that ID
	isAcquainted  bool // one of them has this cluster's ID, or is a run that this node knows
	hasOldRelease bool // one of them runs release 0.6.0
	hasOwnName    bool // its list has this node's name, even if as dead
	isAtSeed      bool // one of them has an address of this node's seeds
	hasSameSeeds  bool // one of them has the same Config.Seeds as this node
	requestsOurs  bool // the seeds of one of them lead to this node's cluster
	hasRestarted  bool // all are members of this node's cluster that have restarted in place
	isAwaited     bool // it is the first cluster that this node's seeds have ever led to
}

func (m *Members) describeParty(nodes []*memberlist.Node) (p party) {
	self := m.own()
	p.members = map[string]run{}
	for _, n := range nodes {
		p.hasOwnName = p.hasOwnName || n.Name == m.cfg.Name
		other, err := decodeMeta(n.Meta)
		if err != nil || !isLive(n) || !validName(n.Name) {
			continue
		}
		if prevails(other.Cluster, other.Serving, p.cluster, p.isRunning) {
			p.cluster = other.Cluster
			p.isRunning = other.Serving
		}
		isSelf := n.Name == m.cfg.Name && other.startID == self.startID
		p.members[n.Name] = run{hostPort(n.Addr, n.Port), other.startID}
		p.isRunning = p.isRunning || (other.Serving && other.Cluster == p.cluster)
		p.isAcquainted = p.isAcquainted || isSelf || m.isOwnCluster(other.Cluster) || m.table.knowsRun(n.Name, other.startID)
		p.hasOldRelease = p.hasOldRelease || !other.hasIdentity()
		p.isAtSeed = p.isAtSeed || m.isSeed(hostPort(n.Addr, n.Port))
		p.hasSameSeeds = p.hasSameSeeds || (other.SeedsHash != 0 && other.SeedsHash == self.SeedsHash)
		p.requestsOurs = p.requestsOurs || (other.Requested != 0 && other.Requested == self.Cluster)
	}
	// A single node founds no cluster, so it has brought its ID from elsewhere.
	p.hasRestarted = len(p.members) > 1 && m.table.knowsAll(p.members)
	p.isAwaited = p.isAtSeed && m.cfg.Identity.Cluster == 0 && !m.hasFoundCluster.Load()
	return p
}

// isSeed reports whether a seed has this address of another node.
func (m *Members) isSeed(a netip.AddrPort) bool {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	return m.isOther(a) && slices.ContainsFunc(m.seeds, func(s *seed) bool { return slices.Contains(s.addrs, a) })
}

// belongsWith reports whether a node is meant to be in one cluster with a party that has another ID.
//
// Nodes can found two clusters by accident, for example if DNS shows each only some of the others. Their seeds
// then lead to each other, or are the same. A reused address leads only one way. So do seeds that start late, or
// that restart together without their disks, which is why those cases need evidence of their own.
func (p party) belongsWith(self affiliation, isCalledBack bool) bool {
	isRequested := self.Requested == p.cluster
	switch {
	case p.isAcquainted:
		return true
	case self.Cluster == 0:
		return isRequested || (p.hasSameSeeds && p.isAtSeed) || isCalledBack
	case p.hasSameSeeds:
		return isRequested || p.requestsOurs
	}
	return isRequested && (p.requestsOurs || p.isAwaited || p.hasRestarted)
}

// isCalledBack reports whether this node may be a member of the party that has restarted without its disk, and
// without a seed that works. Such a node can only serve alone until its cluster calls.
func (m *Members) isCalledBack(p party) bool {
	self := m.own()
	if !self.Serving || len(m.table.liveAddrs()) > 0 {
		return false
	}
	return m.Alone() || p.hasSameSeeds || (self.BeganAlone && p.hasOwnName)
}

// meet makes one cluster of this node's and the party's, if they belong together.
func (m *Members) meet(p party) {
	self := m.own()
	if p.cluster == 0 || p.cluster == self.Cluster || !p.belongsWith(self.affiliation, m.isCalledBack(p)) {
		return
	}
	if self.Cluster == 0 && !p.isAcquainted {
		m.hasFoundCluster.Store(true)
	}
	m.followCluster(p.cluster, p.isRunning)
	m.mu.Lock()
	defer m.mu.Unlock()
	// A starting node may have brought its ID from a cluster that runs elsewhere. It must drop that first.
	if p.isRunning && p.cluster != m.self.Cluster {
		m.absorbed = p.cluster
	}
}

// otherClusterFormat begins the refusal of another cluster. readRefusal gets the ID from it.
const otherClusterFormat = "it belongs to another cluster (%x)"

// checkCluster returns an error unless the party is of this node's cluster.
func (m *Members) checkCluster(p party) error {
	own := m.own().Cluster
	switch {
	case p.cluster == own, m.isOwnCluster(p.cluster), p.isAcquainted:
		return nil
	case p.cluster == 0 && p.hasOldRelease:
		return nil
	case p.cluster == 0:
		return refusal(SeedNoCluster, "it has not joined this cluster: give both nodes the same --join")
	}
	if own != 0 && p.isRunning {
		m.mu.Lock()
		m.stranger = stranger{party: p, refusedAt: time.Now()}
		m.mu.Unlock()
	}
	return refusal(SeedOtherCluster, otherClusterFormat+": remove the address from --join. "+
		"To move this node to that cluster instead, give it the --join of those nodes and an empty --data", p.cluster)
}

// A stranger is a running cluster that this node has refused.
type stranger struct {
	party
	refusedAt time.Time
}

// strangerRejoins is how long a stranger is reported after the last contact, in Timing.Rejoin.
const strangerRejoins = 4

// describeStranger returns View.OtherCluster.
func (m *Members) describeStranger() string {
	m.mu.Lock()
	s := m.stranger
	m.mu.Unlock()
	if time.Since(s.refusedAt) > strangerRejoins*m.cfg.Timing.Rejoin || m.isOwnCluster(s.cluster) {
		return ""
	}
	var names []string
	for name, r := range s.members {
		if m.table.knowsRun(name, r.startID) { // it has taken this cluster's ID since
			return ""
		}
		names = append(names, name+" at "+r.addr.String())
	}
	slices.Sort(names)
	return fmt.Sprintf("Another cluster has the same secret: %s. One of the two contacts an address that now belongs to the other. "+
		"They stay apart, and each counts its own limits. Remove that address from --join, and give each cluster its own secret. "+
		"If they should be one cluster, restart the nodes with the same --join.", textlist.Names(names))
}
