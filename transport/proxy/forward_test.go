package proxy

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
)

// echoForwardingHeaders responds with the forwarding headers.
func echoForwardingHeaders(w http.ResponseWriter, r *http.Request) {
	for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "Forwarded", "X-Real-Ip", "X-Forwarded-Prefix", "X-Client"} {
		if v := r.Header.Values(name); len(v) > 0 {
			fmt.Fprintf(w, "%s: %s\n", name, strings.Join(v, " | "))
		}
	}
}

// A client cannot spoof its address. A trusted proxy can supply it, and this proxy then appends to
// that list.
func TestWhereARequestComesFrom(t *testing.T) {
	claims := []string{"X-Forwarded-For", "203.0.113.9", "X-Forwarded-Host", "shop", "X-Forwarded-Proto", "https", "X-Real-IP", "203.0.113.9", "X-Forwarded-Prefix", "/a", "X-Client", "203.0.113.9"}
	client := newSite(t, "client_ip: { trusted_proxies: [192.0.2.1], headers: [X-Client] }\n"+all, echoForwardingHeaders)
	_, got := client.send(t, "GET /", nil, append(claims, "Forwarded", "for=203.0.113.9")...)
	if want := "X-Forwarded-For: 127.0.0.1\nX-Forwarded-Host: " + client.addr + "\nX-Forwarded-Proto: http\nForwarded: for=127.0.0.1;proto=http;host=\"" + client.addr + "\"\n"; got != want {
		t.Errorf("a client:\n%s\nwant:\n%s", got, want)
	}
	proxy := newSite(t, "client_ip: { trusted_proxies: [private] }\n"+all, echoForwardingHeaders)
	_, got = proxy.send(t, "GET /", nil, claims...)
	if want := "X-Forwarded-For: 203.0.113.9, 127.0.0.1\nX-Forwarded-Host: shop\nX-Forwarded-Proto: https\nX-Real-Ip: 203.0.113.9\nX-Forwarded-Prefix: /a\nX-Client: 203.0.113.9\n"; got != want {
		t.Errorf("a proxy:\n%s\nwant:\n%s", got, want)
	}
	_, got = proxy.send(t, "GET /", nil, "Forwarded", "for=203.0.113.9;proto=https")
	if want := "X-Forwarded-Host: " + proxy.addr + "\nX-Forwarded-Proto: http\nForwarded: for=203.0.113.9;proto=https, for=127.0.0.1;proto=http;host=\"" + proxy.addr + "\"\n"; got != want {
		t.Errorf("a proxy that writes Forwarded:\n%s\nwant:\n%s", got, want)
	}
}

// The backend sees path and query as the client has sent them, so what the policy has matched is
// what the backend serves. Every form of /admin is denied.
func TestPathsReachTheBackendAsTheyCame(t *testing.T) {
	s := newSite(t, "rules: { admin: { match: /admin/, limits: 1/1h } }", func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) })
	s.send(t, "GET /admin/", nil)
	get := func(uri string) (int, string) {
		t.Helper()
		_, in := s.raw(t, "GET "+uri+" HTTP/1.1\r\nHost: a\r\n\r\n")
		a, body := readResponse(t, in, "GET")
		return a.StatusCode, body
	}
	for _, uri := range []string{"/a%2Fb", "//a//b", "/a/./b/", "/a;x=1/b", "/a%20b?q=%zz;b=1&c", "/a?", "/%61", "/a+b", "/a?x=/../", "/a/b%2f..%2fc", "/a|b{c}^?d|e", "/\xc3\xa9"} {
		if status, got := get(uri); status != 200 || got != uri {
			t.Errorf("%s: got %d, the backend saw %q; want 200 and the same URI", uri, status, got)
		}
	}
	for _, uri := range []string{"/admin/x", "//admin/x", "/./admin/x", "/a/../admin/x", "/%61dmin/x", "/admin%2Fx", "/admin;x=1/x", "/a/%2e%2e/admin/x", "http://a/admin/x", "/admin/x#b", `/admin\x`} {
		if status, got := get(uri); status != 429 {
			t.Errorf("%s: got %d, the backend saw %q; want 429", uri, status, got)
		}
	}
}

// Requests that are about the proxy itself never reach the backend.
func TestRequestsThatAreNotForTheAPI(t *testing.T) {
	s := newSite(t, all, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Host, r.RequestURI) })
	for line, want := range map[string]int{"CONNECT example.com:443": 405, "GET *": 400, "OPTIONS *": 200, "GET a": 400} {
		_, in := s.raw(t, line+" HTTP/1.1\r\nHost: a\r\n\r\n")
		if a, body := readResponse(t, in, "GET"); a.StatusCode != want || strings.HasPrefix(body, "a") {
			t.Errorf("%s: got %v %s, want %d from the proxy", line, a, body, want)
		}
	}
	_, in := s.raw(t, "GET http://shop/items?a=1 HTTP/1.1\r\nHost: a\r\n\r\n")
	if a, body := readResponse(t, in, "GET"); a.StatusCode != 200 || body != "shop/items?a=1" {
		t.Errorf("absolute URI: got %v %s, want 200 shop/items?a=1", a, body)
	}
}

// Hop-by-hop headers are not forwarded.
func TestHopByHopHeaders(t *testing.T) {
	s := newSite(t, all, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Connection", "X-Hop")
		w.Header().Set("X-Hop", "1")
		w.Header().Set("Keep-Alive", "timeout=5")
		names := []string{}
		for name := range r.Header {
			names = append(names, name)
		}
		slices.Sort(names)
		fmt.Fprint(w, names)
	})
	a, body := s.send(t, "GET /", nil, "Connection", "X-Mine, close", "X-Mine", "1", "Keep-Alive", "1", "Proxy-Authorization", "a", "TE", "gzip", "User-Agent", "")
	if body != "[Forwarded Via X-Forwarded-For X-Forwarded-Host X-Forwarded-Proto]" || a.Header.Get("X-Hop") != "" || a.Header.Get("Keep-Alive") != "" {
		t.Errorf("request headers %s, response headers %v; want no hop-by-hop headers", body, a.Header)
	}
}

// Ambiguous framing is rejected, which prevents request smuggling.
func TestSmuggling(t *testing.T) {
	s := newSite(t, all, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "%s %d %s", r.Method, len(body), r.Header["Content-Length"])
	})
	for name, text := range map[string]string{
		"two lengths":          "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nContent-Length: 4\r\n\r\nabcd",
		"unknown coding":       "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: xchunked\r\n\r\n0\r\n\r\n",
		"two codings":          "POST / HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n",
		"a space in a name":    "GET / HTTP/1.1\r\nHost: a\r\nX-A : 1\r\n\r\n",
		"two hosts":            "GET / HTTP/1.1\r\nHost: a\r\nHost: b\r\n\r\n",
		"a length with a sign": "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: +3\r\n\r\nabc",
	} {
		_, in := s.raw(t, text)
		if a, body := readResponse(t, in, "POST"); a.StatusCode != 400 && a.StatusCode != 501 {
			t.Errorf("%s: got %v %s, want 400 or 501", name, a, body)
		}
	}
	// Transfer-Encoding overrides Content-Length, which does not reach the backend.
	_, in := s.raw(t, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n4\r\nabcd\r\n0\r\n\r\n")
	if a, body := readResponse(t, in, "POST"); a.StatusCode != 400 && body != "POST 4 []" {
		t.Errorf("both headers: got %v %s, want 400 or the chunked body", a, body)
	}
}
