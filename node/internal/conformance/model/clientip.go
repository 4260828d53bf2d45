package model

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// trusts reports whether the proxy at this address and distance is trusted. The nearest is hop 1.
func (c *ClientIP) trusts(address netip.Addr, hop int) bool {
	if c == nil {
		return false
	}
	if c.Hops > 0 {
		return hop <= c.Hops
	}
	return slices.ContainsFunc(c.TrustedProxies, func(entry string) bool {
		if entry == "private" {
			return address.IsPrivate() || address.IsLoopback()
		}
		return networkOf(entry).Contains(address)
	})
}

// ClientAddress returns the address of the client that sent r.
func (p *Policy) ClientAddress(r *Request, via Integration) netip.Addr {
	if p.ClientIP == nil {
		return r.Peer
	}
	var forwarded []string
	if header := r.Headers.Get(cmp.Or(p.ClientIP.Header, "X-Forwarded-For")); header != "" {
		forwarded = strings.Split(header, ", ")
	}
	address, hop := r.Peer, 1
	if via == ExtAuthz {
		hop = 2 // Envoy itself is the first
	}
	for len(forwarded) > 0 && p.ClientIP.trusts(address, hop) {
		last := len(forwarded) - 1
		address, forwarded = netip.MustParseAddr(forwarded[last]), forwarded[:last]
		hop++
	}
	return address
}

// networkOf parses a CIDR range or a single address. Any other text gives an empty network.
func networkOf(text string) netip.Prefix {
	if address, err := netip.ParseAddr(text); err == nil {
		return netip.PrefixFrom(address, address.BitLen())
	}
	network, _ := netip.ParsePrefix(text)
	return network
}

// mask returns the network of an address, given the prefix lengths for IPv4 and IPv6.
func mask(address netip.Addr, ipv4Bits, ipv6Bits int) string {
	bits := ipv6Bits
	if address.Is4() {
		bits = ipv4Bits
	}
	if bits == address.BitLen() {
		return address.String()
	}
	return netip.PrefixFrom(address, bits).Masked().String()
}

// callerAddress returns the value of the attribute `ip`.
func (p *Policy) callerAddress(address netip.Addr) string {
	if p.ClientIP == nil {
		return mask(address, 32, 64)
	}
	return mask(address, 32, cmp.Or(p.ClientIP.IPv6Prefix, 64))
}

// maskAs returns the value of a source such as { ip: 24/48 }.
func maskAs(address netip.Addr, lengths string) string {
	var ipv4Bits, ipv6Bits int
	if _, err := fmt.Sscanf(lengths, "%d/%d", &ipv4Bits, &ipv6Bits); err != nil {
		panic(err) // the lengths are constants of the generator
	}
	return mask(address, ipv4Bits, ipv6Bits)
}
