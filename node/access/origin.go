package access

import (
	"net/http"
	"net/netip"
	"slices"

	"github.com/stint-limiter/stint/node/internal/sys/ownhost"
	"github.com/stint-limiter/stint/transport"
)

const otherHostRefusal = "without tokens, other hosts get only /livez, /readyz and /metrics: start the node with --token-file FILE. " +
	"If only you can reach this port, as when Docker publishes it on 127.0.0.1, set STINT_INSECURE=true instead"

const otherHostCheckRefusal = "without tokens, only the node's own host may send checks: start the node with --token-file FILE. " +
	"If only your own services can reach this port, set STINT_INSECURE=true instead"

// proxyHeaders are what reverse proxies and the sidecars of service meshes add to a request.
var proxyHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip", "L5d-Client-Id"}

// RestrictOtherHosts makes the Guard tell other hosts from its own. On a node without tokens, Wrap then
// allows them only the routes for Route.Monitoring, and IsOutsider is true of them. Call it before the Guard is shared.
func (g *Guard) RestrictOtherHosts() { g.restrictsOtherHosts = true }

// IsRestricted reports whether a request is from another host, and has no credentials with which it may
// read. The response to it must name no caller.
func (g *Guard) IsRestricted(r *http.Request) bool {
	if !g.restrictsOtherHosts || isFromOwnHost(r) {
		return false
	}
	if g.tokens != nil {
		return !g.May(r.Header, Read)
	}
	return r.TLS == nil || len(r.TLS.VerifiedChains) == 0
}

// IsOutsider reports whether a port for checks is closed to the host at an address. It ignores the headers of proxies,
// which a gateway on this host sends with each check.
func (g *Guard) IsOutsider(from netip.Addr) bool { return g.HasOutsiders() && !ownhost.Has(from) }

// HasOutsiders reports whether IsOutsider is true of any host.
func (g *Guard) HasOutsiders() bool { return g.restrictsOtherHosts && g.tokens == nil }

// RefuseOutsider returns the response to such a host, or nil if a route is open to all. route is "" for an
// integration without routes.
func (g *Guard) RefuseOutsider(route string) *transport.Problem {
	if Routes[route].Open {
		return nil
	}
	return g.refuse(otherHost, http.StatusForbidden, otherHostCheckRefusal)
}

// IsRefusalOfOutsider reports whether RefuseOutsider has returned a problem.
func IsRefusalOfOutsider(p *transport.Problem) bool { return p.Detail == otherHostCheckRefusal }

// isFromOwnHost is false for what a proxy on this host has forwarded, although that connects from a local address.
func isFromOwnHost(r *http.Request) bool {
	isForwarded := slices.ContainsFunc(proxyHeaders, func(name string) bool { return r.Header[name] != nil })
	return !isForwarded && ownhost.HasRemote(r.RemoteAddr)
}
