package request

import (
	"net/netip"
	"net/textproto"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
)

// This file finds the client's address in a list such as X-Forwarded-For. Each proxy appends the
// address of its peer, so an entry is only as reliable as the proxy that wrote it: the entry to its
// right, or the door's peer for the last entry. Scanning from the right, the first entry that is not
// a trusted proxy is the client. Everything left of it may be spoofed. Caddy's strict mode does the
// same.
//
//   - If the peer is not a trusted proxy, it is the client, whatever headers it sends.
//   - The first configured header that is present is used. Repeated headers form one list.
//   - At an invalid entry or the end of the list, the last valid address is the client. So for an
//     internal request, in which all addresses are trusted, it is the leftmost one.
//   - `trusted_proxies: 2` trusts the door's peer and one entry, whatever they are. The next entry
//     is the client.
//   - An entry may have a port, brackets and a zone. IPv4-mapped addresses count as IPv4. Empty
//     entries are skipped (RFC 9110, 5.6.1).
//   - The Forwarded header holds the same list in another syntax.
//   - CloudFront-Viewer-Address always has a port, and no brackets. So 2001:db8::1:443 is 2001:db8::1.

// cloudFrontHeader is in its canonical form.
const cloudFrontHeader = "Cloudfront-Viewer-Address"

// parseEntry returns the address in one entry of a header.
func parseEntry(header, entry string) netip.Addr {
	switch {
	case header == "Forwarded":
		entry = forwardedFor(entry)
	case header == cloudFrontHeader && strings.Count(entry, ":") > 1 && entry[0] != '[':
		entry = entry[:strings.LastIndexByte(entry, ':')]
	}
	return caller.ParseAddr(entry)
}

// ClientIP is the `client_ip` section of a policy.
type ClientIP struct {
	Trusted    []netip.Prefix
	Listed     []netip.Prefix // those of Trusted that the file spells out, and so not those of `private`
	Configured bool           // the file has trusted_proxies, which may be an empty list
	Hops       int            // the number of trusted proxies, whatever their addresses; if 0, Trusted applies
	Headers    []string       // canonical names, in the order of the file
}

// PrivateRanges are the addresses that `private` stands for. No packet from the Internet comes from
// them. They are Caddy's private_ranges and the link-local addresses.
var PrivateRanges = []netip.Prefix{
	netip.MustParsePrefix("10.0.0.0/8"),
	netip.MustParsePrefix("172.16.0.0/12"),
	netip.MustParsePrefix("192.168.0.0/16"),
	netip.MustParsePrefix("127.0.0.0/8"),
	netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("::1/128"),
	netip.MustParsePrefix("fe80::/10"),
	netip.MustParsePrefix("fc00::/7"),
}

// sharedAddresses (RFC 6598) are not routed on the Internet. Tailscale and some Kubernetes networks use them.
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

// IsPublic reports whether a peer may be a stranger on the Internet. One without an address is not.
func IsPublic(peer netip.Addr) bool {
	peer = caller.PlainAddr(peer)
	return peer.IsGlobalUnicast() && !peer.IsPrivate() && !sharedAddresses.Contains(peer)
}

// Address returns the client's address. It is invalid if the door does not know its peer: then no
// header can be trusted.
func (c *ClientIP) Address(r *Request) netip.Addr {
	ip, _ := c.Find(r)
	return ip
}

// Find is like Address, but also returns the header that supplied the address, or "" for the peer's.
func (c *ClientIP) Find(r *Request) (ip netip.Addr, header string) {
	ip, header, _ = c.find(r)
	return ip, header
}

// UnreadableHeader returns the header in which a trusted proxy has written something other than an address, or "".
// The request then counts as that proxy.
func (c *ClientIP) UnreadableHeader(r *Request) string {
	_, _, unreadable := c.find(r)
	return unreadable
}

func (c *ClientIP) find(r *Request) (ip netip.Addr, header, unreadable string) {
	ip = caller.PlainAddr(r.Peer)
	first := 1 + r.PeerHop
	if !ip.IsValid() || r.UntrustedPeer || !c.Trusts(ip, first) || r.Header == nil {
		return ip, "", ""
	}
	for _, name := range c.Headers {
		forwarded, lines := name == "Forwarded", r.Header(name)
		hop := first // the peer
		for i := len(lines) - 1; i >= 0; i-- {
			for rest, entry := lines[i], ""; rest != ""; {
				if forwarded {
					rest, entry = cutLast(rest, ',')
				} else { // only Forwarded has quotes, so skip the slower cutLast
					i := strings.LastIndexByte(rest, ',')
					rest, entry = rest[:max(i, 0)], rest[i+1:]
				}
				entry = textproto.TrimString(entry)
				if entry == "" {
					continue
				}
				hop++
				next := parseEntry(name, entry)
				if !next.IsValid() && hop <= c.Hops {
					continue // a proxy that hides its address is still one of the proxies
				} else if !next.IsValid() {
					return ip, header, name
				} else if ip, header = next, name; !c.Trusts(ip, hop) {
					return ip, header, ""
				}
			}
		}
		if hop > first {
			break
		}
	}
	return ip, header, ""
}

// Trusts reports whether an address is that of a trusted proxy. hop counts the addresses from the
// door's peer, which is 1.
func (c *ClientIP) Trusts(ip netip.Addr, hop int) bool {
	if c.Hops > 0 {
		return hop <= c.Hops
	}
	return slices.ContainsFunc(c.Trusted, func(p netip.Prefix) bool { return p.Contains(ip) })
}

// TrustsNeighborsOf reports whether a trusted address owes that only to `private`, or to a range with other hosts.
func (c *ClientIP) TrustsNeighborsOf(ip netip.Addr) bool {
	isOneHost := func(p netip.Prefix) bool { return p.Contains(ip) && (p.IsSingleIP() || p.Addr().IsLoopback()) }
	return !slices.ContainsFunc(c.Listed, isOneHost)
}

func (c *ClientIP) TrustsAny() bool { return len(c.Trusted) > 0 || c.Hops > 0 }

// PrefixLengths holds the prefix lengths by which addresses are grouped into callers. It is zero
// for attributes that are not networks.
type PrefixLengths struct{ IPv4, IPv6 int }

func (s PrefixLengths) Of(ip netip.Addr) int {
	if ip.Is4() {
		return s.IPv4
	}
	return s.IPv6
}

func (s PrefixLengths) Network(ip netip.Addr) netip.Prefix {
	p, _ := ip.Prefix(s.Of(ip)) // fails only for an invalid address or one with a zone
	return p
}

// AppendNetwork appends a network in the form 192.0.2.1, 2001:db8::1 (with ipv6_prefix 128) or
// 2001:db8:0:7::/64.
func AppendNetwork(dst []byte, p netip.Prefix) []byte {
	if p.IsSingleIP() {
		return p.Addr().AppendTo(dst)
	}
	return p.AppendTo(dst)
}

// IsAddressList reports whether s is a list of addresses, as in X-Forwarded-For. Some proxies log
// such a list as the client.
func IsAddressList(s string) bool {
	if strings.IndexByte(s, ',') < 0 {
		return false
	}
	return slices.ContainsFunc(strings.Split(s, ","), func(entry string) bool { return caller.ParseAddr(strings.Trim(entry, " \t")).IsValid() })
}

// AddressesIn returns the last valid addresses in a header, up to a maximum, from left to right.
func AddressesIn(r *Request, header string, maxAddresses int) (all []netip.Addr) {
	for rest, entry := strings.Join(r.Header(header), ","), ""; rest != "" && len(all) < maxAddresses; {
		rest, entry = cutLast(rest, ',')
		if address := parseEntry(header, textproto.TrimString(entry)); address.IsValid() {
			all = append(all, address)
		}
	}
	slices.Reverse(all)
	return all
}

// Lists is like Trusts, but ignores `private` and a number of proxies.
func (c *ClientIP) Lists(peer netip.Addr) bool {
	return slices.ContainsFunc(c.Listed, func(listed netip.Prefix) bool { return listed.Contains(caller.PlainAddr(peer)) })
}
