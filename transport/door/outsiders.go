package door

import (
	"net"
	"net/netip"

	"github.com/stint-limiter/stint/transport"
)

// Strangers closes a port to some hosts. Its methods must be safe for concurrent use.
type Strangers interface {
	// IsStranger reports whether the host at an address is one of them.
	IsStranger(from netip.Addr) bool
	// RefuseStranger returns the error for such a host's request, or nil if the route is open to all.
	RefuseStranger(route string) *transport.Problem
}

// RemoteAddress returns the IP address of a connection's other end. It is invalid if there is none.
func RemoteAddress(c net.Conn) netip.Addr {
	if a, ok := c.RemoteAddr().(interface{ AddrPort() netip.AddrPort }); ok {
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
