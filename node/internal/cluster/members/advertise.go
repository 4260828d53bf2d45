package members

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// The advertise address is the one that gossip tells the other members. A node that is bound to a
// wildcard has to choose one. It takes the source address of its route to the seeds, because the
// seeds can reply to that. If no seed resolves yet, the node guesses, and logs the guess.

// seedLookupTimeout limits the DNS lookups of all seeds for this purpose. The node does not gossip
// before they end.
const seedLookupTimeout = 500 * time.Millisecond

// findAdvertiseAddr returns the configured advertise address, or chooses one.
func (m *Members) findAdvertiseAddr() (netip.Addr, error) {
	if text := m.cfg.AdvertiseAddr; text != "" {
		a, err := hostAddr(text)
		if err != nil {
			return netip.Addr{}, fmt.Errorf("cannot advertise %q: %w", text, err)
		}
		return a, checkAdvertised(text, a)
	}
	if !m.bindAddr.IsUnspecified() {
		return m.bindAddr, nil
	}
	sources := m.seedSources()
	a, why := chooseAdvertiseAddr(m.bindAddr, sources, m.localAddrs)
	if v6, _ := chooseAdvertiseAddr(netip.IPv6Unspecified(), sources, m.localAddrs); !a.IsValid() && v6.IsValid() {
		return a, fmt.Errorf("cannot choose an address to advertise: the node is bound to all IPv4 addresses, "+
			"but this host has only IPv6, such as %s; use --bind :: instead", v6)
	}
	if !a.IsValid() {
		return a, errors.New("cannot choose an address to advertise: the node is bound to all addresses and this host has only loopback; set --advertise")
	}
	m.addrGuessed = !slices.Contains(sources, a)
	m.cfg.Log.Info("chose advertise address", "addr", a, "because", why,
		"hint", "set --advertise if other nodes cannot reach it")
	return a, nil
}

// checkAdvertised returns an error if a, the address of text, is a wildcard.
func checkAdvertised(text string, a netip.Addr) error {
	if a.IsUnspecified() {
		return fmt.Errorf("cannot advertise %q: a wildcard address is not reachable; use the address at which other nodes reach this one", text)
	}
	return nil
}

// chooseAdvertiseAddr returns the address for a node that is bound to a wildcard, and the reason
// for the log. sources are the source addresses of the routes to the seeds, in the order of the
// seeds.
func chooseAdvertiseAddr(bind netip.Addr, sources []netip.Addr, local []localAddr) (a netip.Addr, why string) {
	fits := func(a netip.Addr) bool { return a.Is4() || bind.Is6() }
	for _, a := range sources {
		if fits(a) && !a.IsLoopback() {
			return a, "it is the source address of the route to the --join addresses"
		}
	}
	best := 0
	for _, l := range local {
		rank := l.rank()
		if l.ip.Is4() {
			rank++
		}
		if fits(l.ip) && l.rank() > 0 && rank > best {
			best = rank
			a = l.ip
			why = "it is the best local address, and no --join address is routable yet"
		}
	}
	for _, s := range sources {
		if !a.IsValid() && fits(s) {
			return s, "all --join addresses are on this host"
		}
	}
	return a, why
}

// seedSources returns the source addresses of the routes to the seeds, in the order of the seeds.
func (m *Members) seedSources() (sources []netip.Addr) {
	for _, to := range m.lookUpSeeds() {
		if a := m.cfg.source(to); a.IsValid() {
			sources = append(sources, a)
		}
	}
	return sources
}

// lookUpSeeds returns the addresses of the seeds that resolve within seedLookupTimeout, in the order of the seeds.
func (m *Members) lookUpSeeds() []netip.AddrPort {
	ctx, cancel := context.WithTimeout(m.ctx, seedLookupTimeout)
	defer cancel()
	addrs := make([][]netip.AddrPort, len(m.seeds))
	var lookups sync.WaitGroup
	for i, s := range m.seeds {
		lookups.Go(func() { addrs[i] = m.lookUp(ctx, s, m.isOther) })
	}
	lookups.Wait()
	return slices.Concat(addrs...)
}

// sourceAddr returns the source address of this host's route to an address, or the zero Addr. It
// connects a UDP socket, which sends no packet.
func sourceAddr(to netip.AddrPort) netip.Addr {
	conn, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap().WithZone("")
}

// checkGuessedAddr warns if this node has guessed its address, and a seed that resolves now shows
// that the guess was wrong. memberlist cannot change the address of a running node.
func (m *Members) checkGuessedAddr(s *seed, addrs []netip.AddrPort) {
	if !m.addrGuessed {
		return
	}
	for _, to := range addrs {
		// If the seed is an address of this machine, the source is that same address and shows nothing.
		if a := m.cfg.source(to); a.IsValid() && a != to.Addr() && a != m.addr.Addr() {
			m.warn(s.text, "source address differs from advertise address",
				"seed", s.text, "told", m.addr.Addr(), "calls_from", a,
				"hint", "if other nodes cannot reach this node, restart it or set --advertise")
			return
		}
	}
}

// A localAddr is an address of this machine.
type localAddr struct {
	ip     netip.Addr
	uplink bool // its interface has the default route
	bridge bool // its interface is a bridge, for example between containers: other machines cannot reach it
}

// rank is higher for an address that other machines are more likely to reach. 0: they cannot reach it.
func (l localAddr) rank() int {
	switch {
	case !l.ip.IsGlobalUnicast():
		return 0
	case l.ip.IsPrivate() && l.uplink:
		return 10
	case l.ip.IsPrivate() && !l.bridge:
		return 8
	case l.uplink:
		return 6
	case !l.bridge:
		return 4
	}
	return 2
}

// machineAddrs returns the addresses of this machine's interfaces, in the order of the interfaces.
func machineAddrs() []localAddr {
	list, err := net.Interfaces()
	if err != nil {
		return nil
	}
	routes, _ := os.ReadFile("/proc/net/route") // only on Linux; elsewhere no interface counts as uplink
	up := uplinks(string(routes))
	var all []localAddr
	for _, i := range list {
		addrs, err := i.Addrs()
		if err != nil || i.Flags&net.FlagUp == 0 {
			continue
		}
		_, err = os.Stat("/sys/class/net/" + i.Name + "/bridge")
		for _, a := range addrs {
			if n, ok := a.(*net.IPNet); ok {
				if ip, ok := netip.AddrFromSlice(n.IP); ok {
					all = append(all, localAddr{ip.Unmap(), slices.Contains(up, i.Name), err == nil})
				}
			}
		}
	}
	return all
}

// uplinks returns the interfaces with a default route from the text of /proc/net/route.
func uplinks(table string) []string {
	var names []string
	for line := range strings.Lines(table) {
		// Iface Destination Gateway Flags RefCnt Use Metric Mask …
		if f := strings.Fields(line); len(f) > 7 && f[1] == "00000000" && f[7] == "00000000" {
			names = append(names, f[0])
		}
	}
	return names
}

// lookupTimeout limits one DNS lookup. The resolver waits 5 s for a silent server before it asks the next, and does
// so for each search domain.
const lookupTimeout = time.Minute

// hostAddr returns the address of a host name or IP address. It prefers IPv4.
func hostAddr(host string) (netip.Addr, error) {
	if a, err := netip.ParseAddr(host); err == nil {
		return a.Unmap(), nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	addrs, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	if err != nil {
		return netip.Addr{}, err
	}
	i := slices.IndexFunc(addrs, func(a netip.Addr) bool { return a.Unmap().Is4() })
	return addrs[max(i, 0)].Unmap(), nil
}
