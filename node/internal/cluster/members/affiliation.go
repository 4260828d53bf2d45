package members

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/zeebo/xxh3"
)

// Two clusters may have the same secret, and one may get an address that the other still contacts. So each node
// gossips the ID of its cluster, and ignores nodes with another one. meeting.go says when a node takes a new ID.

// An Identity says who a node is, across its runs.
type Identity struct {
	// Cluster is 0 until the node has joined or founded a cluster. IDs are times, so the older cluster has the lower one.
	Cluster uint64
	// Node tells nodes with the same name apart. Unless it was stored, it follows from the node's address.
	// So a node stays the same if it keeps its disk, or has none and keeps its address.
	Node uint64
}

// An affiliation is the part of the metadata that keeps clusters apart.
type affiliation struct {
	Identity
	Requested uint64 // the ID of another cluster to which the node's seeds lead, or 0
	SeedsHash uint64 // of Config.Seeds; 0: there are none
	// Absorbed is the ID of a cluster that is merging into this one, or 0. Often only one side has the evidence for
	// a merge, and this tells the other. Its members cannot rely on finding themselves in this node's list:
	// memberlist ignores a restarted node until that has accepted a list, and refuted its own death there.
	Absorbed uint64
}

func newAffiliation(stored Identity, addr netip.AddrPort, seeds []*seed) affiliation {
	a := affiliation{Identity: stored}
	if a.Node == 0 {
		a.Node = xxh3.HashString(addr.String()) | 1
	}
	if len(seeds) > 0 {
		resolverConfig, _ := os.ReadFile("/etc/resolv.conf") // without it, there are no search domains to tell apart
		a.SeedsHash = hashSeeds(seeds, string(resolverConfig))
	}
	return a
}

// hashSeeds returns affiliation.SeedsHash. It covers the search domains, because a name such as stint-peers
// means another cluster in each namespace of Kubernetes.
func hashSeeds(seeds []*seed, resolverConfig string) uint64 {
	var words []string
	for _, s := range seeds {
		words = append(words, s.text)
	}
	slices.Sort(words)
	hasNames := slices.ContainsFunc(seeds, func(s *seed) bool { return !s.fixed })
	for line := range strings.Lines(resolverConfig) {
		if fields := strings.Fields(line); hasNames && len(fields) > 1 && fields[0] == "search" {
			words = append(words, fields[1]) // later domains may come from the host
		}
	}
	return xxh3.HashString(strings.Join(words, " ")) | 1
}

// own returns this node's metadata.
func (m *Members) own() meta {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.self
}

// isOwnCluster reports whether an ID is that of this node's cluster, or of one that is merging into it.
func (m *Members) isOwnCluster(id uint64) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return id != 0 && (id == m.self.Cluster || id == m.self.Absorbed)
}

// changeAffiliation calls change with m.mu held, and gossips the result at once.
func (m *Members) changeAffiliation(change func(*affiliation)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	was := m.self.affiliation
	change(&m.self.affiliation)
	if m.self.affiliation == was {
		return
	}
	if m.self.Cluster != was.Cluster {
		m.cfg.Log.Info("cluster", "id", fmt.Sprintf("%x", m.self.Cluster))
	}
	signal(m.affiliationChanged)
	signal(m.selfChanged)
	signal(m.tableChanged)
}

// FoundCluster sets the cluster's ID, unless the node knows one. If members do so at the same time, the lowest wins.
func (m *Members) FoundCluster(id uint64) {
	m.changeAffiliation(func(a *affiliation) { a.Cluster = cmp.Or(a.Cluster, id) })
}

// isRunning reports whether this node or another member serves.
func (m *Members) isRunning() bool { return m.own().Serving || m.table.hasServingPeer() }

// prevails reports whether a cluster's ID replaces another. One that is in use replaces one from a disk.
// Otherwise the older one stays.
func prevails(id uint64, isInUse bool, other uint64, isOtherInUse bool) bool {
	switch {
	case id == 0 || other == 0:
		return id != 0
	case isInUse != isOtherInUse:
		return isInUse
	}
	return id < other
}

// followCluster takes the ID of nodes that belong together with this one, if it prevails.
func (m *Members) followCluster(id uint64, isRunningThere bool) {
	if id == 0 || id == m.own().Cluster {
		return
	}
	isRunningHere := m.isRunning()
	m.changeAffiliation(func(a *affiliation) {
		if prevails(id, isRunningThere, a.Cluster, isRunningHere) {
			a.Cluster = id
		}
	})
}

var errOtherCluster = errors.New("it is not a member of this cluster")

// checkAffiliation returns an error if gossip about a node must be ignored. A run that was admitted stays a
// member whatever its ID, which is how a new ID spreads.
func (m *Members) checkAffiliation(n *memberlist.Node) error {
	other, _ := decodeMeta(n.Meta) // admit has read it
	isSameCluster := other.Cluster == m.own().Cluster || m.isOwnCluster(other.Cluster)
	if isSameCluster || m.table.knowsRun(n.Name, other.startID) {
		return nil
	}
	if other.Cluster != 0 && m.table.hasEarlierRun(n.Name, run{hostPort(n.Addr, n.Port), other.startID}) {
		// The node has a member's name and address. It answers that member's probes, so memberlist misses the crash.
		m.table.setGone(n.Name)
		signal(m.tableChanged)
	}
	return errOtherCluster
}

// knowsRun reports whether this run of a node is a member, or has been one.
func (t *table) knowsRun(name string, startID uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[name]
	return p != nil && p.meta.startID == startID
}

// hasEarlierRun reports whether a member has the name and the address of a run, and has started before it.
// Delayed gossip about a member's predecessor says nothing about the member.
func (t *table) hasEarlierRun(name string, r run) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.memberAtLocked(r.addr) == name && t.peers[name].meta.startID < r.startID
}

// knowsAll reports whether each of these nodes has the name and the address of a present or former member.
func (t *table) knowsAll(nodes map[string]run) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, r := range nodes {
		if p := t.peers[name]; p == nil || p.addr != r.addr {
			return false
		}
	}
	return true
}

// maxSeedWait is how long a node waits for its other seeds before it requests the cluster that one leads to.
const maxSeedWait = 250 * time.Millisecond

// requestCluster acts on a join that has found another cluster. It reports whether a second exchange may succeed.
func (m *Members) requestCluster(a netip.AddrPort, found Seed) bool {
	m.recordJoin(a, found)
	for began := time.Now(); m.hasUntriedSeeds() && time.Since(began) < maxSeedWait; {
		if !m.sleep(admissionPollInterval) {
			return false
		}
	}
	m.updateRequest()
	self := m.own()
	return found.cluster == self.Requested || found.cluster == self.Cluster
}

func (m *Members) hasUntriedSeeds() bool {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	return slices.ContainsFunc(m.seeds, func(s *seed) bool {
		isUntried := func(a netip.AddrPort) bool { return m.isOther(a) && s.outcomes[a].State == SeedUntried }
		return s.addrs == nil || slices.ContainsFunc(s.addrs, isUntried)
	})
}

// updateRequest sets affiliation.Requested to the other cluster that most addresses of the seeds lead to.
func (m *Members) updateRequest() {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	addresses := map[uint64]int{}
	for _, s := range m.seeds {
		for _, a := range s.addrs {
			if m.table.memberAt(a) != "" {
				m.hasFoundCluster.Store(true)
			} else if id := s.outcomes[a].cluster; id != 0 && !m.isOwnCluster(id) {
				addresses[id]++
			}
		}
	}
	var requested uint64
	for _, id := range slices.Sorted(maps.Keys(addresses)) {
		if addresses[id] > addresses[requested] {
			requested = id
		}
	}
	m.changeAffiliation(func(a *affiliation) { a.Requested = requested })
}
