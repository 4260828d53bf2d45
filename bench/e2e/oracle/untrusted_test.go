//go:build e2e

package oracle

import (
	"slices"
	"strings"
)

var untrustedHeadersChooseNoKey = &difference{
	reason: "a header from an untrusted client no longer spends the hits of the caller that it names, nor of a pool that it selects",
	rewrite: func(forOlder, forNewer *scenario) {
		forOlder.removeUntrusted(headerOf["customer"], headerOf["plan"])
		forNewer.removeUntrusted(headerOf["customer"], headerOf["plan"])
	},
}

// After its main result, stint policy explain says how stint proxy counts a request from an untrusted client.
var explainShowsTheSendersKey = &difference{
	reason:           "the explanation of an untrusted header has the key that stint proxy now uses",
	changesNoCounter: true,
	accepts: func(m *mismatch, field string) bool {
		const note = "only if a trusted proxy sends them"
		older, _, _ := strings.Cut(m.older.remark, note)
		newer, _, hasNote := strings.Cut(m.newer.remark, note)
		hasSameResult := slices.Equal(simulated.FindAllString(older, -1), simulated.FindAllString(newer, -1))
		return strings.HasPrefix(field, "result ") && hasNote && hasSameResult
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
