package proxy

import (
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
)

// outgoing builds the backend request from the sanitized one, without its body, and adds the forwarding
// headers. It shares the map of the trailers, whose values arrive at the end of the body.
func (p *Proxy) outgoing(in *http.Request) *http.Request {
	out := new(outgoingRequest)
	out.Request, out.url = *in, *in.URL
	out.URL, out.Body, out.Close = &out.url, nil, false
	out.Header = outgoingHeaders.Get().(http.Header)
	maps.Copy(out.Header, in.Header)
	if out.Header["User-Agent"] == nil {
		out.set("User-Agent", "") // otherwise net/http sends its own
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
		out.set("Forwarded", appended(elements, forwarded(peer, scheme, in.Host)))
	}
	if len(list) > 0 || len(elements) == 0 {
		out.set("X-Forwarded-For", appended(list, peer))
	}
	if len(in.Header["X-Forwarded-Host"]) == 0 {
		out.set("X-Forwarded-Host", in.Host)
	}
	if len(in.Header["X-Forwarded-Proto"]) == 0 {
		out.set("X-Forwarded-Proto", scheme)
	}
	out.set("Via", appended(in.Header["Via"], strings.TrimPrefix(in.Proto, "HTTP/")+" "+p.via))
	if p.tracer != nil {
		p.tracer.Inject(in.Context(), out.Header)
	}
	return &out.Request
}

// An outgoingRequest has room for the parts of a request, so that they take one allocation.
type outgoingRequest struct {
	http.Request
	url    url.URL
	values [6]string // of the headers that the proxy sets
	used   int
}

func (o *outgoingRequest) set(name, value string) {
	o.values[o.used] = value
	o.Header[name] = o.values[o.used : o.used+1 : o.used+1]
	o.used++
}

// outgoingHeaders has empty maps. The forwarding headers make nearly every one outgrow its first size.
var outgoingHeaders = sync.Pool{New: func() any { return http.Header{} }}

// freeHeader takes back the header of an outgoing request that nobody reads any longer.
func freeHeader(h http.Header) {
	const maxKept = 64 // a map does not shrink
	if len(h) <= maxKept {
		clear(h)
		outgoingHeaders.Put(h)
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
func appended(list []string, element string) string {
	if len(list) == 0 {
		return element
	}
	return strings.Join(list, ", ") + ", " + element
}

// forwarded returns an element of the header Forwarded (RFC 7239).
func forwarded(peer, scheme, host string) string {
	if strings.Contains(peer, ":") {
		peer = `"[` + peer + `]"`
	}
	if host == "" || strings.ContainsAny(host, `"\`) {
		return "for=" + peer + ";proto=" + scheme
	}
	return "for=" + peer + ";proto=" + scheme + `;host="` + host + `"`
}
