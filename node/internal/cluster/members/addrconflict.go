package members

import "net/netip"

// Disputed addresses: two members advertise the same address. Common causes are two hosts that both
// advertise the address of Docker's bridge, and a pod that gets the address of one that has just
// crashed.
//
// Only one of the two members responds to its name at that address. So the second one to advertise
// an address is disputed: views omit it until it responds there. If it does, the first one no
// longer responds, and gossip soon declares it dead. A member that advertises this node's own
// address is disputed too.

// memberAt returns the name of the live member with this address, or "". Members with a disputed
// address do not count.
func (t *table) memberAt(addr netip.AddrPort) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.memberAtLocked(addr)
}

func (t *table) memberAtLocked(addr netip.AddrPort) string {
	for name, p := range t.peers {
		if p.addr == addr && p.state.live() && !p.addrDisputed {
			return name
		}
	}
	return ""
}

// memberAtOwnAddr returns a live member that advertises this node's address: the first one by name.
func (t *table) memberAtOwnAddr() (name string, addr netip.AddrPort, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for n, p := range t.peers {
		if p.state.live() && t.isOwnAddr(p.addr) && (!ok || n < name) {
			name = n
			addr = p.addr
			ok = true
		}
	}
	return name, addr, ok
}
