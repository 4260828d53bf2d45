package door

import (
	"net"
	"net/netip"

	"github.com/stint-limiter/stint/transport"
)

// Outsiders closes a port to some hosts. Its methods must be safe for concurrent use.
type Outsiders interface {
	// IsOutsider reports whether the host at an address is one of them.
	IsOutsider(from netip.Addr) bool
	// RefuseOutsider returns the error for such a host's request, or nil if the route is open to all.
	RefuseOutsider(route string) *transport.Problem
}

// RemoteAddress returns the IP address of a connection's other end. It is invalid if there is none.
func RemoteAddress(c net.Conn) netip.Addr {
	if a, ok := c.RemoteAddr().(interface{ AddrPort() netip.AddrPort }); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
