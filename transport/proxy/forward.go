package proxy

import (
	"net/http"
	"net/http/httputil"
	"net/netip"
	"net/url"
	"strings"
)

// rewrite makes the request for a backend. It has what clean has left, and what this proxy knows
// about the client.
func (p *Proxy) rewrite(pr *httputil.ProxyRequest) {
	in, out := pr.In, pr.Out
	sendAsIs(in.RequestURI, out.URL)
	out.Trailer = in.Trailer // its values arrive at the end of the body
	peer, scheme := "", "http"
	if a, err := netip.ParseAddrPort(in.RemoteAddr); err == nil {
		peer = a.Addr().Unmap().WithZone("").String()
	}
	if in.TLS != nil {
		scheme = "https"
	}
	// The proxy before this one may write X-Forwarded-For or Forwarded. Applications prefer the one
	// or the other, so a list that begins here would hide the client.
	list, elements := in.Header["X-Forwarded-For"], in.Header["Forwarded"]
	if len(elements) > 0 || len(list) == 0 {
		out.Header["Forwarded"] = appended(elements, forwarded(peer, scheme, in.Host))
	}
	if len(list) > 0 || len(elements) == 0 {
		out.Header["X-Forwarded-For"] = appended(list, peer)
	}
	keepOrSet(out.Header, in.Header, "X-Forwarded-Host", in.Host)
	keepOrSet(out.Header, in.Header, "X-Forwarded-Proto", scheme)
	out.Header["Via"] = appended(in.Header["Via"], strings.TrimPrefix(in.Proto, "HTTP/")+" "+p.via)
}

func keepOrSet(out, in http.Header, name, value string) {
	out[name] = in[name]
	if len(in[name]) == 0 {
		out[name] = []string{value}
	}
}

// sendAsIs has package http write a URL as the client has sent it. It would escape the path anew,
// and some APIs tell `|` from `%7C`.
func sendAsIs(uri string, u *url.URL) {
	// package http would take the first part for a host
	if _, query, has := strings.Cut(uri, "?"); strings.HasPrefix(uri, "//") {
		u.RawQuery, u.ForceQuery = query, has
	} else {
		u.Opaque = uri
		u.RawQuery = ""
		u.ForceQuery = false
	}
}

// appended returns a list with one more element.
func appended(list []string, element string) []string {
	return []string{strings.Join(append(list[:len(list):len(list)], element), ", ")}
}

// forwarded returns an element of the header Forwarded (RFC 7239).
func forwarded(peer, scheme, host string) string {
	if strings.Contains(peer, ":") {
		peer = `"[` + peer + `]"`
	}
	element := "for=" + peer + ";proto=" + scheme
	if host != "" && !strings.ContainsAny(host, `"\`) {
		element += `;host="` + host + `"`
	}
	return element
}
