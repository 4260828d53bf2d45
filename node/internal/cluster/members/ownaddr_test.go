package members

import (
	"net/netip"
	"testing"
)

func TestIsSelf(t *testing.T) {
	for _, c := range []struct {
		bind, addr, call string
		responds         bool // this node has called addr and answered itself
		want             bool
	}{
		{"127.0.0.1", "127.0.0.1:7072", "127.0.0.1:7072", false, true},
		{"127.0.0.1", "127.0.0.1:7072", "[::1]:7072", false, true},
		{"127.0.0.1", "127.0.0.1:7072", "127.0.0.1:7172", false, false},
		{"127.0.0.1", "127.0.0.1:7072", "127.0.0.2:7072", false, false}, // another node may listen there
		{"127.0.0.1", "10.0.0.1:7072", "10.0.0.1:7072", false, false},   // an operator may have copied the address from another node
		{"127.0.0.1", "10.0.0.1:7072", "10.0.0.1:7072", true, true},
		{"0.0.0.0", "10.0.0.1:7072", "10.0.0.1:7072", false, false},
		{"0.0.0.0", "10.0.0.1:7072", "10.0.0.1:7072", true, true},
		{"0.0.0.0", "10.0.0.1:7072", "10.0.0.9:7072", false, true}, // another interface of this machine
		{"0.0.0.0", "10.0.0.1:7072", "127.0.0.1:7072", false, true},
		{"0.0.0.0", "10.0.0.1:7072", "10.0.0.2:7072", false, false},
		{"10.0.0.1", "10.0.0.1:7072", "10.0.0.9:7072", false, false},
	} {
		m := &Members{bindAddr: netip.MustParseAddr(c.bind), addr: netip.MustParseAddrPort(c.addr), localAddrs: []localAddr{{ip: netip.MustParseAddr("10.0.0.9")}}}
		m.respondsAtOwnAddr.Store(c.responds)
		if got := !m.isOther(netip.MustParseAddrPort(c.call)); got != c.want {
			t.Errorf("bound to %s, known as %s: a call to %s reaches itself: %v", c.bind, c.addr, c.call, got)
		}
	}
}
