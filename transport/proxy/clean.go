package proxy

import (
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
)

// clean makes a request what the API will get, before a policy, a log or anything else reads it.
// Then nobody can show the policy one request and the API another. It returns the answer to a
// request that cannot be passed on.
//
// Whatever it removes, a client could use to get round a limit:
//   - What Connection names is for this proxy only. The API would not get it.
//   - CGI, WSGI, PHP and Rack read X_Api_Key and X.Api.Key as X-Api-Key.
//   - Only a trusted proxy may say where a request comes from, and for which path it was. Which
//     headers an API believes, depends on its framework.
func (p *Proxy) clean(r *http.Request) *transport.Problem {
	if r.RequestURI == "" { // the request was made by hand, as in a test
		r.RequestURI = r.URL.RequestURI()
	}
	if why := p.refusal(r); why != nil {
		return why
	}
	if r.URL.Host != "" {
		r.RequestURI = withoutHost(r.RequestURI)
	}
	h, policies := r.Header, p.door.Policies()
	keepEndToEnd(h)
	hasBody := r.Body != nil && r.Body != http.NoBody
	if to := h["Upgrade"]; to != nil && (!r.ProtoAtLeast(1, 1) || hasBody || !strings.EqualFold(to[0], "websocket")) {
		// HTTP/1.0 has no upgrades. A websocket begins with a request without a body: else one
		// goroutine would still read the body while another reads what follows. And a client that
		// spoke HTTP/2 with the API through a connection of its own (h2c) could send any number of
		// requests that no policy sees.
		delete(h, "Upgrade")
		delete(h, "Connection")
	}
	if agents := h["User-Agent"]; len(agents) > 1 {
		h["User-Agent"] = agents[:1] // package http sends no more
	}
	peer, _ := netip.ParseAddrPort(r.RemoteAddr)
	trusted := slices.ContainsFunc(policies, func(p *policy.Policy) bool { return p.TrustsPeer(peer.Addr()) })
	cleanNames(h, policies, trusted)
	if len(r.Trailer) > 0 {
		drop := func() { cleanTrailer(r.Trailer, policies, trusted) }
		drop()
		r.Body = &trailedBody{r.Body, drop}
	}
	return nil
}

// withoutHost returns the path and query of http://shop/items. Its host has replaced the header
// Host already (RFC 9112, 3.2.2).
func withoutHost(url string) string {
	_, rest, _ := strings.Cut(url, "://")
	if at := strings.IndexAny(rest, "/?"); at >= 0 {
		return "/" + strings.TrimPrefix(rest[at:], "/")
	}
	return "/"
}

// refusal returns the answer to a request that a policy could read otherwise than the API, and nil
// for others.
func (p *Proxy) refusal(r *http.Request) *transport.Problem {
	problem := func(status int, why string) *transport.Problem {
		return &transport.Problem{Status: status, Detail: why, Check: -1}
	}
	path, _, _ := strings.Cut(r.RequestURI, "?")
	switch {
	case r.Method == http.MethodConnect:
		return problem(http.StatusMethodNotAllowed, "CONNECT is not allowed: this is not a forward proxy")
	case !httpguts.ValidHeaderFieldName(r.Method): // a token, as a header's name
		return problem(http.StatusBadRequest, "the method is not a valid HTTP token")
	case r.URL.Opaque != "" || (r.URL.Path != "" && r.URL.Path[0] != '/') || (r.URL.Scheme != "" && r.URL.Host == ""):
		return problem(http.StatusBadRequest, "the path does not begin with /")
	// HTTP/2 can carry it. In the request line of HTTP/1.1 the URL would end there.
	case strings.Contains(r.RequestURI, " "):
		return problem(http.StatusBadRequest, "the URL contains a space; encode it as %20")
	case strings.Contains(path, "%00"): // for programs in C the path ends there
		return problem(http.StatusBadRequest, "the path contains a NUL byte (%00)")
	case !httpguts.ValidHostHeader(r.Host):
		return problem(http.StatusBadRequest, "the host contains an invalid character")
	case slices.ContainsFunc(r.Header["Via"], func(line string) bool { return strings.Contains(line, p.via) }):
		return problem(http.StatusLoopDetected, "proxy loop detected: a backend sent the request back to this proxy")
	}
	return nil
}

// hopByHopHeaders are headers that are about one connection even if Connection does not name them.
var hopByHopHeaders = []string{"Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Te", "Trailer", "Transfer-Encoding", "Upgrade", "Http2-Settings"}

// keepEndToEnd removes the headers of a request or an answer that are about one connection. An
// upgrade and `TE: trailers` stay, because the proxy can do both.
func keepEndToEnd(h http.Header) {
	named, upgrade := h["Connection"], h["Upgrade"]
	upgrades := len(upgrade) == 1 && httpguts.HeaderValuesContainsToken(named, "Upgrade")
	trailers := httpguts.HeaderValuesContainsToken(h["Te"], "trailers")
	for _, line := range named {
		for name := range strings.SplitSeq(line, ",") {
			h.Del(strings.Trim(name, " \t"))
		}
	}
	for _, name := range hopByHopHeaders {
		delete(h, name)
	}
	if upgrades {
		h["Connection"], h["Upgrade"] = []string{"Upgrade"}, upgrade
	}
	if trailers {
		h["Te"] = []string{"trailers"}
	}
}

// cleanNames removes the headers that the API could take for something that the policies have not
// seen, or must not believe.
func cleanNames(h http.Header, policies []*policy.Policy, trusted bool) {
	for name := range h {
		if !isUnambiguous(name) || (!trusted && (isForwardingHeader(name) || slices.ContainsFunc(policies, func(p *policy.Policy) bool { return slices.Contains(p.ClientHeaders(), name) }))) {
			delete(h, name)
		}
	}
}

// isUnambiguous reports whether no server takes a header for another one.
func isUnambiguous(name string) bool {
	for i := range len(name) {
		if c := name[i]; c != '-' && c-'0' > 9 && c|0x20-'a' > 25 {
			return false
		}
	}
	// CGI passes the header Proxy to programs as HTTP_PROXY, which is a setting of theirs
	return name != "Host" && !strings.HasPrefix(name, "Proxy")
}

// isForwardingHeader reports whether a header says where a request comes from, or what it was before a proxy
// has changed it.
func isForwardingHeader(name string) bool {
	switch name {
	case "Forwarded", "Forwarded-For", "Client-Ip", "True-Client-Ip", "Fastly-Client-Ip", "Wl-Proxy-Client-Ip", "Cf-Connecting-Ip", "Cf-Connecting-Ipv6", "Cf-Pseudo-Ipv4",
		"X-Real-Ip", "X-Client-Ip", "X-Cluster-Client-Ip", "X-Remote-Ip", "X-Remote-Addr", "X-Originating-Ip", "X-Appengine-User-Ip", "X-Azure-Clientip", "X-Azure-Socketip",
		"X-Envoy-External-Address", "X-Envoy-Original-Path", "X-Rewrite-Url", "X-Host", "X-Scheme", "X-Url-Scheme", "Front-End-Https":
		return true
	}
	return strings.HasPrefix(name, "X-Forwarded") || strings.HasPrefix(name, "X-Original-")
}

// cleanTrailer does the same for headers that come after the body. Some servers add them to the
// others, so none may have a name that a policy reads.
func cleanTrailer(h http.Header, policies []*policy.Policy, trusted bool) {
	cleanNames(h, policies, trusted)
	delete(h, middleware.WouldDeny)
	for _, p := range policies {
		for _, s := range p.Sources() {
			delete(h, s.Header)
		}
	}
}

// A trailedBody calls ended at its end, when the trailer has come.
type trailedBody struct {
	io.ReadCloser
	ended func()
}

func (b *trailedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if err == io.EOF {
		b.ended()
	}
	return n, err
}
