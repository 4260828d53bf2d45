package members

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"
)

// addrs parses addresses. A + after an address means that its interface has the default route, a =
// that it is a bridge.
func addrs(words string) (ips []netip.Addr, local []localAddr) {
	for w := range strings.FieldsSeq(words) {
		ip := netip.MustParseAddr(strings.TrimRight(w, "+="))
		ips = append(ips, ip)
		local = append(local, localAddr{ip, strings.Contains(w, "+"), strings.Contains(w, "=")})
	}
	return ips, local
}

func TestChooseAddress(t *testing.T) {
	const docker = " 172.17.0.1= "
	for _, c := range []struct{ bind, sources, local, want string }{
		// The address from which this machine calls the seeds comes first, whatever kind of address
		// it is.
		{"0.0.0.0", "203.0.113.9", "127.0.0.1 203.0.113.9+" + docker, "203.0.113.9"},
		{"0.0.0.0", "127.0.0.1 10.2.0.1", "10.1.0.1+ 10.2.0.1", "10.2.0.1"},
		{"0.0.0.0", "fd00::1 10.2.0.1", "", "10.2.0.1"}, // bound to IPv4 only
		{"::", "fd00::1 10.2.0.1", "", "fd00::1"},
		// No seed has an address yet, so the node guesses.
		{"0.0.0.0", "", "127.0.0.1 203.0.113.9+" + docker, "203.0.113.9"},
		{"0.0.0.0", "", "127.0.0.1 203.0.113.9" + docker, "203.0.113.9"},
		{"0.0.0.0", "", "127.0.0.1" + docker + "203.0.113.9+ 10.0.0.1", "10.0.0.1"},
		{"0.0.0.0", "", docker + "192.168.1.5 10.0.0.1+", "10.0.0.1"},
		{"0.0.0.0", "", "127.0.0.1 172.17.0.2+", "172.17.0.2"}, // inside a container
		{"0.0.0.0", "", docker + "127.0.0.1", "172.17.0.1"},
		{"::", "", "::1 fe80::1 fd00::1", "fd00::1"},
		{"::", "", "fd00::1 10.0.0.1", "10.0.0.1"},
		{"0.0.0.0", "", "127.0.0.1 fd00::1", "invalid IP"},
		// All seeds are on this machine.
		{"0.0.0.0", "127.0.0.1", "127.0.0.1 10.0.0.1+", "10.0.0.1"},
		{"0.0.0.0", "127.0.0.1", "127.0.0.1", "127.0.0.1"},
	} {
		sources, _ := addrs(c.sources)
		_, local := addrs(c.local)
		if got, why := chooseAdvertiseAddr(netip.MustParseAddr(c.bind), sources, local); got.String() != c.want {
			t.Errorf("bound to %s, seeds called from %q, addresses %q: %s because %s, want %s", c.bind, c.sources, c.local, got, why, c.want)
		}
	}
}

func TestAdvertised(t *testing.T) {
	for _, c := range []struct{ bind, advertise, want string }{
		{"127.0.0.1", "", "127.0.0.1"},
		{"192.0.2.7", "", "192.0.2.7"},
		{"127.0.0.1", "10.1.2.3", "10.1.2.3"},
		{"0.0.0.0", "10.1.2.3", "10.1.2.3"},
		{"0.0.0.0", "0.0.0.0", ""},
		{"0.0.0.0", "no such host.invalid", ""},
	} {
		m := &Members{cfg: Config{AdvertiseAddr: c.advertise}, bindAddr: netip.MustParseAddr(c.bind)}
		got, err := m.findAdvertiseAddr()
		if (c.want == "" && (err == nil || !strings.HasPrefix(err.Error(), "cannot advertise"))) || (c.want != "" && got.String() != c.want) {
			t.Errorf("bind %s, advertise %q: %v, %v, want %q", c.bind, c.advertise, got, err, c.want)
		}
	}
}

// A node that is bound to a wildcard advertises the address from which it calls its seeds. If DNS
// fails at the start, the node guesses. Once DNS works, it warns if the guess was wrong.
func TestAdvertisedBySeeds(t *testing.T) {
	ip := netip.MustParseAddr
	routes := func(to netip.AddrPort) netip.Addr {
		if to.Addr() == ip("10.2.0.9") {
			return ip("10.2.0.1")
		}
		return netip.Addr{}
	}
	for _, c := range []struct {
		dns    names
		want   string
		warned bool
	}{{names{"n0": {ip("10.3.0.9"), ip("10.2.0.9")}}, "10.2.0.1", false}, {names{"n0": nil}, "10.1.0.1", true}} {
		var log logBuffer
		m := &Members{table: newTable("n1"), bindAddr: ip("0.0.0.0"), ctx: t.Context(), localAddrs: []localAddr{{ip: ip("10.1.0.1"), uplink: true}, {ip: ip("10.2.0.1")}}}
		m.cfg = Config{resolve: c.dns.resolve, source: routes, Log: slog.New(slog.NewTextHandler(&log, nil))}.withDefaults()
		for _, text := range []string{"n0:7072", "10.3.0.9:7072"} {
			s, err := m.newSeed(text)
			if err != nil {
				t.Fatal(err)
			}
			m.seeds = append(m.seeds, s)
		}
		got, err := m.findAdvertiseAddr()
		if err != nil || got.String() != c.want {
			t.Errorf("it tells %v, %v, want %s", got, err, c.want)
		}
		m.addr = netip.AddrPortFrom(got, 7072)
		m.cfg.resolve = names{"n0": {ip("10.2.0.9")}}.resolve
		m.checkGuessedAddr(m.seeds[0], m.lookUp(t.Context(), m.seeds[0], m.isOther))
		if warned := strings.Contains(log.String(), "level=WARN"); warned != c.warned {
			t.Errorf("told %s, calls from 10.2.0.1: warned %v", c.want, warned)
		}
	}
}

func TestSources(t *testing.T) {
	if a := sourceAddr(netip.MustParseAddrPort("127.0.0.1:9")); a.String() != "127.0.0.1" {
		t.Errorf("the way to this machine leaves from %s", a)
	}
	const table = `Iface	Destination	Gateway 	Flags	RefCnt	Use	Metric	Mask		MTU	Window	IRTT
eth0	00000000	010200C0	0003	0	0	0	00000000	0	0	0
docker0	000011AC	00000000	0001	0	0	0	0000FFFF	0	0	0
`
	if up := uplinks(table); len(up) != 1 || up[0] != "eth0" {
		t.Errorf("uplinks %v, want eth0", up)
	}
}
