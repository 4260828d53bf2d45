//go:build e2e

package oracle

import "slices"

var untrustedHeadersChooseNoKey = &difference{
	reason: "a header from an untrusted client no longer spends the hits of the caller that it names, nor of a pool that it selects",
	rewrite: func(forOlder, forNewer *scenario) {
		forOlder.removeUntrusted(headerOf["customer"], headerOf["plan"])
		forNewer.removeUntrusted(headerOf["customer"], headerOf["plan"])
	},
}

// removeUntrusted removes headers from the requests, unless the policy's keys accept them from loopback.
func (s *scenario) removeUntrusted(headers ...string) {
	clientIP, _ := s.policy["client_ip"].(object)
	proxies, isList := clientIP["trusted_proxies"].([]string)
	isTrusted := !isList || slices.Contains(proxies, "private") || slices.Contains(proxies, "127.0.0.1")
	if isTrusted || (s.via != viaProxy && !s.via.isMiddleware()) {
		return
	}
	for _, r := range s.requests() {
		for _, name := range headers {
			delete(r.headers, name)
		}
	}
}
