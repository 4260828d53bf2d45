package cli

import (
	"net"
	"strconv"
	"strings"
)

// WithPort returns an address with a port. HOST alone gets the usual one, and a URL stays as it is.
func WithPort(addr string, usual int) string {
	if _, _, err := net.SplitHostPort(addr); err == nil || strings.Contains(addr, "://") {
		return addr
	}
	return net.JoinHostPort(strings.Trim(addr, "[]"), strconv.Itoa(usual))
}

// IsLoopback reports whether a host is this machine, without asking DNS.
func IsLoopback(host string) bool {
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
