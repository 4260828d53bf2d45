package access

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// A page of any site can make the browser of its reader send requests to a node that only the
// reader reaches. There are two ways:
//
//  1. The page sends a request to http://127.0.0.1:7070. The browser adds headers that say so:
//     Sec-Fetch-Site, or Origin.
//  2. The page is http://evil.example:7070, and its owner then lets this name lead to 127.0.0.1.
//     The browser takes the page and the node for one site. But Host still has the name. So a
//     browser must ask a node by its address, as localhost, or by a name that the node knows.
//
// Programs may ask by any name, such as that of a load balancer. They show by what they leave out:
// a browser sends Origin with each request that may change something, and Accept-Language with all
// others. Node.js sends Accept-Language too, but together with a Sec-Fetch-Mode, which no page can
// set.

// Hosts are the names by which browsers may ask a node, in lower case. Addresses and localhost need
// no name here.
type Hosts map[string]bool

// NewHosts returns a set of names. Empty names are left out.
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

// A sender is what the headers say of the program that has sent a request.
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
			return ownPage // a link on another page, which does not see the answer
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
