package proxy

import (
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

// outgoing builds the backend request from the sanitized one, without its body, and adds the forwarding
// headers. It shares the map of the trailers, whose values arrive at the end of the body.
func (p *Proxy) outgoing(in *http.Request) *http.Request {
	const addedHeaders = 6
	out := new(*in)
	out.URL, out.Body, out.Close = new(*in.URL), nil, false
	out.Header = make(http.Header, len(in.Header)+addedHeaders)
	maps.Copy(out.Header, in.Header)
	if out.Header["User-Agent"] == nil {
		out.Header["User-Agent"] = []string{""} // otherwise net/http sends its own
	}
	sendAsIs(in.RequestURI, out.URL)
	peer, scheme := "", "http"
	if a, err := netip.ParseAddrPort(in.RemoteAddr); err == nil {
		peer = a.Addr().Unmap().WithZone("").String()
	}
	if in.TLS != nil {
		scheme = "https"
	}
	// An upstream proxy may use either X-Forwarded-For or Forwarded. Applications prefer one or the
	// other, so starting the second list here would hide the client.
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
	if p.tracer != nil {
		p.tracer.Inject(in.Context(), out.Header)
	}
	return out
}

func keepOrSet(out, in http.Header, name, value string) {
	out[name] = in[name]
	if len(in[name]) == 0 {
		out[name] = []string{value}
	}
}

// sendAsIs makes net/http send the URI exactly as the client did. It would otherwise re-escape the
// path, and some APIs distinguish `|` from `%7C`.
func sendAsIs(uri string, u *url.URL) {
	// In Opaque, net/http would parse a leading // as a host.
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
