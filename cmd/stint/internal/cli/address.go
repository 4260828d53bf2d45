package cli

import (
	"net"
	"strconv"
	"strings"
)

// WithPort adds defaultPort to an address that has no port. A URL is returned unchanged.
func WithPort(addr string, defaultPort int) string {
	if _, _, err := net.SplitHostPort(addr); err == nil || strings.Contains(addr, "://") {
		return addr
	}
	return net.JoinHostPort(strings.Trim(addr, "[]"), strconv.Itoa(defaultPort))
}

// IsLoopback reports whether host is a loopback address or localhost. It does no DNS lookup.
func IsLoopback(host string) bool {
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
