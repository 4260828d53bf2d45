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

// A remoteSide is the other side of a join.
type remoteSide struct {
	cluster uint64         // the ID that prevails among its live members; 0: none has one
	members map[string]run // the live ones, by name

	isRunning      bool // one of them serves under that ID
	hasKnownMember bool // one of them has this cluster's ID, or is a run that this node knows
	hasOwnName     bool // its list has this node's name, even if as dead
	isAtSeed       bool // one of them has an address of this node's seeds
	hasSameSeeds   bool // one of them has the same Config.Seeds as this node
	requestsOurs   bool // the seeds of one of them lead to this node's cluster
	absorbsOurs    bool // one of them has decided that this node's cluster merges into theirs
	hasRestarted   bool // all are members of this node's cluster that have restarted in place
	isAwaited      bool // it is the first cluster that this node's seeds have ever led to
}

func (m *Members) describeRemote(nodes []*memberlist.Node) (r remoteSide) {
	self := m.own()
	r.members = map[string]run{}
	for _, n := range nodes {
		r.hasOwnName = r.hasOwnName || n.Name == m.cfg.Name
		other, err := decodeMeta(n.Meta)
		if err != nil || !isLive(n) || !validName(n.Name) {
			continue
		}
		if prevails(other.Cluster, other.Serving, r.cluster, r.isRunning) {
			r.cluster = other.Cluster
			r.isRunning = other.Serving
		}
		isSelf := n.Name == m.cfg.Name && other.startID == self.startID
		r.members[n.Name] = run{hostPort(n.Addr, n.Port), other.startID}
		r.isRunning = r.isRunning || (other.Serving && other.Cluster == r.cluster)
		r.hasKnownMember = r.hasKnownMember || isSelf || m.isOwnCluster(other.Cluster) || m.table.knowsRun(n.Name, other.startID)
		r.isAtSeed = r.isAtSeed || m.isSeed(hostPort(n.Addr, n.Port))
		r.hasSameSeeds = r.hasSameSeeds || (other.SeedsHash != 0 && other.SeedsHash == self.SeedsHash)
		r.requestsOurs = r.requestsOurs || (other.Requested != 0 && other.Requested == self.Cluster)
		r.absorbsOurs = r.absorbsOurs || (other.Absorbed != 0 && other.Absorbed == self.Cluster)
	}
	// A single node founds no cluster, so it has brought its ID from elsewhere.
	r.hasRestarted = len(r.members) > 1 && m.table.knowsAll(r.members)
	r.isAwaited = r.isAtSeed && m.cfg.Identity.Cluster == 0 && !m.hasFoundCluster.Load()
	return r
}

// isSeed reports whether a seed has this address of another node.
func (m *Members) isSeed(a netip.AddrPort) bool {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	return m.isOther(a) && slices.ContainsFunc(m.seeds, func(s *seed) bool { return slices.Contains(s.addrs, a) })
}

// belongsWith reports whether a node is meant to be in one cluster with a remote side that has another ID.
//
// Nodes can found two clusters by accident, for example if DNS shows each only some of the others. Their seeds
// then lead to each other, or are the same. A reused address leads only one way. So do seeds that start late, or
// that restart together without their disks, which is why those cases need evidence of their own.
func (r remoteSide) belongsWith(self affiliation, isCalledBack bool) bool {
	isRequested := self.Requested == r.cluster
	switch {
	case r.hasKnownMember, r.absorbsOurs:
		return true
	case self.Cluster == 0:
		return isRequested || (r.hasSameSeeds && r.isAtSeed) || isCalledBack
	case r.hasSameSeeds:
		return isRequested || r.requestsOurs
	}
	return isRequested && (r.requestsOurs || r.isAwaited || r.hasRestarted)
}

// isCalledBack reports whether this node may be a member of the remote side that has restarted without its disk, and
// without a seed that works. Such a node can only serve alone until its cluster calls.
func (m *Members) isCalledBack(r remoteSide) bool {
	self := m.own()
	if !self.Serving || len(m.table.liveAddrs()) > 0 {
		return false
	}
	return m.Alone() || r.hasSameSeeds || (self.BeganAlone && r.hasOwnName)
}

// mergeClusters makes one cluster of this node's and the remote side's, if they belong together.
func (m *Members) mergeClusters(r remoteSide) {
	self := m.own()
	if r.cluster == 0 || r.cluster == self.Cluster || !r.belongsWith(self.affiliation, m.isCalledBack(r)) {
		return
	}
	if self.Cluster == 0 && !r.hasKnownMember {
		m.hasFoundCluster.Store(true)
	}
	m.followCluster(r.cluster, r.isRunning)
	m.changeAffiliation(func(a *affiliation) {
		// A starting node may have brought its ID from a cluster that runs elsewhere. It must drop that first.
		if r.isRunning && r.cluster != a.Cluster {
			a.Absorbed = r.cluster
		}
	})
}

// otherClusterFormat begins the refusal of another cluster. readRefusal gets the ID from it.
const otherClusterFormat = "it belongs to another cluster (%x)"

// checkCluster returns an error unless the remote side is of this node's cluster.
func (m *Members) checkCluster(r remoteSide) error {
	own := m.own().Cluster
	switch {
	case r.cluster == own, m.isOwnCluster(r.cluster), r.hasKnownMember:
		return nil
	case r.cluster == 0:
		return refusal(SeedNoCluster, "it has not joined this cluster: give both nodes the same --join")
	}
	if own != 0 && r.isRunning {
		m.mu.Lock()
		m.lastRefused = refusedCluster{remoteSide: r, refusedAt: time.Now()}
		m.mu.Unlock()
	}
	return refusal(SeedOtherCluster, otherClusterFormat+": remove the address from --join. "+
		"To move this node to that cluster instead, give it the --join of those nodes and an empty --data", r.cluster)
}

// A refusedCluster is a running cluster that this node has refused.
type refusedCluster struct {
	remoteSide
	refusedAt time.Time
}

// refusedClusterRejoins is how long a refusedCluster is reported after the last contact, in Timing.Rejoin.
const refusedClusterRejoins = 4

// describeOtherCluster returns View.OtherCluster.
func (m *Members) describeOtherCluster() string {
	m.mu.Lock()
	other := m.lastRefused
	m.mu.Unlock()
	if time.Since(other.refusedAt) > refusedClusterRejoins*m.cfg.Timing.Rejoin || m.isOwnCluster(other.cluster) {
		return ""
	}
	var names []string
	for name, r := range other.members {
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
