package access

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// Any website can make a visitor's browser send requests to a node that only the visitor reaches.
// There are two attacks:
//
//  1. Cross-site request forgery: the page sends a request to http://127.0.0.1:7070. The browser
//     reveals that in Sec-Fetch-Site or Origin.
//  2. DNS rebinding: the page is http://evil.example:7070, and its owner then points this name to
//     127.0.0.1. The browser treats the page and the node as one site, but Host still has the name.
//     So a browser must address a node by IP address, as localhost, or by an allowed name.
//
// Programs may use any name, such as that of a load balancer. They are recognized by the headers
// that they omit: a browser sends Origin with each request that may change something, and
// Accept-Language with all others. Node.js sends Accept-Language too, but together with a
// Sec-Fetch-Mode, which no page can set.

// Hosts is the allowlist of names by which browsers may address a node, in lower case. IP addresses
// and localhost are always allowed.
type Hosts map[string]bool

// NewHosts returns a set of names. Empty names are omitted.
func NewHosts(names ...string) Hosts {
	h := make(Hosts)
	for _, n := range names {
		if n != "" {
			h[strings.ToLower(strings.TrimSuffix(n, "."))] = true
		}
	}
	return h
}

// has reports whether a Host header has an address, localhost or one of the names.
func (h Hosts) has(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return err == nil || host == "" || host == "localhost" || strings.HasSuffix(host, ".localhost") || h[host]
}

// A sender is the kind of client that sent a request, according to its headers.
type sender uint8

const (
	program   sender = iota // no browser
	ownPage                 // a browser, for a page of this node or for its user
	otherPage               // a browser, for a page of another site
)

// senderOf tells from a request's headers whether a program or a browser has sent it.
func senderOf(method, host string, header func(name string) string) sender {
	reads := method == http.MethodGet || method == http.MethodHead
	switch site := header("Sec-Fetch-Site"); site {
	case "":
	case "same-origin", "none":
		return ownPage
	default:
		if reads && header("Sec-Fetch-Mode") == "navigate" {
			return ownPage // a link on another site, which cannot read the response
		}
		return otherPage
	}
	if origin := header("Origin"); origin != "" {
		if u, err := url.Parse(origin); err != nil || u.Host == "" || !strings.EqualFold(u.Host, host) {
			return otherPage
		}
		return ownPage
	}
	if reads && header("Accept-Language") != "" && header("Sec-Fetch-Mode") == "" {
		return ownPage
	}
	return program
}
