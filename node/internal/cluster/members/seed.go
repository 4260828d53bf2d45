package members

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
)

// DNSCacheTime is how long DNS may serve an outdated answer. It is the cache of CoreDNS as Kubernetes
// configures it, for addresses and for "no such name" alike.
const DNSCacheTime = 30 * time.Second

// distrustDNSFor is how long after its start a node looks a name up again although it has met all its
// addresses. The answer may lack nodes that start at the same time.
const distrustDNSFor = 4 * DNSCacheTime

// A seed is one entry of Config.Seeds, with its addresses and the outcomes of joining them.
type seed struct {
	text  string // the entry
	host  string // an IP address or a host name
	port  uint16
	fixed bool // the host is an IP address or "localhost", so its addresses never change
	// trustedFrom is when an answer of DNS starts to count as complete.
	trustedFrom time.Time

	isLookingUp atomic.Bool // joinMissing has a lookup in progress

	// Members.seedsMu protects the following fields.
	addrs         []netip.AddrPort        // nil: not known yet; empty: DNS has none
	outcomes      map[netip.AddrPort]Seed // of the last join attempt, for each address that the seed has ever had
	lookupFailure Seed                    // of the last DNS lookup; zero if that returned addresses
	silentSince   time.Time               // when joins began to fail; zero: the last one succeeded, or none is needed
}

func (m *Members) newSeed(text string) (*seed, error) {
	host, port, err := splitSeed(text, m.addr.Port())
	if err != nil {
		return nil, err
	}
	s := &seed{text: text, host: host, port: port, fixed: host == "localhost", outcomes: map[netip.AddrPort]Seed{}}
	s.trustedFrom = time.Now().Add(distrustDNSFor)
	if a, err := netip.ParseAddr(host); err == nil {
		s.fixed = true
		s.setAddrs(a)
	}
	return s, nil
}

// setAddrs replaces the addresses of a seed.
func (s *seed) setAddrs(ips ...netip.Addr) {
	if len(s.outcomes) > maxMembers {
		clear(s.outcomes)
	}
	s.addrs = []netip.AddrPort{}
	for _, ip := range ips[:min(len(ips), maxGone)] {
		a := netip.AddrPortFrom(ip.Unmap(), s.port)
		s.addrs = append(s.addrs, a)
		if _, known := s.outcomes[a]; !known {
			s.outcomes[a] = Seed{}
		}
	}
}

// lookUp returns the addresses of a seed. It queries DNS unless the known addresses suffice: they
// never change, or they are those of other members and none is missing. If DNS fails, it keeps the
// last known addresses.
func (m *Members) lookUp(ctx context.Context, s *seed, missing func(netip.AddrPort) bool) []netip.AddrPort {
	addrs := m.addrsOf(s)
	allMet := slices.ContainsFunc(addrs, m.isOther) && !slices.ContainsFunc(addrs, missing)
	if (s.fixed && addrs != nil) || (allMet && time.Now().After(s.trustedFrom)) {
		return addrs
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	defer time.AfterFunc(slowLookup, func() { m.noteSlowLookup(s) }).Stop()
	ips, err := m.cfg.resolve(ctx, s.host)
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	s.lookupFailure = explainLookup(s.host, err)
	if s.lookupFailure.State != SeedNoDNS {
		s.setAddrs(ips...)
	}
	signal(m.tableChanged)
	return s.addrs
}

func (m *Members) addrsOf(s *seed) []netip.AddrPort {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	return s.addrs
}

// slowLookup is how long the first lookup of a name may take before DNS counts as failing, until it responds.
const slowLookup = 2 * time.Second

func (m *Members) noteSlowLookup(s *seed) {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	if s.addrs == nil && s.lookupFailure.State == SeedUntried {
		s.lookupFailure = outcome(SeedNoDNS, "cannot resolve %q: DNS has not responded yet", s.host)
		signal(m.tableChanged)
	}
}

// countedAddrs returns a test for the addresses of a seed that stand for a node each. A host may have an IPv4 and an
// IPv6 address, so only one family counts: this node's, unless nodes respond only in the other. The caller holds seedsMu.
func (m *Members) countedAddrs(s *seed) func(netip.AddrPort) bool {
	isOwnFamily := func(a netip.AddrPort) bool { return a.Addr().Is4() == m.addr.Addr().Is4() }
	var hasOwn, respondsInOwn, respondsInOther bool
	for a, o := range s.outcomes {
		responds := m.isOther(a) && (o.State >= SeedForeign || m.table.memberAt(a) != "")
		hasOwn = hasOwn || isOwnFamily(a)
		respondsInOwn = respondsInOwn || (responds && isOwnFamily(a))
		respondsInOther = respondsInOther || (responds && !isOwnFamily(a))
	}
	countsOwn := hasOwn && (respondsInOwn || !respondsInOther)
	return func(a netip.AddrPort) bool { return isOwnFamily(a) == countsOwn }
}

// explainLookup returns the outcome for an error of the resolver. It does not use the text of the
// error, which may have another port number each time.
func explainLookup(host string, err error) Seed {
	var d *net.DNSError
	switch errors.As(err, &d); {
	case err == nil:
		return Seed{}
	case d != nil && d.IsNotFound:
		return outcome(SeedNoName, "the name %q does not resolve: check the name, and that a node behind it is running. %s", host, headlessHint)
	case d != nil && d.Server != "":
		return outcome(SeedNoDNS, "cannot resolve %q: the DNS server %s timed out or failed", host, d.Server)
	}
	return outcome(SeedNoDNS, "cannot resolve %q: DNS lookup failed", host)
}

const headlessHint = "A Kubernetes headless Service lists only ready pods unless it sets publishNotReadyAddresses: true"

// describeSeeds fills in the fields of a view that concern seeds.
func (m *Members) describeSeeds(v *View) {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	v.Alone = true
	others, known := map[netip.AddrPort]bool{}, true // true for an address that a seed still has
	for _, s := range m.seeds {
		v.Seeds = append(v.Seeds, m.seedState(s))
		v.Alone = v.Alone && s.fixed && s.addrs != nil && !slices.ContainsFunc(s.addrs, m.isOther)
		v.IsSeed = v.IsSeed || slices.ContainsFunc(s.addrs, func(a netip.AddrPort) bool { return !m.hasOtherAt(a, s.outcomes[a]) })
		known = known && len(s.outcomes) > 0
		counts := m.countedAddrs(s)
		for a, o := range s.outcomes {
			if counts(a) && m.hasOtherAt(a, o) {
				others[a] = others[a] || slices.Contains(s.addrs, a)
			}
		}
	}
	m.countSeeds(v)
	v.Barred = m.describeBar()
	if !known {
		return
	}
	v.OtherSeeds = len(others)
	for _, current := range others {
		if !current {
			v.FormerSeeds++
		}
	}
}

// describeBar returns View.Barred. It looks at each address, because a seed's state is that
// of its best one. The caller holds seedsMu.
func (m *Members) describeBar() string {
	for _, s := range m.seeds {
		for _, a := range s.addrs {
			if o := s.outcomes[a]; o.State.bars() {
				return o.Why
			}
		}
	}
	return ""
}

// isBarredAt reports whether the last join with this address of a seed has barred this node.
func (m *Members) isBarredAt(a netip.AddrPort) bool {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	return slices.ContainsFunc(m.seeds, func(s *seed) bool { return s.outcomes[a].State.bars() })
}

// seedState returns the state of a seed for the view. The caller holds seedsMu.
func (m *Members) seedState(s *seed) Seed {
	now := outcome(SeedUntried, "connecting to %s", s.text)
	for _, a := range s.addrs {
		if o := s.outcomes[a]; m.isOther(a) && o.State > now.State {
			now = o
		}
	}
	switch {
	case slices.ContainsFunc(s.addrs, m.isOther):
	case s.lookupFailure.State != SeedUntried:
		now = s.lookupFailure
	case s.addrs != nil && s.fixed:
		now = outcome(SeedSelf, "%s is this node itself", s.text)
	case s.addrs != nil:
		now = outcome(SeedNoName, "the name %q resolves only to this node. %s", s.host, headlessHint)
	}
	if own := m.own().Cluster; now.State == SeedOtherCluster && (own == 0 || own == now.cluster) {
		now = outcome(SeedNotAdmitted, "%s responds but has not admitted this node yet", s.text)
	}
	if other, addr, ok := m.table.memberAtOwnAddr(); ok && now.State == SeedAdmitted {
		now = outcome(SeedAddrTaken,
			"%s responds, but %s advertises %s, which is this node's address: give each node its own address with --advertise",
			s.text, other, addr)
	}
	now.Name, now.InDNS = s.text, !s.fixed
	return now
}

// seedWarnAfter is how long joins through a seed fail before an established node logs a warning.
// While a node starts, package node logs what it waits for.
const seedWarnAfter = 8 * time.Second

// recordJoin records the outcome of a join attempt for the seeds that have this address.
func (m *Members) recordJoin(a netip.AddrPort, o Seed) {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	for _, s := range m.seeds {
		if !slices.Contains(s.addrs, a) {
			continue
		}
		s.outcomes[a] = o
		switch {
		case o.State == SeedAdmitted, !m.hasOtherAt(a, o):
			s.silentSince = time.Time{}
		case s.silentSince.IsZero():
			s.silentSince = time.Now()
		case time.Since(s.silentSince) >= seedWarnAfter && m.established():
			m.warn("seed "+s.text, "cannot join through seed", "seed", s.text, "cause", o.State.String(), "why", o.Why)
		}
	}
	signal(m.tableChanged)
}

// endSilence forgets the failed joins through a seed whose nodes have joined by themselves.
func (m *Members) endSilence(s *seed) {
	m.seedsMu.Lock()
	defer m.seedsMu.Unlock()
	s.silentSince = time.Time{}
}

// splitSeed splits HOST:PORT. Without a port it returns the given one, which is this node's own.
func splitSeed(s string, port uint16) (string, uint16, error) {
	if a, err := netip.ParseAddr(s); err == nil {
		return a.String(), port, nil
	}
	host, text, err := net.SplitHostPort(s)
	if err != nil {
		if _, _, err2 := net.SplitHostPort(s + ":1"); err2 != nil || s == "" {
			return "", 0, fmt.Errorf("invalid --join address %q: want HOST:PORT", s)
		}
		return s, port, nil
	}
	n, err := strconv.ParseUint(text, 10, 16)
	if err != nil || n == 0 || host == "" {
		return "", 0, fmt.Errorf("invalid --join address %q: want HOST:PORT, with the gossip port of a member", s)
	}
	return host, uint16(n), nil
}
